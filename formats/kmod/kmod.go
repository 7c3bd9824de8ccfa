// Package kmod signs modules of the Linux kernel, as its scripts/sign-file does.
//
// A signature follows the module: a PKCS #7 without certificates, a trailer of 12 bytes with its length, and a magic string
// (include/linux/module_signature.h). The kernel refuses signed attributes (crypto/asymmetric_keys/pkcs7_verify.c), so the
// key signs the digest of the module itself. Nobody can tell what such a digest is of, so only keys that were generated for
// digests sign modules.
package kmod

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
)

// Format is "kmod". A module has room for one signature.
type Format struct{}

var _ formats.Format = Format{}

const (
	elf         = "\x7fELF"
	magic       = "~Module signature appended~\n"
	trailerSize = 12 // struct module_signature
	pkcs7       = 2  // PKEY_ID_PKCS7
	maxSigned   = 64 << 10
)

// Name implements [formats.Format].
func (Format) Name() string { return "kmod" }

// Detect implements [formats.Format].
func (Format) Detect(head []byte, name string) bool {
	return bytes.HasPrefix(head, []byte(elf)) && strings.HasSuffix(name, ".ko")
}

// IsSigned reports whether a file ends as signed modules do, whatever its name is.
func IsSigned(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() < int64(len(magic)) {
		return false
	}
	end := make([]byte, len(magic))
	_, err = f.ReadAt(end, info.Size()-int64(len(magic)))
	return err == nil && string(end) == magic
}

// split finds where the module ends, and the PKCS #7 after it; nil: it is not signed.
func split(f *os.File) (size int64, der []byte, err error) {
	info, err := f.Stat()
	if err != nil {
		return 0, nil, err
	}
	size = info.Size()

	// Code-signing keys otherwise sign texts and attributes, which never begin like this.
	head := make([]byte, len(elf))
	if _, err := f.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return 0, nil, fmt.Errorf("reading the module: %w", err)
	}
	if string(head) != elf {
		return 0, nil, fmt.Errorf("%w: a kernel module is an ELF file; decompress it first if it is compressed", formats.ErrMalformed)
	}

	end := make([]byte, trailerSize+len(magic))
	if size < int64(len(end)) {
		return size, nil, nil
	}
	if _, err := f.ReadAt(end, size-int64(len(end))); err != nil {
		return 0, nil, fmt.Errorf("reading the end of the module: %w", err)
	}

	trailer, isSigned := bytes.CutSuffix(end, []byte(magic))
	if !isSigned {
		return size, nil, nil
	}

	n := int64(binary.BigEndian.Uint32(trailer[8:]))
	if !bytes.Equal(trailer[:8], []byte{0, 0, pkcs7, 0, 0, 0, 0, 0}) || n == 0 || n > maxSigned || n > size-int64(len(end)) {
		return 0, nil, fmt.Errorf("%w: the trailer of the module's signature is not what the kernel expects (PKCS #7 of at most %d bytes)",
			formats.ErrMalformed, maxSigned)
	}
	size -= int64(len(end)) + n
	der = make([]byte, n)
	if _, err := f.ReadAt(der, size); err != nil {
		return 0, nil, fmt.Errorf("reading the signature of the module: %w", err)
	}

	return size, der, nil
}

// Prepare implements [formats.Format].
func (m Format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	for name := range o.Fields {
		return nil, fmt.Errorf("%w: kmod has no field %q", formats.ErrUnsupported, name)
	}

	switch {
	case o.Detached:
		return nil, fmt.Errorf("%w: the kernel requires the signature in the module; omit detached", formats.ErrUnsupported)
	case o.Signer == nil:
		return nil, fmt.Errorf(
			"%w: the signature names the certificate of its key, which has none; docs/signing/pkcs11.md says how to get one",
			formats.ErrUnsupported)
	}

	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	size, earlier, err := split(f)
	if err != nil {
		return nil, err
	}
	if earlier != nil && !o.Replace && !m.isSignedBy(f, o.Signer) {
		return nil, formats.SignedByOther("", "the kernel reads one signature")
	}

	p := &prepared{
		file:      f,
		signer:    o.Signer,
		hash:      o.Hash,
		statement: formats.Statement{Format: m.Name(), Hash: formats.HashName(o.Hash), Size: size},
	}
	if p.statement.Hash == "" {
		return nil, fmt.Errorf("%w: hash function %v; use SHA-256, SHA-384 or SHA-512", formats.ErrUnsupported, o.Hash)
	}

	whole, signed := sha256.New(), o.Hash.New()
	if _, err := io.Copy(io.MultiWriter(whole, signed), io.NewSectionReader(f, 0, size)); err != nil {
		return nil, fmt.Errorf("reading the module: %w", err)
	}
	p.statement.Artefact, p.statement.Digest = whole.Sum(nil), signed.Sum(nil)
	return p, nil
}

// isSignedBy tries a certificate's key on a module's signature, which names only a certificate that may have been renewed since.
func (m Format) isSignedBy(f *os.File, signer *x509.Certificate) bool {
	found, err := m.Signatures(f, nil)
	return err == nil && cms.VerifyPlain(signer.PublicKey, found[0].Frame.(*formats.Bare).Digest, found[0].Value) == nil
}

type prepared struct {
	file      *os.File
	signer    *x509.Certificate
	hash      crypto.Hash
	statement formats.Statement
}

func (p *prepared) Statement() formats.Statement { return p.statement }
func (p *prepared) Detached() (string, bool)     { return "", false }

func (p *prepared) Embed(w io.Writer, signature []byte) error {
	signed, err := cms.Plain(p.signer, p.hash, p.statement.Digest, signature)
	if err != nil {
		return err
	}
	der, err := signed.DER()
	if err != nil {
		return fmt.Errorf("encoding the signature: %w", err)
	}

	whole := sha256.New()
	if _, err := io.Copy(io.MultiWriter(w, whole), io.NewSectionReader(p.file, 0, p.statement.Size)); err != nil {
		return fmt.Errorf("writing the signed module: %w", err)
	}
	if !bytes.Equal(whole.Sum(nil), p.statement.Artefact) {
		return errors.New("the module was changed while waiting for its signature; sign it again")
	}

	end := binary.BigEndian.AppendUint32(append(der, 0, 0, pkcs7, 0, 0, 0, 0, 0), uint32(len(der)))
	if _, err := w.Write(append(end, magic...)); err != nil {
		return fmt.Errorf("writing the signed module: %w", err)
	}

	return nil
}

// Frame implements [formats.Format]. What officers approve must be what is signed.
func (m Format) Frame(s formats.Statement) (formats.Frame, error) {
	if _, err := s.Check(m.Name()); err != nil {
		return nil, err
	}
	if s.Hash == "sha256" && !bytes.Equal(s.Digest, s.Artefact) {
		return nil, fmt.Errorf("%w: digest and artefact must both be the SHA-256 of the module without a signature, but they differ",
			formats.ErrStatement)
	}
	return &formats.Bare{Digest: s.Digest}, nil
}

// Signatures implements [formats.Format]. The signer's certificate is not in the module: the kernel has it.
func (m Format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	size, der, err := split(f)
	if err != nil {
		return nil, err
	}
	if der == nil {
		return nil, fmt.Errorf("%w: no signature is appended to the module", formats.ErrUnsigned)
	}

	signed, err := cms.Parse(der)
	if err != nil && !errors.Is(err, cms.ErrNoSigner) {
		return nil, err
	}

	h := signed.Hash.New()
	if _, err := io.Copy(h, io.NewSectionReader(f, 0, size)); err != nil {
		return nil, fmt.Errorf("reading the module: %w", err)
	}

	value, err := signed.PlainValue()
	if err != nil {
		return nil, err
	}

	one := formats.Signature{Frame: &formats.Bare{Digest: h.Sum(nil)}, Value: value, Chain: signed.Chain}
	if len(one.Chain) > 0 {
		one.Key = one.Chain[0].PublicKey
		one.Err = cms.VerifyPlain(one.Key, h.Sum(nil), value)
	}

	return []formats.Signature{one}, nil
}
