package ca_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/firedrill"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// choose is what someone asks officers to revoke.
func (h *fixture) choose(t *testing.T, search, cause string, want int) admin.RevokeManyParameters {
	t.Helper()

	find := func(limit int) revocation.Chosen {
		return must(revocation.Choose(t.Context(), h.Authority.Inventory.Certificates, search, ca.Query{At: h.Now()}, limit,
			(*ca.Certificate).EndEntity))
	}
	found := find(100)
	if found.Number != want || found.More || len(found.First) != want {
		t.Fatalf("Choose(%q) = %+v, want %d and no more", search, found, want)
	}
	if c := find(want - 1); !c.More || c.Digest != [32]byte{} {
		t.Errorf("Choose with a limit of one less = %+v, want that there are more, and no digest", c)
	}

	p := admin.RevokeManyParameters{Search: search, Cause: cause}
	if err := h.Authority.Revoker.KeepChosen(t.Context(), &found, &p, "test", ""); err != nil {
		t.Fatal(err)
	}

	return p
}

// Officers decide on exactly the certificates that a search found, by the list that the ledger has the hash of.
func TestRevokeChosen(t *testing.T) {
	h := home(t)
	a := h.Authority
	var all []*ca.Certificate
	for range 4 {
		all = append(all, h.Issue(t, a, csrtest.Good("fleet.lab.example")))
	}

	h.Revoke(t, all[3].Serial, ca.Superseded)
	p := h.choose(t, "fleet.lab", "keyCompromise", 3)
	if c := must(revocation.Choose(t.Context(), a.Inventory.Certificates, "", ca.Query{At: h.Now()}, 10,
		(*ca.Certificate).EndEntity)); c.Number != 0 {
		t.Errorf("no word finds %d", c.Number)
	}
	if l := must(revocation.ReadChosen(must(a.Archive.Report(t.Context(), p.List)))); len(l.Certificates) != 3 ||
		l.Certificates[0] != "issuing/"+all[2].Serial {
		t.Errorf("the list is %+v, want 3 that begin with issuing/%s", l, all[2].Serial)
	}

	report := must(a.Drills.KeepReport(t.Context(), &firedrill.Report{Issuer: "issuing"}, ""))
	type parameters = admin.RevokeManyParameters
	for what, tc := range map[string]struct {
		change func(*parameters)
		reason string
	}{
		"a report":       {func(p *parameters) { p.List = report.Entry }, "does not record a list"},
		"no list":        {func(p *parameters) { p.List = 0 }, "does not record a report"},
		"one less":       {func(p *parameters) { p.Number-- }, "has different certificates"},
		"another digest": {func(p *parameters) { p.Digest = strings.Repeat("00", 32) }, "has different certificates"},
		"no reason":      {func(p *parameters) { p.Cause = "cACompromise" }, "cACompromise is for CA certificates"},
	} {
		t.Run(what, func(t *testing.T) {
			q := p
			tc.change(&q)
			_, err := a.Revoker.RevokeChosen(t.Context(), nil, q)
			if refusal.As(err) == nil {
				t.Fatalf("RevokeChosen = %v, want a refusal", err)
			}
			expect.Error(t, "RevokeChosen", err, tc.reason)
		})
	}

	if c, err := a.Inventory.Certificate(t.Context(), all[0].Serial); err != nil || c.Revoked != nil {
		t.Errorf("revoked without a grant: %v %v", c, err)
	}
}

// A certificate of a CA is recognized by its bytes, even if another extension looks like the one that says so.
func TestOfCA(t *testing.T) {
	h := home(t)
	leaf := h.Issue(t, h.Authority, csrtest.Good())
	expect.Equal(t, "OfCA of an end entity", must(leaf.OfCA()), false)
	expect.Equal(t, "OfCA of its issuer", must((&ca.Certificate{DER: leaf.Chain[0]}).OfCA()), true)
	expect.Equal(t, "OfCA of the root", must((&ca.Certificate{DER: h.Authority.Registry.Roots()[0]}).OfCA()), true)
}

// The holder of one of the certificates cannot stop the officers by revoking or renewing it while they decide, whatever the
// search says of states.
//
// Threat (certificates): A certificate's holder disrupts a bulk revocation. Defence: officers approve a fixed list.
func TestNobodyStopsRevocation(t *testing.T) {
	h := home(t)
	for _, state := range []string{"", " state:good", " -state:overdue"} {
		name := strings.ToLower(rand.Text()) + ".example"
		old, own, held := h.Issue(t, h.Authority, csrtest.Good(name)), h.Issue(t, h.Authority, csrtest.Good("a."+name)), h.Issue(t,
			h.Authority, csrtest.Good("b."+name))
		h.Revoke(t, old.Serial, ca.Superseded) // in the same second
		p := h.choose(t, name+state, "cessationOfOperation", 2)
		h.Revoke(t, own.Serial, ca.Superseded)
		h.Revoke(t, held.Serial, ca.CertificateHold)
		h.Issue(t, h.Authority, csrtest.Good("b."+name))

		// only the grant is missing
		if _, err := h.Authority.Revoker.RevokeChosen(t.Context(), nil, p); !errors.Is(err, quorum.ErrNotGranted) {
			t.Errorf("%q: ATTACK WORKED: %v", state, err)
		}
	}
}
