package certprofile_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"
	"testing"
	"time"

	"chancery/ca/certprofile"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

func TestDifferencesNameEachMemberThatChanges(t *testing.T) {
	was := &x509.Certificate{
		RawSubject: csrtest.Subject("a"),
		DNSNames:   []string{"b.lab", "A.lab"},
		NotAfter:   time.Time{}.AddDate(0, 0, 2),
		KeyUsage:   x509.KeyUsageDigitalSignature,
		Extensions: []pkix.Extension{
			extension(certprofile.OIDExtKeyUsage, "\x30\x03\x06\x01\x2a"),
			{Id: asn1.ObjectIdentifier{1, 2, 9}},
			{Id: asn1.ObjectIdentifier{1, 2, 8}},
		},
	}
	would := &x509.Certificate{RawSubject: csrtest.Subject("b"), Extensions: []pkix.Extension{extension(certprofile.OIDExtKeyUsage, "x")}}

	expect.Equal(t, "the differences from itself", certprofile.Differences(was, was), nil)
	expect.Equal(t, "the differences", certprofile.Differences(was, would), []certprofile.Difference{
		{Member: "subject", Was: "CN=a", Would: "CN=b"},
		{Member: "names", Was: "dns:a.lab dns:b.lab"},
		{Member: "validity", Was: "2d", Would: "0d"},
		{Member: "key_usage", Was: "digitalSignature"},
		{Member: "ext_key_usage", Was: "1.2", Would: "unreadable"},
		{Member: "extensions", Was: "1.2.8 1.2.9"},
	})
}

func TestOmissionsAreWhatOnlyTheRequestHas(t *testing.T) {
	request := &x509.CertificateRequest{RawSubject: csrtest.Subject("a", "b")}
	for issued, want := range map[string]certprofile.Omissions{
		"a b": nil,
		"a":   {{Part: "CN", Value: "b"}},
		"b a": {{Part: "order", Value: "request"}},
	} {
		got := certprofile.LeftOutOf(request, &x509.Certificate{RawSubject: csrtest.Subject(strings.Fields(issued)...)})
		expect.Equal(t, "the omissions from "+issued, got, want)
	}

	expect.Equal(t, "the omissions from an unreadable certificate", certprofile.LeftOut(csrtest.Good("a.lab"), nil), nil)
}
