package certprofile_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/url"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

// The Helm chart of SPIRE gives its CA the trust domain as its common name.
func TestACommonNameLikeAHostGetsTheHarmlessRemedy(t *testing.T) {
	profile, err := certprofile.Read("short-lived-ca", certprofile.ShippedProfiles()["short-lived-ca"])
	expect.ErrorIs(t, "Read", err, nil)
	profile.Keys = append(profile.Keys, "Ed25519")
	limits, err := certprofile.ParseConstraints([]string{"uri:example.org"}, nil)
	expect.ErrorIs(t, "ParseConstraints", err, nil)

	for _, c := range []struct{ commonName, trustDomain, refusal string }{
		{"SPIRE CA", "example.org", ""},
		{"example.org", "example.org", "common name example.org for a host"},
		{"example.org", "example.org", "choose one that is not like a host"},
		{"SPIRE CA", "other.example", "own name spiffe://other.example is outside its limits"},
	} {
		der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{
			Subject: pkix.Name{CommonName: c.commonName}, URIs: []*url.URL{{Scheme: "spiffe", Host: c.trustDomain}},
		}, ed25519.NewKeyFromSeed([]byte("the seed of a key for this test.")))
		expect.ErrorIs(t, "CreateCertificateRequest", err, nil)

		request, err := certprofile.ParseCARequest(der, profile)
		if err != nil {
			t.Fatal(err)
		}
		expect.Outcome(t, c.commonName+" of "+c.trustDomain, request.CheckWithin(limits), c.refusal)
	}
}
