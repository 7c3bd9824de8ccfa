package console_test

import (
	"bytes"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/internal/certfile"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/tier"
	"chancery/web/console"
	"chancery/web/console/kit"
)

func TestJumpContinuesASearchThatStopsEarly(t *testing.T) {
	f := Busy(t)
	f.CA.StopsEarly = true
	v := f.As(t, "ada")

	for q, want := range map[string]string{
		"tea.corp": "/console/certificates/" + f.CA.Certs[len(f.CA.Certs)-1].Serial,
		"builder":  "/console/machines",
	} {
		if got := v.Get("/console/jump?q=" + q).Header().Get("Location"); got != want {
			t.Errorf("%s leads to %q, want %s", q, got, want)
		}
	}
}

// Ctrl-K finds anything by its name, serial or ID; a single match is opened.
func TestJump(t *testing.T) {
	f := Busy(t)
	v := f.As(t, "ada")
	to := func(q string) string { return v.Get("/console/jump?" + Form("q", q)).Header().Get("Location") }
	c := f.CA.Certs[5]
	for q, want := range map[string]string{
		c.Serial: "/console/certificates/" + c.Serial,
		strings.ToUpper(f.Approvals.Proposals[0].ID): "/console/approvals/" + f.Approvals.Proposals[0].ID, "#11": "/console/ledger/11",
		"tea.corp": "/console/certificates/" + f.CA.Certs[len(f.CA.Certs)-1].Serial, ACMEID: "/console/acme/orders/" + ACMEID,
		"quorum and": "/console/officers/quorum", "builder": "/console/machines", "mtls": "/console/policies/profile/mtls",
		string(pemOf(c)): "/console/certificates/" + c.Serial,
	} {
		if got := to(q); got != want {
			t.Errorf("%.40q leads to %q, want %s", q, got, want)
		}
	}

	Has(t, v.Get("/console/jump?q=hsm"), 200, "hsm-a", "probe-hsm-b", `href="/console/hsm"`)
	if part := v.Get("/console/jump?q=vpn", Header("HX-Request", "true"),
		Header("HX-Request-Type", "partial")).Body.String(); strings.Contains(part, "<html") || !strings.Contains(part, `class="hits"`) ||
		!strings.Contains(part, "All matches") {
		t.Errorf("the list below the field: %s", part)
	}
	if dan := f.As(t, "dan").Get("/console/jump?q=a").Body.String(); strings.Contains(dan, "hsm-a") || strings.Contains(dan, "builder") ||
		strings.Contains(dan, "/console/officers") {
		t.Error("dan finds what he may not see")
	}
}

func TestJumpFindsActions(t *testing.T) {
	v := Busy(t).As(t, "ada")
	for q, want := range map[string]string{
		"github": "/console/connect?use=github", "connect k8s": "/console/connect?use=kubernetes", "add switch": "/console/devices/invite",
		"rotate": "/rotate", "add a colleague": "/console/officers/invite",
		"ｇｉｔｈｕｂ": "use=github", "remove bob": "/console/officers", "new profile": "/console/profiles",
	} {
		Has(t, v.Get("/console/jump?"+Form("q", q), Header("HX-Request", "true"), Header("HX-Request-Type", "partial")), 200, want)
	}
}

// A page whose address has no name or ID in it is found by following links from the overview.
func TestTheMenuLeadsToEveryPage(t *testing.T) {
	tier.WithoutRace(t)

	f := Busy(t)
	mux := http.NewServeMux()
	unreached := map[string]bool{}
	for _, r := range f.Routes() {
		mux.Handle(r.Path, http.NotFoundHandler())
		unreached[r.Path] = r.Get && !r.Public && !strings.Contains(r.Path, "{")
	}

	// One page of each route is opened, and for a route without a name or ID each of its tabs.
	link := regexp.MustCompile(`(?:href|action|hx-get)="(/console/[^"#]*)`)
	v := f.As(t, "ada")
	opened := map[string]int{}
	for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
		for _, m := range link.FindAllStringSubmatch(v.Get(queue[0]).Body.String(), -1) {
			to := html.UnescapeString(m[1])
			_, pattern := mux.Handler(&http.Request{Method: http.MethodGet, URL: Must(url.Parse(to))})
			unreached[pattern] = false

			const perRoute = 6
			if opened[to] == 0 && opened["route "+pattern] < perRoute {
				opened[to]++
				opened["route "+pattern]++
				queue = append(queue, to)
			}
		}
	}

	for path, lost := range unreached {
		if lost && whyNoLink[path] == "" {
			t.Errorf("no link leads to %s", path)
		}
	}
}

var whyNoLink = map[string]string{
	"/console/events":          "a script opens it",
	"/console/step-up":         "a dangerous act redirects to it",
	"/console/step-up/options": "a script opens it",
	"/console/policies":        "it is an earlier address of the profiles",
}

// pemOf returns a certificate as a browser's field takes it: without line breaks.
func pemOf(c *ca.Certificate) []byte {
	return bytes.ReplaceAll([]byte(string(certfile.PEM(c.DER))), []byte("\n"), nil)
}

// Each page has a shortcut letter after g.
func TestMenuKeys(t *testing.T) {
	f := Filled(t)
	page := f.As(t, "ada").Get("/console/").Body.String()
	keys := regexp.MustCompile(`data-go="([^"]*)"`).FindAllStringSubmatch(page, -1)
	seen := map[string]bool{}
	for _, k := range keys {
		if seen[k[1]] || len(k[1]) != 1 {
			t.Errorf("the key %q is listed twice, or is invalid", k[1])
		}
		seen[k[1]] = true
	}

	if len(keys) < 12 || strings.Count(page, "<kbd>g</kbd>") != len(keys) {
		t.Errorf("%d keys, %d of them in the help", len(keys), strings.Count(page, "<kbd>g</kbd>"))
	}
}

// No page leads a user to one that their roles forbid.
func TestLinksLeadWhereTheReaderMayGo(t *testing.T) {
	tier.WithoutRace(t)

	f := Busy(t)
	mux, routes := http.NewServeMux(), map[string]console.RouteInfo{}
	for _, r := range f.Routes() {
		mux.Handle(r.Path, http.NotFoundHandler())
		routes[r.Path] = r
	}

	link, userList := regexp.MustCompile(`(?:href|action)="(/console/[^"?#]*)`), Must(f.Approvals.UserLists(t.Context())).Current()
	for _, o := range userList.Officers[1:] {
		v, who, seen := f.As(t, o.Name), admin.PrincipalOf(userList, o), map[string]bool{}
		for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
			for _, m := range link.FindAllStringSubmatch(v.Get(queue[0]).Body.String(), -1) {
				_, pattern := mux.Handler(&http.Request{Method: "GET", URL: &url.URL{Path: m[1]}})
				r := routes[pattern]
				switch {
				case seen[pattern] || r.Public:
				case !r.SignedIn && !who.MaySome(r.Permission) || r.Unscoped && !who.May(r.Permission, rbac.Resource{}):
					t.Errorf("%s leads %s to %s", queue[0], o.Name, m[1])
				case r.Get:
					queue = append(queue, m[1])
				}

				seen[pattern] = true
			}
		}
	}

	Has(t, f.As(t, "cyd").Get("/console/officers"), 200,
		"Approve or reject requests</th><td>–</td><td>Yes</td><td>–</td>")
}

// A button is red if and only if the confirmation that it leads to is.
func TestDangerousActsLookAlike(t *testing.T) {
	f := Busy(t)
	v, button, red := f.SignedIn(t), regexp.MustCompile(`<a class="button( danger)?"[^>]* href="([^"?]+)"[^>]*>[^<]*…`), 0
	for _, page := range []string{
		"hsm/hsm-a", "hsm/hsm-c", "keys/issuing", "cas", "machines", "acme/bindings", "certificates/" + f.CA.Certs[0].Serial,
		"approvals/" + f.Approvals.Proposals[0].ID,
	} {
		for _, m := range button.FindAllStringSubmatch(Has(t, v.Get("/console/"+page), 200), -1) {
			dangerous := regexp.MustCompile(`<section class="[^"]*danger`).MatchString(Has(t, v.Get(m[2]), 200))
			if dangerous != (m[1] != "") {
				t.Errorf("%s does not look like its button on %s", m[2], page)
			} else if dangerous {
				red++
			}
		}
	}

	if red < 10 {
		t.Errorf("%d dangerous acts were found", red)
	}
	Lacks(t, v.Get("/console/cas").Body.String(), "/root/revoke")
}

func TestAPageWithoutAPlaceInTheMenuIsRefused(t *testing.T) {
	err := new(kit.Site).Add(kit.Table{Menu: []kit.MenuItem{{Page: "lost"}}})
	if err == nil || !strings.Contains(err.Error(), `no place for the page "lost"`) {
		t.Errorf("Add = %v, want an error that names the page", err)
	}
}

// The menu is grouped, counts what awaits the user's vote, and keeps the chosen colours.
func TestMenu(t *testing.T) {
	f := Filled(t)
	f.Approvals.Put("officer:bob", admin.GenerateKey, `{"name":"k"}`, "x")
	v := f.As(t, "ada")
	page := Has(t, v.Get("/console/settings"), 200, `Approvals <span class="count">`, `data-theme="system"`)
	if !regexp.MustCompile(`(?s)Overview.*Approvals.*Connect.*Keys.*"group">Certificates.*Authorities.*"group">Infrastructure.*HSMs.*` +
		`"group">Organisation.*Access.*Audit log`).MatchString(page) {
		t.Error("the menu is out of order")
	}
	Has(t, v.Post("/console/theme", "theme", "pink", "to", ""), 400)
	Has(t, v.Post("/console/theme", "theme", "dark", "to", "settings"), 303)
	Has(t, v.Get("/console/settings"), 200, `data-theme="dark"`)
}
