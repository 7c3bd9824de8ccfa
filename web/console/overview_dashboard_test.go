package console_test

import (
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/ops/health"
	. "chancery/test/kit/consoletest"
)

// The overview begins with what needs a person, and each number leads to its list. Someone who may see less is told less.
func TestOverview(t *testing.T) {
	f := Busy(t)
	f.Findings = []healthcheck.Finding{
		{
			Kind: health.CRLOld, Severity: healthcheck.Warning, Text: phrase.Plain("CRL issuing.crl is stale"),
			Remedy: phrase.Plain("look at the log"),
		},
		{
			Kind: health.IssuerStopped, Severity: healthcheck.Broken, Text: phrase.Plain("no certificates"),
			Affects: []string{"profile smime"},
		},
	}
	f.Approvals.Put("officer:bob", admin.GenerateKey,
		`{"name":"x","purpose":"code","algorithm":"P-256"}`, quorum.GenerateKeyAct("x", "code", "P-256", nil))

	v := f.As(t, "ada")
	page := Has(t, v.Get("/console/"), 200, "HSM hsm-c is fenced", "CRL issuing.crl is stale", "look at the log", "profile smime",
		`href="/console/certificates?q=state%3Aoverdue"`, `href="/console/approvals"`, `<div class="plot">`,
		"expires%3A2026-11-25..2026-12-01+state%3Agood")
	if strings.Index(page, "is fenced") > strings.Index(page, "overdue for renewal") ||
		strings.Index(page, `id="status" data-tone="bad"`) > strings.Index(page, `class="tiles"`) {
		t.Error("the worst does not stand first")
	}
	if strings.Count(page, "hsm-c is") != 1 {
		t.Error("a member that is away is told twice")
	}

	if dan := f.As(t, "dan").Get("/console/").Body.String(); strings.Contains(dan, "hsm-c") || strings.Contains(dan, "issuing.crl") ||
		strings.Contains(dan, `href="/console/acme`) || !strings.Contains(dan, "overdue for renewal") ||
		!strings.Contains(dan, "Certificate requests may fail") {
		t.Error("a registration officer sees what is not theirs, or not what is")
	}
	Has(t, v.Get("/console/live"), 200, "Outage: Certificate issuance.", `id="figure-valid"`, `id="figure-expiring"`,
		`id="figure-backup"`, `<b id="figure-approvals">2</b>`)
	if strings.Contains(page, "certbot") {
		t.Error("a CA with certificates is told how to get the first")
	}
}

func TestOverviewContinuesSearchesThatStopEarly(t *testing.T) {
	f := Busy(t)
	f.CA.StopsEarly = true
	for _, c := range f.CA.Certs[:10] {
		c.NotAfter = f.Clock().AddDate(0, 0, -1)
	}

	Has(t, f.As(t, "dan").Get("/console/"), 200, " overdue for renewal.<", "3+ certificates expired without being renewed", `id="newest"`)
}

func TestTheHeadlineSpeaksOfTheCAAlone(t *testing.T) {
	f := Busy(t)
	f.Findings = []healthcheck.Finding{
		{Kind: health.EndpointBroken, Severity: healthcheck.Warning, Text: phrase.Plain("www.lab is expired")},
	}
	v := f.As(t, "ada")
	Has(t, v.Get("/console/live"), 200, `data-tone="bad"`, "Unavailable: HSM hsm-c.")

	// What is left are the troubles of clients.
	f.HSMs = slices.DeleteFunc(f.HSMs, func(m hsmstore.HSMStatus) bool { return m.State != hsmstore.Up })
	page := Has(t, v.Get("/console/live"), 200)
	ofTheCA, toDo, _ := strings.Cut(page, `id="to-do"`)
	Lacks(t, ofTheCA, `data-tone="bad"`, "www.lab", "overdue")
	for _, want := range []string{"failing on 1 monitored endpoint.", "www.lab is expired", "overdue for renewal"} {
		if !strings.Contains(toDo, want) {
			t.Errorf("the things to do lack %q", want)
		}
	}
}

func TestASignerIsNotToldThatAllIsWellWhileAKeyIsStopped(t *testing.T) {
	f := Filled(t)
	f.Findings = []healthcheck.Finding{
		{Kind: healthcheck.KeyStopped, Severity: healthcheck.Broken, Text: phrase.Plain("k9 is disabled"), Public: healthcheck.SomeKey},
	}
	Lacks(t, Has(t, f.As(t, "eve").Get("/console/live"), 200, "Some CA services are down"), "All systems operational", "k9")
}

func TestOverviewShowsACauseWithoutItsConsequences(t *testing.T) {
	f := Filled(t)
	f.Findings = []healthcheck.Finding{
		{Kind: health.NoHSM, Severity: healthcheck.Broken, Text: phrase.Plain("the signer has stopped")},
		{Kind: health.IssuerStopped, Severity: healthcheck.Broken, Text: phrase.Plain("lab signs nothing"), Cause: health.NoHSM},
	}
	Lacks(t, Has(t, f.As(t, "ada").Get("/console/live"), 200, "the signer has stopped"), "lab signs nothing")
}

func TestOverviewLeadsToWhatIsStuck(t *testing.T) {
	f := Filled(t)
	f.Findings = []healthcheck.Finding{
		{
			Kind: health.IssuerStopped, Severity: healthcheck.Broken, Subject: "ca", Text: phrase.Plain("stopped"),
			Remedy: phrase.Plain("chancery key enable k1 --reason TEXT"),
		},
	}

	a := f.Approvals.Put("officer:ada", admin.GenerateKey, `{"name":"k2","purpose":"code"}`, "x")
	a.WaitsFor = phrase.Plain("its SO PIN is missing")
	v := f.As(t, "ada")
	Lacks(t, Has(t, v.Get("/console/"), 200, `href="/console/keys/k1"`), "Approved but blocked")

	a.Votes = []quorum.VoteRecord{{Officer: "bob", Decision: quorum.Approve, Leaf: 5}, {Officer: "eve", Decision: quorum.Approve, Leaf: 6}}
	Has(t, v.Get("/console/"), 200, "Approved but blocked: Create the code-signing key k2", a.WaitsFor.String(),
		`href="/console/approvals/`+a.ID)
	Has(t, v.Get("/console/approvals/"+a.ID), 200, "Approved, blocked")
}

// WEB-06: someone who may see one key is told nothing about the others.
//
// Threat WEB-06 (API and console): Access without the role. Defence: every route names a permission. See also TestAttack_WEB_06*.
func TestAttack_WEB_06_Count(t *testing.T) {
	f := Filled(t)
	f.Keys = append(f.Keys, hsmstore.KeyInfo{
		Name: "release", Purpose: audit.PurposeCode, State: hsmstore.KeyUsable, SPKI: []byte("release"),
	})
	f.Approvals.ChangeUserList(func(r *quorum.UserList) {
		r.Officers[4].Roles = []rbac.Assignment{{Role: rbac.CryptoOfficer, Key: "release"}}
	})

	v := f.As(t, "eve")
	for _, path := range []string{"/console/", "/console/live"} {
		Lacks(t, Has(t, v.Get(path), 200), `id="figure-valid"`, `id="figure-backup"`, "issuing")
	}
}

func TestBackupTileDoesNotHideMissingKeys(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	const never, incomplete = `"figure-backup">Never<`, `"figure-backup">Incomplete<`
	Has(t, v.Get("/console/live"), 200, never)
	f.Backup.Manifest = health.Entry{Index: 11, At: Start}
	Has(t, v.Get("/console/live"), 200, incomplete)
	f.Backup.Missing = nil
	Lacks(t, Has(t, v.Get("/console/live"), 200, `"figure-backup"`), never, incomplete)
}
