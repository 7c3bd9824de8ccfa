package keyalg_test

import (
	"bytes"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"slices"
	"testing"

	"chancery/hsmstore/protocol/keyalg"
	"chancery/test/kit/expect"
)

// Each size and hash has one name, and the identifier and padding that the standard library uses for it.
func TestVariants(t *testing.T) {
	if names := keyalg.EveryName(); len(keyalg.Variants) != (3+2*9)*3-9 ||
		len(slices.Compact(slices.Sorted(slices.Values(names)))) != len(names) {
		t.Errorf("names: %v", names)
	}

	for name, reason := range map[string]string{
		"RSA-2048-SHA256": "is unknown", "RSA-1792": "is unknown", "RSA-2100": "is unknown", "RSA-4352": "is unknown",
		"Ed25519-SHA512": "is unknown", "P-256-SHA1": "only verify", "RSA-2048-SHA224": "only verify",
	} {
		_, err := keyalg.ByName(name)
		expect.Error(t, "ByName of "+name, err, reason)
	}

	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}

	for name, as := range map[string]x509.SignatureAlgorithm{
		"RSA-2048-SHA384": x509.SHA384WithRSA, "RSA-2048-SHA512": x509.SHA512WithRSA,
		"RSA-PSS-2048-SHA384": x509.SHA384WithRSAPSS, "RSA-PSS-2048-SHA512": x509.SHA512WithRSAPSS,
	} {
		alg, err := keyalg.ByName(name)
		if err != nil {
			t.Fatal(err)
		}

		der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{SignatureAlgorithm: as}, key)
		if err != nil || !bytes.Contains(der, alg.Identifier) {
			t.Errorf("%s: identifier %x: %v", name, alg.Identifier, err)
		}

		digest := alg.Digest(der)
		sig, err := rsa.SignPKCS1v15(nil, key, 0, alg.SignInput(digest))
		if err != nil || alg.Verify(key.Public(), digest, sig) != (alg.Scheme == keyalg.SchemePKCS1) {
			t.Errorf("%s: a signature by CKM_RSA_PKCS: %v", name, err)
		}
	}
}
