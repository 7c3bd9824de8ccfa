package ca_test

import (
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/firedrill"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// A fire drill over 200 certificates reports which would renew automatically, who must reapply, and which rule refuses what;
// it signs nothing.
func TestDrill(t *testing.T) {
	h := &fixture{catest.New(t)} // a drill counts all certificates of its issuer
	zone := strings.ToLower(rand.Text()) + ".lab.internal"
	by := func(requester string, names ...string) *ca.Certificate {
		t.Helper()

		p, err := h.Authority.Prepare(t.Context(),
			ca.Request{Profile: "tls-server", Issuer: "limited", CSR: csrtest.GoodWithNewKey(names...), Requester: requester})
		if err != nil {
			t.Fatal(err)
		}

		c, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{})
		if err != nil {
			t.Fatal(err)
		}

		return c
	}
	var blocked *ca.Certificate
	for i := range 200 {
		switch c := by(map[bool]string{true: "machine:build", false: "acme:a1"}[i%10 == 0], fmt.Sprintf("h%03d.%s", i, zone)); i {
		case 7:
			blocked = c
		case 8:
			if err := h.Authority.Revoker.Revoke(t.Context(),
				revocation.Request{Issuer: "limited", Serial: c.Serial, Reason: ca.Superseded, Requester: "test"}); err != nil {
				t.Fatal(err)
			}
		}
	}
	by("acme:a1", "h009."+zone) // renews one
	if err := hooks(h.Authority).Follow(t.Context()); err != nil {
		t.Fatal(err)
	}
	key, err := certsearch.KeyOf(string(catest.PEM("CERTIFICATE", blocked.DER)))
	if err != nil {
		t.Fatal(err)
	}
	if err := h.Authority.Revoker.BlockKey(t.Context(),
		revocation.KeyChange{Key: key, Reason: "found in a repository", Requester: "test"}); err != nil {
		t.Fatal(err)
	}
	before := h.Ledger.Head().Size
	begin := time.Now()
	var examined int
	toll, err := h.Authority.Drills.Drill(t.Context(), "limited", "limited-2", func(n int) { examined = n })
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the last report of progress", examined, toll.Certificates)
	t.Logf("%d certificates in %s", toll.Certificates, time.Since(begin))
	if got := h.Ledger.Head().Size; got != before {
		t.Errorf("a rehearsal wrote %d entries", got-before)
	}
	if toll.Certificates < 199 || toll.Certificates != toll.Renewing+toll.Waiting+toll.Refused {
		t.Errorf("the drill counts %d certificates, want at least 199, and the sum of %d renewing, %d waiting and %d refused",
			toll.Certificates, toll.Renewing, toll.Waiting, toll.Refused)
	}
	if toll.Waiting < 20 {
		t.Errorf("%d certificates wait for people, want at least 20: %+v", toll.Waiting, toll.People)
	}
	if toll.Refused < 1 {
		t.Errorf("no certificate is refused, want at least one: %+v", toll.Rules)
	}
	expect.Equal(t, "the number of replaced certificates", toll.Replaced, 0)
	expect.Equal(t, "the number of cases", len(toll.Cases)+toll.More, toll.Waiting+toll.Refused)
	isOfKey := func(c firedrill.ImpactCount) bool { return c.What == "csr.subjectPublicKeyInfo" }
	expect.Equal(t, "whether the rule about keys is listed", slices.ContainsFunc(toll.Rules, isOfKey), true)
	at := slices.IndexFunc(toll.Cases, func(c firedrill.ImpactCase) bool { return c.Serial == blocked.Serial })
	if at < 0 || toll.Cases[at].Rule != "csr.subjectPublicKeyInfo" || !strings.Contains(toll.Cases[at].Why, "found in a repository") {
		t.Errorf("the blocked key is not listed: %+v", toll.Rules)
	}
	if !slices.ContainsFunc(toll.People, func(c firedrill.ImpactCount) bool { return c.What == "machine:build" && c.Certificates == 20 }) {
		t.Errorf("the people are %+v, want machine:build with 20 certificates", toll.People)
	}

	r, err := h.Authority.Drills.KeepReport(t.Context(), &firedrill.Report{
		Issuer: "limited", Successor: "limited-2", Rehearsal: true, By: "officer:ada", Impact: *toll,
		Pace: firedrill.PaceOf(toll.Certificates, 50),
	}, "")
	if err != nil {
		t.Fatal(err)
	}
	kept, err := h.Authority.Archive.Report(t.Context(), r.Entry)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := h.Ledger.Leaf(t.Context(), r.Entry)
	if err != nil {
		t.Fatal(err)
	}
	if sum, _ := leaf.Hash(audit.TagArtefact); sum != sha256.Sum256(kept.Body) {
		t.Error("the ledger has another hash than the report that is kept")
	}
	d := must(firedrill.ReadReport(kept))
	expect.Equal(t, "the report's number of certificates", d.Impact.Certificates, toll.Certificates)
	if d.Pace.Signing < 3 {
		t.Errorf("the report's pace is %+v, want at least 3 for signing", d.Pace)
	}
	expect.Equal(t, "the reports of the issuer", must(h.Authority.Archive.Reports(t.Context(), "limited", 5)), []uint64{r.Entry})
	h.Refuses(t, "no report", func() error { _, err := h.Authority.Archive.Report(t.Context(), 0); return err }, refusal.NotFound)
}

func TestPace(t *testing.T) {
	for _, c := range []struct {
		certificates int
		rate         float64
		waves, sign  int
	}{{200, 50, 1, 4}, {100_000, 10, 6, 10_000}, {100_000, 0, 1, 0}} {
		if p := firedrill.PaceOf(c.certificates, c.rate); p.Waves != c.waves || p.Signing != c.sign {
			t.Errorf("%d at %g a second: %+v", c.certificates, c.rate, p)
		}
	}
}

func TestReportThatCannotBeEncodedIsNotKept(t *testing.T) {
	h := home(t)
	report := &firedrill.Report{Issuer: "issuing", Pace: firedrill.Pace{PerSecond: math.Inf(1)}}

	h.Untouched(t, func() {
		expect.Error(t, "KeepReport", errorOf(h.Authority.Drills.KeepReport(t.Context(), report, "")), "writing the report")
	})
}
