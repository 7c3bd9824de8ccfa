package console_test

import (
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	. "chancery/test/kit/consoletest"
)

func paletteHits(t *testing.T, v *Visitor, q string, want ...string) string {
	t.Helper()
	return Has(t, v.Get("/console/jump?q="+url.QueryEscape(q), Header("HX-Request-Type", "partial")), 200, want...)
}

// A form that needs no resource can be reached from the palette.
func TestPaletteHasEveryAction(t *testing.T) {
	f := Filled(t)
	all := paletteHits(t, f.SignedIn(t), "")

	for _, r := range f.Routes() {
		needsResource := strings.Contains(r.Path, "{") || r.NoReturn || r.Keeps != ""
		if r.Get && r.Post && !r.Public && !needsResource && !strings.Contains(all, `href="`+r.Path) {
			t.Errorf("the palette has no entry for %s", r.Path)
		}
	}
}

func TestPaletteFinds(t *testing.T) {
	v := Filled(t).SignedIn(t)
	if hits := paletteHits(t, v, "SO PIN", "/docs/"); strings.Contains(hits, "time-stamping") {
		t.Errorf("SO PIN finds a profile: %s", hits)
	}

	for q, want := range map[string]string{
		"disable issuing":         "/console/keys/issuing/disable",
		"how to restore a backup": "/docs/operating/",
		"destroy":                 "/destroy",
		"revoke":                  "Revoke certificates",
		"revoke vpn":              "/revoke",
		"who used":                "/console/ledger/find",
		"help":                    `href="/docs/`,
		"dark":                    `name="theme" value="dark"`,
		"people":                  "/console/officers",
		"bakcups":                 "/console/backups",
		"invte user":              "/console/officers/invite",
		"offline root":            "authorities.html#keep-a-root-offline",
		"single sign-on":          "users.html#single-sign-on-sso",
		"rotaet a root":           "authorities.html#rotate-a-root",
		"<b>zzzzqqqq</b> ":        "data-query=\"&lt;b&gt;",
	} {
		paletteHits(t, v, q, want)
	}
}

func TestStyleSheetNamesServedFiles(t *testing.T) {
	v := NewFixture(t).NewVisitor()
	sheet := Must(assetPath("console.css"))

	named := regexp.MustCompile(`url\(([\w.]+)\)`).FindAllStringSubmatch(Has(t, v.Get(sheet), 200), -1)
	if len(named) == 0 {
		t.Fatal("the style sheet names no file, want its font")
	}
	for _, file := range named {
		Has(t, v.Get(path.Join(path.Dir(sheet), file[1])), 200)
	}
}
