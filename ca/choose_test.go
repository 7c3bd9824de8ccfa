package ca_test

import (
	"crypto/rand"
	"errors"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/drill"
	"chancery/ca/internal/csrtest"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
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
		t.Fatalf("%q: %+v", search, found)
	}
	if c := find(want - 1); !c.More || c.Digest != [32]byte{} {
		t.Errorf("one less: %+v", c)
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
		t.Errorf("%+v", l)
	}

	report := must(a.Drills.KeepReport(t.Context(), &drill.Report{Issuer: "issuing"}, ""))
	for what, change := range map[string]func(*admin.RevokeManyParameters){
		"a report":       func(p *admin.RevokeManyParameters) { p.List = report.Entry },
		"no list":        func(p *admin.RevokeManyParameters) { p.List = 0 },
		"one less":       func(p *admin.RevokeManyParameters) { p.Number-- },
		"another digest": func(p *admin.RevokeManyParameters) { p.Digest = strings.Repeat("00", 32) },
		"no reason":      func(p *admin.RevokeManyParameters) { p.Cause = "cACompromise" },
	} {
		q := p
		change(&q)
		var denial *refusal.Error
		if _, err := a.Revoker.RevokeChosen(t.Context(), nil, q); !errors.As(err, &denial) {
			t.Errorf("%s: %v", what, err)
		}
	}

	if c, err := a.Inventory.Certificate(t.Context(), all[0].Serial); err != nil || c.Revoked != nil {
		t.Errorf("revoked without a grant: %v %v", c, err)
	}
}

// A certificate of a CA is recognized by its bytes, even if another extension looks like the one that says so.
func TestOfCA(t *testing.T) {
	h := home(t)
	leaf := h.Issue(t, h.Authority, csrtest.Good())
	if of, err := leaf.OfCA(); of || err != nil {
		t.Error(of, err)
	}
	if of, err := (&ca.Certificate{DER: leaf.Chain[0]}).OfCA(); !of || err != nil {
		t.Error(of, err)
	}
	if of, err := (&ca.Certificate{DER: h.Authority.Registry.Roots()[0]}).OfCA(); !of || err != nil {
		t.Error(of, err)
	}
}

// The holder of one of the certificates cannot stop the officers by revoking or renewing it while they decide, whatever the
// search says of states.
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
		if _, err := h.Authority.Revoker.RevokeChosen(t.Context(), nil, p); !errors.Is(err, admin.ErrNotGranted) {
			t.Errorf("%q: ATTACK WORKED: %v", state, err)
		}
	}
}
