// Package tosign takes the bytes to be signed out of crypto/x509, and joins them with a signature later.
//
// crypto/x509 encodes and signs in one call, while the CA must lint the bytes and record their digest in between. So [Capture]
// runs that call with a signer that only keeps the message, and [Assemble] puts the very same bytes into the certificate or
// CRL. Nothing here signs.
package tosign

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/mldsa"
	"crypto/rsa"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/big"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/certfile"
)

// capture stands in for the issuer's key while crypto/x509 builds what is to be
// signed: it has the real public key, keeps the message and signs nothing.
type capture struct {
	pub crypto.PublicKey
	msg []byte
}

var (
	errCaptured       = errors.New("captured")
	errNotCertificate = errors.New("it is not a certificate")
)

func (c *capture) Public() crypto.PublicKey { return c.pub }

func (c *capture) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) {
	return nil, errors.New("ca: a digest was offered where the whole message is needed")
}

// SignMessage makes capture a [crypto.MessageSigner], which crypto/x509 hands the TBS bytes.
func (c *capture) SignMessage(_ io.Reader, msg []byte, _ crypto.SignerOpts) ([]byte, error) {
	c.msg = append([]byte(nil), msg...)
	return nil, errCaptured
}

// Capture runs build with a capturing signer and returns the message that it
// would have had signed.
func Capture(pub crypto.PublicKey, build func(crypto.Signer) error) ([]byte, error) {
	c := &capture{pub: pub}
	if err := build(c); !errors.Is(err, errCaptured) {
		return nil, fmt.Errorf("building the message to sign: %w", err)
	}
	return c.msg, nil
}

// algorithmIn reads the inner AlgorithmIdentifier of a TBSCertificate or TBSCertList
// (RFC 5280 §4.1.2.3, §5.1.2.2).
func algorithmIn(tbs []byte) ([]byte, error) {
	in := cryptobyte.String(tbs)
	var body, alg cryptobyte.String
	if !in.ReadASN1(&body, cbasn1.SEQUENCE) || !in.Empty() {
		return nil, errors.New("no SEQUENCE")
	}

	// Before the algorithm, a certificate has a tagged version and a serial. A CRL has only a version, which is an INTEGER too.
	body.SkipOptionalASN1(cbasn1.Tag(0).ContextSpecific().Constructed())
	if !body.SkipOptionalASN1(cbasn1.INTEGER) || !body.ReadASN1Element(&alg, cbasn1.SEQUENCE) {
		return nil, errors.New("no AlgorithmIdentifier")
	}
	return alg, nil
}

// Assemble joins the captured TBS bytes and a signature; nothing is encoded again.
func Assemble(tbs, sig []byte) ([]byte, error) {
	// The outer signatureAlgorithm is a copy of the algorithm that was signed, so the two cannot differ.
	alg, err := algorithmIn(tbs)
	if err != nil {
		return nil, fmt.Errorf("assembling: %w", err)
	}

	b := cryptobyte.NewBuilder(make([]byte, 0, len(tbs)+len(alg)+len(sig)+16))
	b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
		b.AddBytes(tbs)
		b.AddBytes(alg)
		b.AddASN1BitString(sig)
	})

	return b.Bytes()
}

// AssembleUnsigned assembles tbs as it will be after the key of pub has signed it, but under a signature that never verifies.
func AssembleUnsigned(tbs []byte, pub crypto.PublicKey) ([]byte, error) {
	sig, err := placeholderSignature(pub)
	if err != nil {
		return nil, err
	}
	return Assemble(tbs, sig)
}

// ParseSigned reads a certificate, and fails unless it differs from the linted certificate in its signature alone. That also saves parsing
// the TBS a second time. If linted is nil, it only parses.
func ParseSigned(der []byte, linted *x509.Certificate) (*x509.Certificate, error) {
	if linted == nil {
		return certfile.Parse(der)
	}

	alg, err := algorithmIn(linted.RawTBSCertificate)
	if err != nil {
		return nil, err
	}

	signed := *linted
	signed.Raw = der
	in := cryptobyte.String(der)
	var body, tbs, outer cryptobyte.String
	if !in.ReadASN1(&body, cbasn1.SEQUENCE) || !in.Empty() {
		return nil, errNotCertificate
	}
	if !body.ReadASN1Element(&tbs, cbasn1.SEQUENCE) || !body.ReadASN1Element(&outer, cbasn1.SEQUENCE) {
		return nil, errNotCertificate
	}
	if !body.ReadASN1BitStringAsBytes(&signed.Signature) || !body.Empty() {
		return nil, errNotCertificate
	}

	if !bytes.Equal(tbs, linted.RawTBSCertificate) || !bytes.Equal(outer, alg) {
		return nil, errors.New("it is not what was linted")
	}

	return &signed, nil
}

// placeholderSignature returns a signature that has the shape of the signatures of pub and never verifies, so that what is linted differs
// from the final certificate in the signature bits alone and is unusable.
func placeholderSignature(pub crypto.PublicKey) ([]byte, error) {
	switch k := pub.(type) {
	case *ecdsa.PublicKey:
		half := new(big.Int).Rsh(k.Curve.Params().N, 1)
		var b cryptobyte.Builder
		b.AddASN1(cbasn1.SEQUENCE, func(b *cryptobyte.Builder) {
			b.AddASN1BigInt(half)
			b.AddASN1BigInt(half)
		})
		return b.Bytes()
	case *rsa.PublicKey:
		return new(big.Int).Rsh(k.N, 1).FillBytes(make([]byte, k.Size())), nil
	case *mldsa.PublicKey:
		return make([]byte, k.Parameters().SignatureSize()), nil
	}

	return nil, fmt.Errorf("no placeholder signature for %T", pub)
}

var signatureAlgorithms = map[crypto.Hash]struct{ ecdsa, rsa x509.SignatureAlgorithm }{
	crypto.SHA256: {x509.ECDSAWithSHA256, x509.SHA256WithRSA},
	crypto.SHA384: {x509.ECDSAWithSHA384, x509.SHA384WithRSA},
	crypto.SHA512: {x509.ECDSAWithSHA512, x509.SHA512WithRSA},
}

var mldsaSignatures = map[string]x509.SignatureAlgorithm{
	keyalg.MLDSA44: x509.MLDSA44, keyalg.MLDSA65: x509.MLDSA65, keyalg.MLDSA87: x509.MLDSA87,
}

// Algorithm returns the signature algorithm and the hash that a key signs with.
func Algorithm(key *hsmstore.Key) (x509.SignatureAlgorithm, crypto.Hash, error) {
	pub := key.Public()
	hash := key.Hash()
	switch pub.(type) {
	case *ecdsa.PublicKey:
		return signatureAlgorithms[hash].ecdsa, hash, nil
	case *rsa.PublicKey:
		return signatureAlgorithms[hash].rsa, hash, nil
	case *mldsa.PublicKey:
		return mldsaSignatures[key.Algorithm()], hash, nil
	}
	return 0, 0, fmt.Errorf("no signature algorithm for %T", pub)
}

// CheckAssembled establishes what cert.CheckSignatureFrom(parent) would, without the cost of verifying the signature a second
// time. Package hsmstore has already verified sig over tbs with key. So it is enough that cert consists of exactly these, and
// that parent is a CA's certificate for key.
func CheckAssembled(cert, parent *x509.Certificate, key *hsmstore.Key, tbs, sig []byte) error {
	alg, _, err := Algorithm(key)
	if err != nil {
		return err
	}

	sameBytes := bytes.Equal(cert.RawTBSCertificate, tbs) && bytes.Equal(cert.Signature, sig)
	if !sameBytes || cert.SignatureAlgorithm != alg {
		return errors.New("it is not what was signed")
	}

	// These are the rules of crypto/x509: a certificate before version 3 may lack basic constraints, and any may lack key usages.
	mustSayCA := parent.Version == 3 || parent.BasicConstraintsValid
	notCA := mustSayCA && !parent.IsCA
	mayNotSignCertificates := parent.KeyUsage != 0 && parent.KeyUsage&x509.KeyUsageCertSign == 0
	if notCA || mayNotSignCertificates {
		return x509.ConstraintViolationError{}
	}

	return CheckIssuerKey(parent, key)
}

// CheckIssuerKey refuses a key that is not the one in the issuer's certificate.
func CheckIssuerKey(parent *x509.Certificate, key *hsmstore.Key) error {
	same, _ := key.Public().(interface{ Equal(crypto.PublicKey) bool })
	if !same.Equal(parent.PublicKey) {
		return errors.New("the issuer's certificate has another key")
	}
	return nil
}
