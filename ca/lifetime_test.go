package ca_test

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"chancery/ca"
	"chancery/dbstore/certificates"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

const aDay = 24 * time.Hour

// before returns a node whose clock is some time before the end of the issuer.
func before(t *testing.T, h *catest.CA, d time.Duration) (a *catest.Node, end time.Time) {
	end = must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing")))).NotAfter
	return h.Another(t, "issuing", func() time.Time { return end.Add(-d) }, h.DB.CA()), end
}

func TestCertificatesEndWithTheirIssuer(t *testing.T) {
	h := home(t)
	for left, shortened := range map[time.Duration]bool{91 * aDay: false, 89 * aDay: true, time.Minute: true} {
		a, end := before(t, h.CA, left)
		c := h.Issue(t, a, csrtest.Good())
		if c.NotAfter.Equal(end) != shortened || (len(c.Warnings()) == 1) != shortened {
			t.Errorf("%s before the end: until %s, %q", left, c.NotAfter, c.Warnings())
		}
	}

	a, end := before(t, h.CA, 10*aDay)
	h.Refuses(t, "an end that was asked for", func() error {
		_, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good(), NotAfter: end.Add(time.Second)})
		return err
	}, refusal.BadValidity)
}

// A renewal keeps the lifetime that was meant, neither the shortened one nor the profile's.
func TestRenewalOfAShortenedCertificate(t *testing.T) {
	h := home(t)
	issue := func(a *catest.Node, r ca.Request) *x509.Certificate {
		r.Profile, r.CSR = "tls-server", csrtest.Good()
		return must(x509.ParseCertificate(must(a.Issue(t.Context(), must(a.Prepare(t.Context(), r)), ca.RowChanges{})).DER))
	}

	lifetime := func(c *x509.Certificate) time.Duration { return c.NotAfter.Sub(c.NotBefore) }
	first := issue(h.Authority, ca.Request{NotAfter: h.Now().Add(7 * aDay).Truncate(time.Second)})
	late, _ := before(t, h.CA, aDay)
	short := issue(late, ca.Request{Renews: first})
	next := issue(h.Authority, ca.Request{Renews: short})
	if lifetime(short) > 2*aDay || lifetime(next) != lifetime(first) {
		t.Errorf("lifetimes %s, %s, %s", lifetime(first), lifetime(short), lifetime(next))
	}
}

// Its last third would begin again and again, and at the end with every signature.
func TestAShortenedKeyCertificateIsKept(t *testing.T) {
	h := catest.New(t)
	first, _ := before(t, h, 20*aDay)
	last, _ := before(t, h, time.Minute)
	c := must(first.ResponderCertificate(t.Context(), "issuing", "ocsp"))
	if again := must(last.ResponderCertificate(t.Context(), "issuing", "ocsp")); !c.EndsWithIssuer || again.Serial != c.Serial {
		t.Errorf("certificate %s until %s, then %s", c.Serial, c.NotAfter, again.Serial)
	}
}

// damaged is a database with a changed row of the issuer "limited".
type damaged struct {
	*certificates.Reader
	change func(*ca.IssuerRecord)
}

func (d damaged) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := d.Reader.Issuers(ctx)
	for i := range all {
		if all[i].Name == "limited" {
			d.change(&all[i])
		}
	}
	return all, err
}

func TestAnIssuerThatDoesNotLoadStopsOnlyItself(t *testing.T) {
	h := home(t)
	own := csrtest.WithSubject(pkix.Name{}, x509.CertificateRequest{DNSNames: []string{"a.lab.internal"}})
	earlier := h.Issue(t, h.Another(t, "limited", h.Now, h.DB.CA()), own)
	for why, change := range map[string]func(*ca.IssuerRecord){
		"malformed":       func(r *ca.IssuerRecord) { r.DER = r.DER[:100] },
		"no such key":     func(r *ca.IssuerRecord) { r.KeyName = "lost" },
		"for a key other": func(r *ca.IssuerRecord) { r.KeyName = "spare" },
	} {
		a := h.Another(t, "issuing", h.Now, damaged{h.DB.CA(), change})
		h.Issue(t, a, csrtest.Good())
		h.FreshCRLs(t, a)
		if c, err := a.Inventory.CertificateByDER(t.Context(), earlier.DER); err == nil && !c.Cut {
			t.Errorf("%s: its certificates are trusted, though it may be revoked", why)
		}

		unusable := a.Registry.Unusable()
		expect.Equal(t, why+": the number of unusable issuers", len(unusable), 1)
		expect.Error(t, "why the issuer limited is unusable", unusable["limited"], why)
		expect.Equal(t, why+": HasIssuer", a.Registry.HasIssuer("limited"), true)

		h.Refuses(t, why, func() error {
			_, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", Issuer: "limited", CSR: csrtest.Good()})
			return err
		}, refusal.IssuerUnavailable)
	}
}
