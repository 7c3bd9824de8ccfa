package column_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"testing"

	"chancery/dbstore/internal/column"
	"chancery/test/kit/expect"
)

func TestNamesAgreeInAnyOrder(t *testing.T) {
	c := &x509.Certificate{DNSNames: []string{"b.example", "c.example", "a.example"}}
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	der, err := x509.CreateCertificate(rand.Reader, c, c, key.Public(), key)
	expect.ErrorIs(t, "making a certificate", err, nil)
	c, err = x509.ParseCertificate(der)
	expect.ErrorIs(t, "parsing it", err, nil)

	expect.Equal(t, "the same names", column.NamesAgree("dns:c.example,dns:a.example,dns:b.example", c), true)
	expect.Equal(t, "fewer names", column.NamesAgree("dns:a.example,dns:b.example", c), false)
}
