package text

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"fmt"
	"io"
	"math/big"
	"os"
	"slices"

	"chancery/formats"
	"chancery/internal/certfile"
)

// MaxPayload bounds files that go to the server as a whole, in bytes.
const MaxPayload = 512 << 10

// maxEnvelope bounds what such a file and its signatures become as text.
const maxEnvelope = 2 << 20

// algorithm is how a key signs texts.
type algorithm struct {
	hash crypto.Hash
	jws  string // RFC 7518 §3.1
	cose int    // RFC 9053 §2.1, RFC 8812 §2
	xml  string // end of its URI, RFC 9231 §2.3
}

func algorithmOf(public crypto.PublicKey) (algorithm, error) {
	switch p := public.(type) {
	case *rsa.PublicKey:
		return algorithm{crypto.SHA256, "RS256", -257, "rsa-sha256"}, nil
	case *ecdsa.PublicKey:
		switch p.Curve {
		case elliptic.P256():
			return algorithm{crypto.SHA256, "ES256", -7, "ecdsa-sha256"}, nil
		case elliptic.P384():
			return algorithm{crypto.SHA384, "ES384", -35, "ecdsa-sha384"}, nil
		}
	}

	return algorithm{}, fmt.Errorf("%w: texts are signed with RSA, or ECDSA on P-256 or P-384", formats.ErrUnsupported)
}

// Verify checks a signature, as in [formats.Signature], with a key.
func Verify(t *formats.Text, value []byte, public crypto.PublicKey) error {
	if t.Second == nil {
		return verifyMessage(t.Message, value, public)
	}

	first, second := formats.SplitPair(value)
	if err := verifyMessage(t.Message, first, public); err != nil {
		return err
	}
	return verifyMessage(t.Second, second, public)
}

func verifyMessage(message, value []byte, public crypto.PublicKey) error {
	a, err := algorithmOf(public)
	if err != nil {
		return err
	}

	h := a.hash.New()
	h.Write(message)
	good := false
	switch p := public.(type) {
	case *rsa.PublicKey:
		good = rsa.VerifyPKCS1v15(p, a.hash, h.Sum(nil), value) == nil
	case *ecdsa.PublicKey:
		good = ecdsa.VerifyASN1(p, h.Sum(nil), value)
	}

	if !good {
		return fmt.Errorf("%w, or with another key", formats.ErrTampered)
	}

	return nil
}

// checkedSignature returns a signature with its signer, checked against the text.
func checkedSignature(t *formats.Text, value []byte, key crypto.PublicKey, chain ...*x509.Certificate) formats.Signature {
	s := formats.Signature{Frame: t, Value: value, Key: key, Chain: chain}
	if key != nil {
		s.Err = Verify(t, value, key)
	}
	return s
}

// toFixedSize encodes an ECDSA signature as two numbers of a fixed size (RFC 7518 §3.4), which JWS and COSE require; others stay as
// they are.
func toFixedSize(signature []byte, public crypto.PublicKey) ([]byte, error) {
	p, ok := public.(*ecdsa.PublicKey)
	if !ok {
		return signature, nil
	}

	var n struct{ R, S *big.Int }
	if _, err := asn1.Unmarshal(signature, &n); err != nil {
		return nil, err
	}

	size := (p.Curve.Params().BitSize + 7) / 8
	b := make([]byte, 2*size)
	n.R.FillBytes(b[:size])
	n.S.FillBytes(b[size:])
	return b, nil
}

// fromFixedSize is the inverse of toFixedSize.
func fromFixedSize(signature []byte, ecdsa bool) ([]byte, error) {
	if !ecdsa {
		return signature, nil
	}
	if len(signature) != 64 && len(signature) != 96 {
		return nil, fmt.Errorf("%w: ECDSA signature of %d bytes; 64 or 96 are expected", formats.ErrMalformed, len(signature))
	}
	half := len(signature) / 2
	return asn1.Marshal(struct{ R, S *big.Int }{new(big.Int).SetBytes(signature[:half]), new(big.Int).SetBytes(signature[half:])})
}

// prepared is a text that waits for its signature.
type prepared struct {
	statement formats.Statement
	text      *formats.Text
	signer    crypto.PublicKey
	ending    string
	encode    func(signature []byte) ([]byte, error)
}

func (p *prepared) Statement() formats.Statement { return p.statement }

func (p *prepared) Detached() (string, bool) { return p.ending, true }

// Embed accepts only a signature by the signer whose certificate was given.
func (p *prepared) Embed(w io.Writer, signature []byte) error {
	if err := Verify(p.text, signature, p.signer); err != nil {
		return fmt.Errorf("the response does not match the certificate that was given: %w", err)
	}
	b, err := p.encode(signature)
	if err != nil {
		return err
	}
	_, err = w.Write(b)
	return err
}

// checkOptions checks the options common to all formats here.
func checkOptions(o formats.Options, format string, fields ...string) (algorithm, error) {
	for name := range o.Fields {
		if !slices.Contains(fields, name) {
			return algorithm{}, fmt.Errorf("%w: %s has no option %q; it has %q", formats.ErrUnsupported, format, name, fields)
		}
	}

	if o.Reserve != 0 {
		return algorithm{}, fmt.Errorf("%w: %s reserves no space", formats.ErrUnsupported, format)
	}
	if o.Signer == nil {
		return algorithm{}, fmt.Errorf("%w: %s names its signer: give the certificate of the key", formats.ErrUnsupported, format)
	}

	return algorithmOf(o.Signer.PublicKey)
}

// fieldPayload has the file itself, in base64.
const fieldPayload = "payload"

// readAll reads a small file.
func readAll(f *os.File, most int64) ([]byte, error) {
	b, err := io.ReadAll(io.NewSectionReader(f, 0, most+1))
	if err == nil && int64(len(b)) > most {
		err = fmt.Errorf("%w: more than %d bytes; this format signs small texts: use ssh or openpgp for files of any size",
			formats.ErrUnsupported, most)
	}
	return b, err
}

// payloadStatement returns the statement of a format that signs the file itself.
func payloadStatement(format string, o formats.Options, payload []byte, fields map[string]string) (formats.Statement, error) {
	if o.Hash != 0 && o.Hash != crypto.SHA256 {
		return formats.Statement{}, fmt.Errorf("%w: the key determines the hash function of %s; omit it",
			formats.ErrUnsupported, format)
	}

	sum := sha256.Sum256(payload)
	fields[fieldPayload] = base64.StdEncoding.EncodeToString(payload)
	return formats.Statement{
		Format:   format,
		Hash:     "sha256",
		Digest:   sum[:],
		Fields:   fields,
		Artefact: sum[:],
		Size:     int64(len(payload)),
	}, nil
}

// payloadOf extracts the file from such a statement.
func payloadOf(s formats.Statement, format string, fields ...string) ([]byte, error) {
	if _, err := s.Check(format, append(fields, fieldPayload)...); err != nil {
		return nil, err
	}

	payload, err := base64.StdEncoding.Strict().DecodeString(s.Fields[fieldPayload])
	if err != nil || len(payload) > MaxPayload {
		return nil, fmt.Errorf("%w: field payload must be the file in base64, of at most %d bytes", formats.ErrStatement, MaxPayload)
	}

	sum := sha256.Sum256(payload)
	if s.Hash != "sha256" || !bytes.Equal(s.Digest, sum[:]) || !bytes.Equal(s.Artefact, sum[:]) || s.Size != int64(len(payload)) {
		return nil, fmt.Errorf("%w: digest, artefact and size are not those of the payload", formats.ErrStatement)
	}

	return payload, nil
}

// envelopeOf returns the data that contains the signature: the detached file, or the file itself.
func envelopeOf(f *os.File, detached []byte) ([]byte, error) {
	if len(detached) == 0 {
		return readAll(f, maxEnvelope)
	}
	if len(detached) > maxEnvelope {
		return nil, fmt.Errorf("%w: signature file of %d bytes; at most %d are read", formats.ErrMalformed, len(detached), maxEnvelope)
	}
	return detached, nil
}

// open returns the signed form of a file and, if that accompanies it, the file, which is not nil then.
func open(f *os.File, detached []byte) (envelope, payload []byte, err error) {
	envelope, err = envelopeOf(f, detached)
	if err == nil && len(detached) > 0 {
		payload, err = readAll(f, MaxPayload)
	}
	return envelope, payload, err
}

// chainOf reads certificates, the signer's first.
func chainOf(all ...[]byte) ([]*x509.Certificate, crypto.PublicKey, error) {
	var chain []*x509.Certificate
	for _, der := range all {
		c, err := certfile.Parse(der)
		if err != nil {
			return nil, nil, fmt.Errorf("%w: certificate of the signer: %v", formats.ErrMalformed, err)
		}
		chain = append(chain, c)
	}

	if len(chain) == 0 {
		return nil, nil, nil
	}

	return chain, chain[0].PublicKey, nil
}

// checkSameContent compares a file with the copy that a signature has of it.
func checkSameContent(payload, copied []byte) error {
	if payload != nil && !bytes.Equal(payload, copied) {
		return fmt.Errorf("%w: the signature contains a different text", formats.ErrTampered)
	}
	return nil
}
