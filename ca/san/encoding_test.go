package san_test

import (
	"crypto/rand"
	"crypto/x509"
	"testing"

	"chancery/ca/san"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// With a UPN this package encodes all names, because crypto/x509 cannot.
func TestNamesOfEveryKindSurviveTheirEncoding(t *testing.T) {
	names := []san.Name{
		{Kind: san.DNS, Value: "pc.lab"}, {Kind: san.IP, Value: "192.0.2.1"}, {Kind: san.Email, Value: "ada@corp.lab"},
		{Kind: san.URI, Value: "spiffe://lab/pc"}, {Kind: san.UPN, Value: "ada@corp.lab"}, {Kind: san.Device, Value: "C02"},
		{Kind: san.SID, Value: "S-1-5-21-1"},
	}

	template := &x509.Certificate{ExtraExtensions: san.AccountExtensions(names, true)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, csrtest.ECKey().Public(), csrtest.ECKey())
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	expect.Equal(t, "the certificate's names", san.Of(cert), names)
}
