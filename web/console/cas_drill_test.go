package console_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"chancery/internal/phrase"
	"chancery/ops/cas"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
)

// The page about a compromised issuer begins a rehearsal, asks the officers for the next step, and
// tells clients to renew in waves.
func TestDrillPages(t *testing.T) {
	drills := &FakeDrills{}
	f := Filled(t, func(_ *Fixture, c *Backend) { c.Drills = drills })
	v := f.SignedIn(t)
	token := f.FormTokenOf(v)
	w := v.Do("POST", "/console/cas/issuing/drill/begin", Form("form_token", token, "reason", "exercise"))
	expect.Equal(t, "beginning a drill: status", w.Code, 303)
	if len(drills.Begun) != 1 {
		t.Fatalf("beginning a drill: got %d drills, want 1: %+v", len(drills.Begun), drills.Begun)
	}
	expect.Equal(t, "beginning a drill: reason", drills.Begun[0].Reason, "exercise")
	expect.Equal(t, "beginning a drill: requester", drills.Begun[0].By, "officer:ada")

	page := v.Get("/console/cas/issuing/drill").Body.String()
	for _, want := range []string{
		"200 certificates checked", "it could not be finished", `href="/console/reports/7"`, "1,200 are still from this CA",
		`value="25"`, "(4 waves)", `id="draft"`,
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}

	drills.Next = cas.RotationStep{What: phrase.Plain("clients"), State: "next", Waves: true}
	if page := v.Get("/console/cas/issuing/drill/live").Body.String(); !strings.Contains(page, `id="waves"`) ||
		strings.Contains(page, `id="draft"`) {
		t.Error("the next step is to tell clients, and the page does not offer it")
	}
	if page := v.Get("/console/cas/issuing/waves").Body.String(); !strings.Contains(page, `inputmode="numeric" value="6"`) {
		t.Error("the form does not begin with as many waves as the newest report advises")
	}

	for _, c := range []struct {
		waves, hours, page string
		status             int
	}{{"0", "1", "", 422}, {"4", "x", "", 422}, {"4", "2", "javascript:x", 422}, {"4", "2", "https://status.example/", 303}} {
		if w := v.Do("POST", "/console/cas/issuing/waves",
			Form("form_token", token, "waves", c.waves, "hours", c.hours, "page", c.page)); w.Code != c.status {
			t.Errorf("waves with %+v: status %d, want %d", c, w.Code, c.status)
		}
	}

	if want := []string{"issuing 4 8h0m0s officer:ada"}; !slices.Equal(f.Office.Early, want) {
		t.Errorf("the early renewals are %q, want %q", f.Office.Early, want)
	}

	report := v.Get("/console/reports/7").Body.String()
	for _, want := range []string{
		"&lt;b&gt;blocked", "machine:build", "5 more are listed in the report file", "at 10.0 signatures per second, in 6 waves",
		`href="/console/reports/7/report.json"`,
	} {
		if !strings.Contains(report, want) {
			t.Errorf("the report lacks %q", want)
		}
	}

	if w := v.Get("/console/reports/7/report.json"); w.Code != 200 ||
		!strings.Contains(w.Header().Get("Content-Disposition"), "report-7.json") {
		t.Errorf("the report's file: status %d, want 200 and the name report-7.json", w.Code)
	}

	for _, none := range []string{"/console/reports/8", "/console/reports/x", "/console/cas/none/drill"} {
		if w := v.Get(none); w.Code != 404 {
			t.Errorf("GET %s: status %d, want 404", none, w.Code)
		}
	}
}

// A page says why a CA cannot be replaced, and nothing of what is wrong inside.
func TestAttack_DrillFailures(t *testing.T) {
	drills := &FakeDrills{}
	f := Filled(t, func(_ *Fixture, c *Backend) { c.Drills = drills })
	v := f.SignedIn(t)
	Has(t, v.Get("/console/cas/root/drill"), 409, "root is a root")
	drills.Fail = errors.New("SQL logic error: near secret")
	for _, path := range []string{"/console/cas/issuing/drill", "/console/cas/issuing/waves"} {
		if w := v.Get(path); w.Code != 500 || strings.Contains(w.Body.String(), "SQL") {
			t.Errorf("ATTACK WORKED: %s: %d %s", path, w.Code, w.Body)
		}
	}
}

// What the server says of a drill in English, and the ledger covers, pages say in their own language.
func TestDrillInJapanese(t *testing.T) {
	drills := &FakeDrills{Next: cas.RotationStep{What: phrase.Of(cas.StepHandOver, "issuing-2", "issuing"), State: "next"}}
	f := Filled(t, func(_ *Fixture, c *Backend) { c.Drills = drills })
	v := f.SignedIn(t)
	v.Lang = "ja"
	page := Has(t, v.Get("/console/cas/issuing/drill"), 200, "issuing-2 が issuing に代わって署名し", "サーバーログ")
	if strings.Contains(page, "signs in place") || strings.Contains(page, cas.DrillBroken) {
		t.Error("English on a Japanese page")
	}
	Has(t, v.Get("/console/reports/7"), 200, "new issuer issuing-2 under root", "ACME 以外で発行された証明書", "ポリシー profile tls-server")
}
