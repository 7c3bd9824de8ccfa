package ca_test

import (
	"context"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/dbstore/certificates"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// serverRequest returns an acceptable request with a new key.
func serverRequest(moreNames ...string) ca.Request {
	names := append([]string{"a.lab.internal"}, moreNames...)
	return ca.Request{Profile: "tls-server", CSR: csrtest.GoodWithNewKey(names...), Requester: "test"}
}

// ownNode returns a node whose profiles and issuers a test may change in memory.
func (h *fixture) ownNode(t *testing.T) *catest.Node {
	return h.Another(t, "issuing", h.Now, h.DB.CA())
}

// expectPrepare checks that a request is refused for a reason, or accepted if the reason is empty.
func expectPrepare(t *testing.T, what string, a *catest.Node, r ca.Request, reason string) {
	t.Helper()
	_, err := a.Prepare(t.Context(), r)
	expect.Outcome(t, "Prepare with "+what, err, reason)
}

// markRevoked tells one node that the root, or a CA directly below it, is revoked.
func markRevoked(a *catest.Node, name string) {
	serial := must(a.Registry.Issuer(name)).Certificate().SerialNumber
	a.Registry.MarkRevoked(must(a.Registry.Issuer("root")), serial.Bytes())
}

func TestRevocationOfAnyCAInTheChainStopsIssuance(t *testing.T) {
	h := home(t)
	earlier := h.Issue(t, h.Authority, serverRequest().CSR)

	for _, name := range []string{"issuing", "root"} {
		a := h.ownNode(t)
		prepared := must(a.Prepare(t.Context(), serverRequest()))
		markRevoked(a, name)
		reason := "issuer " + name + " is revoked"

		h.Untouched(t, func() {
			expectPrepare(t, "a revoked CA", a, serverRequest(), reason)
			_, err := a.Issue(t.Context(), prepared, ca.RowChanges{})
			expect.Error(t, "Issue of a request that was prepared earlier", err, reason)
		})

		record := must(a.Inventory.CertificateByDER(t.Context(), earlier.DER))
		expect.Equal(t, "whether an earlier certificate is distrusted with "+name, record.Cut, true)
	}
}

func TestRevokedRootSignsNoCA(t *testing.T) {
	a := home(t).ownNode(t)
	spec := ca.IssuerSpec{Name: "planned", Profile: "issuing", Parent: "root", RawSubject: csrtest.Subject("Planned CA")}
	mesh := meshRequest(csrtest.GoodWithNewKey())
	check := func(reason string) {
		expect.Outcome(t, "MayMakeIssuer", a.Hierarchy.MayMakeIssuer(t.Context(), spec, "P-256"), reason)

		_, err := a.Hierarchy.PrepareSubordinate(t.Context(), grantOf(mesh.Act()), mesh)
		expect.Outcome(t, "PrepareSubordinate", err, reason)

		_, err = a.Hierarchy.PrepareCross(t.Context(), grantOf(quorum.CrossSignAct("root", "limited")), "root", "limited", "issuing")
		expect.Outcome(t, "PrepareCross", err, reason)
	}
	check("")

	markRevoked(a, "root")
	check("issuer root is revoked")
}

func TestIssuerSignsOnlyWithinItsValidityPeriod(t *testing.T) {
	h := home(t)
	issuer := must(h.Authority.Registry.Issuer("issuing")).Certificate()
	start := issuer.NotBefore
	var now time.Time
	a := h.Another(t, "issuing", func() time.Time { return now }, h.DB.CA())

	for _, c := range []struct {
		name           string
		now, notBefore time.Time
		reason         string
	}{
		{"the issuer's start", start, start, ""},
		{"an earlier start", start, start.Add(-time.Second), "valid before its issuer"},
		{"an issuer that is not yet valid", start.Add(-time.Second), start, "the issuer's certificate is valid from"},
		{"an expired issuer", issuer.NotAfter.Add(time.Second), time.Time{}, "the issuer's certificate is valid from"},
	} {
		now = c.now
		r := serverRequest()
		r.NotBefore = c.notBefore
		expectPrepare(t, c.name, a, r, c.reason)
	}
}

func TestRequestNeedsAnIssuerThatServesItsProfile(t *testing.T) {
	a := home(t).ownNode(t)
	r := serverRequest()
	r.Issuer = "root"
	expectPrepare(t, "a root", a, r, "root is a root")

	r.Issuer = "limited"
	expectPrepare(t, "an open issuer", a, r, "")

	hooks(a).Set("limited", ca.IssuerSettings{Closed: true})
	expectPrepare(t, "a closed issuer", a, r, "is closed")

	hooks(a).SwapProfile(r.Profile, func(s *certprofile.Spec) { s.Issuers = []string{"issuing"} })
	expectPrepare(t, "an issuer that the profile does not list", a, r, `is not signed by "limited"`)
}

func TestIssuerWhoseParentDoesNotLoadIsDistrusted(t *testing.T) {
	h := home(t)
	earlier := h.Issue(t, h.Authority, serverRequest().CSR)
	expect.Equal(t, "whether a new certificate is distrusted", earlier.Cut, false)

	a := h.Another(t, "issuing", h.Now, rootUnreadable{h.DB.CA()})
	expectPrepare(t, "an unreadable root", a, serverRequest(), "could not be loaded")

	record := must(a.Inventory.CertificateByDER(t.Context(), earlier.DER))
	expect.Equal(t, "whether an earlier certificate is distrusted", record.Cut, true)
}

// rootUnreadable is a database in which the root's certificate is truncated.
type rootUnreadable struct{ *certificates.Reader }

func (r rootUnreadable) Issuers(ctx context.Context) ([]ca.IssuerRecord, error) {
	all, err := r.Reader.Issuers(ctx)
	for i := range all {
		if all[i].Name == "root" {
			all[i].DER = all[i].DER[:100]
		}
	}
	return all, err
}
