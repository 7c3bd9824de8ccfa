package console_test

import (
	"context"
	"html"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/admin/sessions"
	"chancery/audit"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/expect"
	"chancery/web/console/services"
)

// The search in the ledger finds by each of its fields, and pages reach everything once.
func TestExplorer(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	c := f.CA.Certs[7] // revoked
	for query, want := range map[string]int{
		Form("op", "key-generate"): 8, Form("op", "key-generate", "member", "hsm-a"): 8, Form("certificate", strings.ToUpper(c.Serial)): 2,
		Form("certificate", c.Serial, "outcome", "done"): 1,
		Form("outcome", "orphan"):                        1, Form("op", "crl", "outcome", "done"): 0, Form("key", "root"): 1,
		Form("from", "2030-01-01"): 0,
		Form("to", "2020-01-01"):   0, Form("op", "genesis"): 1, Form("actor", "nobody"): 0,
	} {
		body := v.Get("/console/ledger/find?" + query).Body.String()
		if got := strings.Count(body, `<th scope="row"><a href="/console/ledger/`); got != want {
			t.Errorf("%s: %d entries, want %d", query, got, want)
		}
	}

	for _, query := range []string{Form("op", "luck"), Form("key", "none"), Form("certificate", "x"), Form("from", "today")} {
		if w := v.Get("/console/ledger/find?" + query); w.Code != 200 || !strings.Contains(w.Body.String(), `role="alert"`) {
			t.Errorf("the search %s: status %d, want 200 with an alert", query, w.Code)
		}
	}

	seen := map[string]bool{}
	pages := 0
	for path := "/console/ledger/find?outcome=done"; path != "" && pages < 20; pages++ {
		body := v.Get(path).Body.String()
		for _, part := range strings.Split(body, `<th scope="row"><a href="`)[1:] {
			at, _, _ := strings.Cut(part, `"`)
			if seen[at] {
				t.Errorf("entry %s is listed twice", at)
			}
			seen[at] = true
		}

		path = ""
		if _, next, ok := strings.Cut(body, `rel="next" href="`); ok {
			path, _, _ = strings.Cut(next, `"`)
			path = strings.ReplaceAll(path, "&amp;", "&")
		}
	}

	if len(seen) != len(f.CA.Certs) {
		t.Errorf("%d of %d issuances in %d pages", len(seen), len(f.CA.Certs), pages)
	}
}

// A search that continues on its own asks a few times a second at most: browsers stop a page that changes its address more
// often (100 times in 30 s).
func TestSearchGoesOnCalmly(t *testing.T) {
	f := Filled(t, func(_ *Fixture, c *Backend) { c.AuditLog = findsNothing{c.AuditLog} })

	v := f.As(t, "ada")
	begin := time.Now()
	Has(t, v.Get("/console/ledger/find?before=9000000000000000&actor=nobody"), 200, `hx-trigger="load"`)
	if took := time.Since(begin); took < 30*time.Second/100 {
		t.Errorf("a search that has found nothing asks again after %v", took)
	}

	part := v.Get("/console/ledger/find?before=90&actor=nobody", Header("HX-Request", "true"), Header("HX-Request-Type", "partial"))
	body := part.Body.String()
	expect.Equal(t, "the next part of a search: status", part.Code, 200)
	expect.Lacks(t, "the next part of a search: page", body, "hx-get")
	expect.Contains(t, "the next part of a search: page", body, "Searched 90 entries.")
}

// A search that continues on its own does not keep an absent person signed in.
func TestAttack_SearchKeepsSession(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	for range 3 {
		f.Advance(sessions.IdleTimeout / 2)
		v.Get("/console/ledger/find?before=90&actor=nobody", Header("HX-Request", "true"), Header("HX-Request-Type", "partial"))
	}
	if w := v.Get("/console/keys"); w.Code != 303 {
		t.Errorf("ATTACK WORKED: %d after %v without a person", w.Code, sessions.IdleTimeout*3/2)
	}
}

func TestSearchCountsAllMatches(t *testing.T) {
	v := Filled(t).As(t, "ada")
	Has(t, v.Get("/console/ledger/find?op=key-generate"), 200, ">8 results<")
	page := Has(t, v.Get("/console/ledger/find?outcome=done"), 200, "Searching…")
	next := html.UnescapeString(regexp.MustCompile(`id="count" hx-get="([^"]+)"`).FindStringSubmatch(page)[1])
	part := v.Get(next, Header("HX-Request", "true"), Header("HX-Request-Type", "partial")).Body.String()
	expect.Contains(t, "the count: page", part, ">119 results<")
	expect.Lacks(t, "the count of more than a page", part, "data-all-shown")
	expect.Lacks(t, "a page with matches", page, "Searched ")
}

func TestSearchOffersNoOlderEntriesIfAllMatchesAreShown(t *testing.T) {
	v := Filled(t).As(t, "ada")
	const belowTheOnlyMatch = "/console/ledger/find?op=key-generate&before=1&counted=1&shown=1"
	Has(t, v.Get(belowTheOnlyMatch, Header("HX-Request", "true"), Header("HX-Request-Type", "partial")), 200, "data-all-shown",
		">1 result<")
}

// findsNothing looks at ten entries in each search.
type findsNothing struct{ services.AuditLog }

func (findsNothing) FindQuickly(_ context.Context, below uint64, _ audit.Filter, _ int) (audit.FoundPage, error) {
	return audit.FoundPage{Looked: 10, Next: below - 10}, nil
}
