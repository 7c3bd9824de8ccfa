package ca_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"chancery/ca/internal/tosign"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestOnlyWellFormedBytesAndKnownKeysAreAssembled(t *testing.T) {
	c := csrtest.NewExternalCA(time.Now()).Cert
	expect.Equal(t, "the assembled certificate", must(tosign.Assemble(c.RawTBSCertificate, c.Signature)), c.Raw)

	malformed := truncated(c.RawTBSCertificate)
	expect.Error(t, "Assemble", errorOf(tosign.Assemble(malformed, c.Signature)), "no SEQUENCE")
	expect.Error(t, "ParseSigned", errorOf(tosign.ParseSigned(c.Raw, &x509.Certificate{RawTBSCertificate: malformed})), "no SEQUENCE")

	unknown := ed25519.PublicKey{}
	expect.Error(t, "AssembleUnsigned", errorOf(tosign.AssembleUnsigned(c.RawTBSCertificate, unknown)), "no placeholder signature")
}

func TestPlaceholderHasTheShapeOfASignatureAndDoesNotVerify(t *testing.T) {
	c := csrtest.NewExternalCA(time.Now()).Cert
	unsigned := must(x509.ParseCertificate(must(tosign.AssembleUnsigned(c.RawTBSCertificate, c.PublicKey))))

	var signature struct{ R, S *big.Int }
	expect.ErrorIs(t, "reading the placeholder", errorOf(asn1.Unmarshal(unsigned.Signature, &signature)), nil)
	expect.Error(t, "verifying it", unsigned.CheckSignatureFrom(c), "verification failure")
}
