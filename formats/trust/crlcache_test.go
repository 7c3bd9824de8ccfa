package trust

import (
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// CRLs travel without TLS: an on-path attacker can send another one of the same CA, on which the certificate would not
// appear, such as a delta CRL.
func TestAttack_OtherList(t *testing.T) {
	s := softsigner.New(t, "P-256")
	delta := pkix.Extension{Id: []int{2, 5, 29, 27}, Critical: true, Value: []byte{2, 1, 1}}
	for name, more := range map[string][]pkix.Extension{"the whole list": nil, "a delta CRL": {delta}} {
		l := &x509.RevocationList{
			Number: big.NewInt(2), ThisUpdate: time.Now(), NextUpdate: time.Now().Add(time.Hour), ExtraExtensions: more,
		}
		der, err := x509.CreateRevocationList(rand.Reader, l, s.Issuer(), s.IssuerKey)
		if err != nil {
			t.Fatal(err)
		}

		way := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(der) }))
		c := *s.Chain[0]
		c.CRLDistributionPoints = []string{way.URL + "/issuing.crl"}
		_, err = NewCRLCache(t.Context(), way.Client()).Revoked(&c, s.Issuer())
		way.Close()

		reason := ""
		if more != nil {
			reason = "the CRL is for other certificates"
		}
		expect.Outcome(t, "asking "+name, err, reason)
	}
}

func TestCRLCacheRefusesUntrustworthyLists(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for _, c := range []struct {
		name, reason string
		by           *softsigner.Signer
		remaining    time.Duration
	}{
		{"current", "", s, time.Hour},
		{"signed by another CA", "verification failure", softsigner.New(t, "P-256"), time.Hour},
		{"expired", "out of date", s, -time.Hour},
	} {
		template := &x509.RevocationList{Number: big.NewInt(1), NextUpdate: time.Now().Add(c.remaining)}
		der, err := x509.CreateRevocationList(rand.Reader, template, c.by.Issuer(), c.by.IssuerKey)
		expect.ErrorIs(t, "CreateRevocationList", err, nil)
		list, err := x509.ParseRevocationList(der)
		expect.ErrorIs(t, "ParseRevocationList", err, nil)

		cache := CRLCache{seen: map[string]fetchedCRL{"cached": {list: list}}}
		_, err = cache.current("cached", s.Issuer())
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestOnlyAFewDistributionPointsAreTried(t *testing.T) {
	asked := 0
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked++
		http.NotFound(w, r)
	}))
	defer server.Close()

	s := softsigner.New(t, "P-256")
	c := *s.Chain[0]
	c.CRLDistributionPoints = nil
	for i := range 2 * maxPoints {
		c.CRLDistributionPoints = append(c.CRLDistributionPoints, fmt.Sprintf("%s/%d.crl", server.URL, i))
	}

	_, err := NewCRLCache(t.Context(), server.Client()).Revoked(&c, s.Issuer())
	expect.Error(t, "Revoked", err, "404")
	expect.Equal(t, "the requests", asked, maxPoints)
}
