package command

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
)

func caPEM(t *testing.T, subject, issuer string) string {
	t.Helper()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{Subject: pkix.Name{CommonName: subject}, IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.Reader, template, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, key.Public(), key)
	expect.Outcome(t, "CreateCertificate", err, "")
	return string(certfile.PEM(der))
}

func TestCAFileIsReplacedOnlyByItsLike(t *testing.T) {
	root := caPEM(t, "Root", "Root")
	otherRoot := caPEM(t, "Other", "Other")
	chain := caPEM(t, "Issuing", "Root") + root

	for name, c := range map[string]struct {
		old, next string
		replaced  bool
	}{
		"a root by a root":         {otherRoot, root, true},
		"a chain by its successor": {chain, caPEM(t, "Issuing 2", "Root") + root, true},
		"a root by a chain":        {root, chain, false},
		"a chain by a root":        {chain, root, false},
		"a bundle of roots":        {root + otherRoot, root, false},
		"a bundle by a larger one": {root + otherRoot, otherRoot + root, true},
	} {
		expect.Equal(t, name, CAFileLike([]byte(c.next)).Matches([]byte(c.old)), c.replaced)
	}
}
