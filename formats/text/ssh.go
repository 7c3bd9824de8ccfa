package text

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"encoding/asn1"
	"encoding/pem"
	"fmt"
	"io"
	"math/big"
	"os"

	"golang.org/x/crypto/ssh"

	"chancery/formats"
	"chancery/internal/signedtext"
)

// SSH signs files of any size as `ssh-keygen -Y sign` does, and commits and tags as git does
// (PROTOCOL.sshsig of OpenSSH). Its option "namespace" says what the signature is for: "file" (the
// default), "git", or a name of one's own.
type SSH struct{}

// Name returns "ssh".
func (SSH) Name() string { return "ssh" }

// Detect matches nothing: any file can be signed this way, so the user must ask for it.
func (SSH) Detect([]byte, string) bool { return false }

const fieldNamespace = "namespace"

// Prepare hashes the file.
func (s SSH) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	if _, err := checkOptions(o, s.Name(), fieldNamespace); err != nil {
		return nil, err
	}

	key, err := ssh.NewPublicKey(o.Signer.PublicKey)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrUnsupported, err)
	}

	namespace := o.Fields[fieldNamespace]
	if namespace == "" {
		namespace = "file"
	}
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	if o.Hash != crypto.SHA256 && o.Hash != crypto.SHA512 {
		return nil, fmt.Errorf("%w: SSH signatures are over SHA-256 or SHA-512", formats.ErrUnsupported)
	}

	signed, whole := o.Hash.New(), sha256.New()
	size, err := io.Copy(io.MultiWriter(signed, whole), io.NewSectionReader(f, 0, 1<<62))
	if err != nil {
		return nil, err
	}

	statement := formats.Statement{
		Format: s.Name(), Hash: formats.HashName(o.Hash), Digest: signed.Sum(nil),
		Fields: map[string]string{fieldNamespace: namespace}, Artefact: whole.Sum(nil), Size: size,
	}
	text, err := s.text(statement)
	if err != nil {
		return nil, err
	}

	return &prepared{statement, text, o.Signer.PublicKey, ".sig", func(signature []byte) ([]byte, error) {
		return encodeSSH(key, namespace, statement.Hash, signature)
	}}, nil
}

// Frame requires that what is signed is the artefact itself, where both digests are SHA-256.
func (s SSH) Frame(statement formats.Statement) (formats.Frame, error) { return s.text(statement) }

func (s SSH) text(statement formats.Statement) (*formats.Text, error) {
	if _, err := statement.Check(s.Name(), fieldNamespace); err != nil {
		return nil, err
	}
	if statement.Hash == "sha256" && !bytes.Equal(statement.Digest, statement.Artefact) {
		return nil, fmt.Errorf("%w: digest and artefact must both be the SHA-256 of the whole file, but they differ", formats.ErrStatement)
	}

	message, err := signedtext.SSH(statement.Fields[fieldNamespace], statement.Hash, statement.Digest)
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrStatement, err)
	}

	return &formats.Text{Kind: formats.SSH, Message: message}, nil
}

// sshBlob is the signature file ("Blob format"), which is preceded by its magic.
type sshBlob struct {
	Version   uint32
	PublicKey string
	Namespace string
	Reserved  string
	Hash      string
	Signature string
}

const (
	sshMagic = "SSHSIG"
	sshBlock = "SSH SIGNATURE"
)

func encodeSSH(key ssh.PublicKey, namespace, hash string, signature []byte) ([]byte, error) {
	s := ssh.Signature{Format: key.Type(), Blob: signature}
	if key.Type() == ssh.KeyAlgoRSA {
		s.Format = ssh.KeyAlgoRSASHA256 // RFC 8332 §3
	} else { // RFC 5656 §3.1.2
		var n struct{ R, S *big.Int }
		if _, err := asn1.Unmarshal(signature, &n); err != nil {
			return nil, err
		}
		s.Blob = ssh.Marshal(n)
	}

	blob := ssh.Marshal(sshBlob{1, string(key.Marshal()), namespace, "", hash, string(ssh.Marshal(s))})
	text := pem.EncodeToMemory(&pem.Block{Type: sshBlock, Bytes: append([]byte(sshMagic), blob...)})
	return text, nil
}

// Signatures checks a signature file against the file.
func (s SSH) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	if len(detached) == 0 {
		return nil, fmt.Errorf("%w: give the .sig file that accompanies it", formats.ErrUnsigned)
	}

	blob, key, value, err := decodeSSH(detached)
	if err != nil {
		return nil, err
	}

	of, ok := formats.Hashes[blob.Hash]
	if !ok {
		return nil, fmt.Errorf("%w: SSH signature over hash function %.20q", formats.ErrMalformed, blob.Hash)
	}

	h := of.New()
	if _, err := io.Copy(h, io.NewSectionReader(f, 0, 1<<62)); err != nil {
		return nil, err
	}

	message, err := signedtext.SSH(blob.Namespace, blob.Hash, h.Sum(nil))
	if err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrMalformed, err)
	}

	one := checkedSignature(&formats.Text{Kind: formats.SSH, Message: message}, value, key)
	one.Notes = []string{"namespace " + blob.Namespace}
	return []formats.Signature{one}, nil
}

// decodeSSH reads a signature file. The value is as Embed got it.
func decodeSSH(text []byte) (blob sshBlob, public crypto.PublicKey, value []byte, err error) {
	bad := func(what string) error {
		return fmt.Errorf("%w: SSH signature: %s", formats.ErrMalformed, what)
	}
	if len(text) > maxEnvelope {
		return blob, nil, nil, bad("too long")
	}

	block, rest := pem.Decode(text)
	if block == nil || block.Type != sshBlock || len(bytes.TrimSpace(rest)) > 0 || !bytes.HasPrefix(text, []byte("-----BEGIN")) {
		return blob, nil, nil, bad("not exactly one block \"" + sshBlock + "\"")
	}

	b, ok := bytes.CutPrefix(block.Bytes, []byte(sshMagic))
	if !ok || ssh.Unmarshal(b, &blob) != nil || blob.Version != 1 || blob.Reserved != "" {
		return blob, nil, nil, bad("its fields are not those of PROTOCOL.sshsig, version 1")
	}

	key, err := ssh.ParsePublicKey([]byte(blob.PublicKey))
	if err != nil {
		return blob, nil, nil, bad(err.Error())
	}
	if k, ok := key.(ssh.CryptoPublicKey); ok {
		public = k.CryptoPublicKey()
	}

	var s ssh.Signature
	if ssh.Unmarshal([]byte(blob.Signature), &s) != nil || len(s.Rest) > 0 {
		return blob, nil, nil, bad("the signature is truncated")
	}

	if _, ok := public.(*ecdsa.PublicKey); !ok {
		if s.Format != ssh.KeyAlgoRSASHA256 {
			return blob, nil, nil, fmt.Errorf("%w: SSH signature by %.40q; rsa-sha2-256 and ECDSA are supported",
				formats.ErrUnsupported, s.Format)
		}
		return blob, public, s.Blob, nil
	}

	var n struct{ R, S *big.Int }
	if s.Format != key.Type() || ssh.Unmarshal(s.Blob, &n) != nil {
		return blob, nil, nil, bad("the signature does not match its key")
	}

	value, err = asn1.Marshal(n)
	return blob, public, value, err
}
