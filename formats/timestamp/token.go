package timestamp

import (
	"bytes"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"math/big"
	"slices"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/internal/certfile"
)

// Token is a parsed time-stamp token (RFC 3161 §2.4.2).
type Token struct {
	Imprint Imprint
	Time    time.Time
	Nonce   *big.Int            // nil: none
	Chain   []*x509.Certificate // the authority's own first
}

// Read reads a token and verifies its signature. The caller must check that the signer is a trusted authority, with
// [Token.Trust]. Errors: formats.ErrMalformed, formats.ErrUnsupported, formats.ErrTampered.
func Read(token []byte) (*Token, error) {
	signed, err := cms.Parse(token)
	if err != nil {
		return nil, fmt.Errorf("time-stamp: %w", err)
	}

	content := cryptobyte.String(signed.Content)
	var info cryptobyte.String
	if !signed.ContentType.Equal(ContentType) || !content.ReadASN1(&info, tag.OCTET_STRING) {
		return nil, fmt.Errorf("%w: time-stamp: it contains no TSTInfo (RFC 3161 §2.4.2)", formats.ErrMalformed)
	}

	h := signed.Hash.New()
	h.Write(info)
	signer, err := signed.Verify(&formats.CMS{ContentType: ContentType, Content: signed.Content, Digest: h.Sum(nil)})
	if err != nil {
		return nil, fmt.Errorf("time-stamp: %w", err)
	}
	if !signer.Bound {
		return nil, fmt.Errorf(
			"%w: time-stamp: it does not name its authority's certificate by ESSCertID or ESSCertIDv2 (RFC 3161 §2.4.2, RFC 5816)",
			formats.ErrMalformed)
	}

	t := &Token{Chain: signed.Chain}
	if err := t.read(info); err != nil {
		return nil, fmt.Errorf("%w: time-stamp: %w", formats.ErrMalformed, err)
	}

	return t, nil
}

func (t *Token) read(info cryptobyte.String) error {
	var body, imprint, algorithm, digest, clock cryptobyte.String
	var version int
	var hash asn1.ObjectIdentifier
	if !info.ReadASN1(&body, tag.SEQUENCE) || !info.Empty() || !body.ReadASN1Integer(&version) || version != 1 ||
		!body.SkipASN1(tag.OBJECT_IDENTIFIER) ||
		!body.ReadASN1(&imprint, tag.SEQUENCE) || !imprint.ReadASN1(&algorithm, tag.SEQUENCE) ||
		!algorithm.ReadASN1ObjectIdentifier(&hash) || !imprint.ReadASN1(&digest, tag.OCTET_STRING) ||
		!body.SkipASN1(tag.INTEGER) || !body.ReadASN1(&clock, tag.GeneralizedTime) {
		return fmt.Errorf("its TSTInfo cannot be read")
	}

	var err error
	if t.Imprint.Hash, err = cms.HashOf(hash); err != nil {
		return err
	}

	t.Imprint.Digest = digest
	if t.Time, err = time.Parse("20060102150405.999999999Z", string(clock)); err != nil {
		return fmt.Errorf("its time %q is not valid", clock)
	}

	body.SkipOptionalASN1(tag.SEQUENCE) // accuracy
	body.SkipOptionalASN1(tag.BOOLEAN)  // ordering
	if body.PeekASN1Tag(tag.INTEGER) {
		t.Nonce = new(big.Int)
		body.ReadASN1Integer(t.Nonce)
	}

	return nil
}

// extKeyUsage is id-ce-extKeyUsage (RFC 5280 §4.2.1.12).
var extKeyUsage = asn1.ObjectIdentifier{2, 5, 29, 37}

// Over checks that a token covers a message. Errors: formats.ErrTampered.
func (t *Token) Over(message []byte) error {
	h := t.Imprint.Hash.New()
	h.Write(message)
	if !bytes.Equal(h.Sum(nil), t.Imprint.Digest) {
		return fmt.Errorf("%w: the time-stamp covers different data", formats.ErrTampered)
	}
	return nil
}

// Trust checks a token against the trusted roots: its certificate must be for time-stamps and nothing else, in a critical
// extension (RFC 3161 §2.3). It returns the authority's chain up to a root, so that its revocation can be checked. Errors:
// ErrUntrusted.
func (t *Token) Trust(roots *x509.CertPool) ([]*x509.Certificate, error) {
	own := t.Chain[0]
	if !slices.Equal(own.ExtKeyUsage, []x509.ExtKeyUsage{x509.ExtKeyUsageTimeStamping}) || len(own.UnknownExtKeyUsage) > 0 ||
		!slices.ContainsFunc(own.Extensions, func(e pkix.Extension) bool { return e.Id.Equal(extKeyUsage) && e.Critical }) {
		return nil, fmt.Errorf("%w: %s is not a time-stamping authority", ErrUntrusted, own.Subject)
	}

	chains, err := certfile.Verify(own, t.Chain[1:], x509.VerifyOptions{
		Roots:       roots,
		CurrentTime: t.Time,
		KeyUsages:   []x509.ExtKeyUsage{x509.ExtKeyUsageTimeStamping},
	})
	if err != nil {
		return nil, fmt.Errorf("%w: the time-stamping authority: %w", ErrUntrusted, err)
	}

	return chains[0], nil
}
