package console_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/hsmstore"
	. "chancery/test/kit/consoletest"
	"chancery/web/console"
)

// Every operation and every field of the ledger's tables has words in both languages.
func TestWholeLedgerTableInWords(t *testing.T) {
	f := NewFixture(t)
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpConfig, ID: audit.NewOpID(), Time: Start, Closes: audit.NoIndex}
	var all audit.Fields
	for tag := range audit.Tag(math.MaxUint16) {
		if !tag.Known() {
			continue
		}
		if !slices.ContainsFunc([]int{1, 8, 32}, func(size int) bool {
			leaf.Fields = audit.Fields{{Tag: tag, Value: bytes.Repeat([]byte("a"), size)}}
			_, err := leaf.Encode()
			return err == nil
		}) {
			t.Fatalf("no value fits field %d", tag)
		}
		all = append(all, leaf.Fields[0])
	}
	v, unworded := f.SignedIn(t), regexp.MustCompile(`(Field|フィールド) \d+|\[[a-z]+\.|%!`)
	for op := range audit.Op(256) {
		if audit.ParseOp(op.String()) == 0 || op == audit.OpGenesis {
			continue
		}
		leaf.Op, leaf.Fields, v.Lang = op, all, []string{"en", "ja"}[op%2]
		page := Has(t, v.Get(fmt.Sprint("/console/ledger/", f.Ledger.Add(leaf))), 200)
		if bad := unworded.FindString(page); bad != "" || strings.Contains(page, `id="said">`+op.String()+"<") {
			t.Errorf("%s in %s: %q", op, v.Lang, bad)
		}
	}
	for _, p := range certprofile.Shipped() {
		wantKey(t, f.Catalogues()["ja"], "profile."+p.Name)
	}
	for _, s := range endpoint.Statuses {
		wantKey(t, f.Catalogues()["ja"], "endpoint."+string(s))
	}
}

func TestDecidedRequestShowsWhatChangedThen(t *testing.T) {
	f := Filled(t)
	f.Policies.Docs = nil
	for i, state := range []policy.State{policy.Replaced, policy.Replaced, policy.Active} {
		f.Policies.Docs = append(f.Policies.Docs, policy.Document{
			Kind: "signing", Name: "k", Version: uint64(i + 1), State: state, JSON: fmt.Appendf(nil, `{"total":%d11}`, i+1),
			Leaf: uint64(10*i + 10),
		})
	}
	for version := 2; version <= 3; version++ {
		a := f.Board.Put("officer:ada", admin.ChangePolicy,
			fmt.Sprintf(`{"changes":[{"document":{"total":%d11},"kind":"signing","name":"k"}]}`, version), "x")
		a.State, a.GrantLeaf, a.Votes = admin.Done, uint64(10*version-1), []admin.VoteRecord{
			{Officer: "bob", Decision: admin.Approve, Leaf: 5},
		}
		page := Has(t, f.As(t, "cyd").Get("/console/approvals/"+a.ID), 200, "<dt>Decided</dt><dd><time", "<dt>Approved by</dt><dd>bob",
			fmt.Sprintf("−   &#34;total&#34;: %d11", version-1), fmt.Sprintf("+   &#34;total&#34;: %d11", version))
		Lacks(t, page, "No changes")
	}
}

func TestDecidedRevocationOffersTheSameKey(t *testing.T) {
	f := Filled(t)
	a := f.Board.Put("officer:ada", admin.RevokeMany, `{"cause":"keyCompromise","search":"www"}`, "x")
	a.State, a.Result = admin.Done, []byte(`{"revoked":7,"still_valid_with_same_key":2,"search":"serial:0x4a,4b"}`)
	const left, offer = "left valid with a compromised key: 2", "/console/certificates/revoke?q=serial%3A0x4a%2C4b"
	Has(t, f.As(t, "ada").Get("/console/approvals/"+a.ID), 200, left, offer)
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/approvals/"+a.ID), 200, left), offer)
}

func TestMemberDown(t *testing.T) {
	f := Filled(t)
	f.Members = []hsmstore.MemberStatus{
		{Name: "hsm-c", State: hsmstore.Down, Err: errors.New("token not present"), Cure: "plug it in"},
		{Name: "blank", State: hsmstore.Up},
	}
	page := Has(t, f.As(t, "bob").Get("/console/hsm"), 200, `data-member="hsm-c" data-state="bad"`, "token not present",
		"plug it in", "no keys")
	Lacks(t, page, "in sync")
	Lacks(t, Has(t, f.As(t, "cyd").Get("/console/hsm"), 200, "token not present", "this role to resolve it: Crypto officer"), "plug it in")
}

// No page leads a user to one that their roles forbid.
func TestLinksLeadWhereTheReaderMayGo(t *testing.T) {
	f := Busy(t)
	mux, routes := http.NewServeMux(), map[string]console.RouteInfo{}
	for _, r := range f.Routes() {
		mux.Handle(r.Path, http.NotFoundHandler())
		routes[r.Path] = r
	}
	link, roster := regexp.MustCompile(`(?:href|action)="(/console/[^"?#]*)`), Must(f.Board.Rosters(t.Context())).Current()
	for _, o := range roster.Officers[1:] {
		v, who, seen := f.As(t, o.Name), roster.Principal(o), map[string]bool{}
		for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
			for _, m := range link.FindAllStringSubmatch(v.Get(queue[0]).Body.String(), -1) {
				_, pattern := mux.Handler(&http.Request{Method: "GET", URL: &url.URL{Path: m[1]}})
				r := routes[pattern]
				switch {
				case seen[pattern] || r.Public:
				case !r.SignedIn && !who.MaySome(r.Permission) || r.Unscoped && !who.May(r.Permission, admin.Resource{}):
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

func TestOwnPage(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "cyd")
	post := func(path string, pairs ...string) *httptest.ResponseRecorder {
		return v.Post("/console/account"+path, append(pairs, "form_token", f.FormTokenOf(v))...)
	}
	for _, name := range []string{"cyd", "ada"} { // the last one, and another's
		Has(t, post("/draft", "change", hex.EncodeToString(Hash(Passkeys()[name].SPKI))), 409)
	}
	now := Must(f.Board.Rosters(t.Context())).Current()
	next := now.Successor()
	next.Officers[2].Roles = []admin.Assignment{{Role: admin.Administrator}}
	Has(t, post("/ask", "action", admin.ChangeRoster, "parameters", hex.EncodeToString(Must(admin.ChangeParameters(now, next)))),
		409, "only your own")

	v.Cookies["__Host-chancery-browser-zone"] = "Asia/Tokyo"
	Has(t, v.Get("/console/account"), 200, `2026-11-25 18:30:00 JST</time> <span class="utc">09:30 UTC`)
	Has(t, post("", "lang", "en", "zone", "Mars/Base"), 422)
	Has(t, post("", "lang", "ja", "zone", "Pacific/Honolulu"), 303)
	Has(t, v.Get("/console/account"), 200, `2026-11-24 23:30:00 HST</time> <span class="utc">2026-11-25 09:30 UTC`, "マイアカウント")
	Has(t, v.Get("/console/policies"), 200, "メールの署名と暗号化")
}

func TestPolicyAsYAML(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	try := func(document string) *httptest.ResponseRecorder {
		return v.Post("/console/policies/profile/web/preview", "form_token", f.FormTokenOf(v),
			"view", "text", "show", "form", "test", "a.example",
			"document", "keys: [P-256]\nvalidity: 12d\nkey_usage: [digitalSignature]\n"+document)
	}
	Has(t, try(""), 200, `id="accepted"`, `name="f.validity" value="12d"`, `value="form" hidden checked`)
	Has(t, try("aproval: true"), 200, "did you mean approval")
	Has(t, try("approval:"), 200, `id="refused"`, `value="text" hidden checked`)
}

func TestExportsAndTargets(t *testing.T) {
	f := Filled(t)
	f.Board.Put("officer:ada", admin.GenerateKey, `{"name":"k","reason":"=1+1"}`, "x")
	v := f.SignedIn(t)
	Has(t, v.Get("/console/approvals/export?format=csv&from=2026-11-01"), 200, ",Generate a key: k,'=1+1,ada,")
	Has(t, v.Get("/console/approvals/export?from=soon"), 400, "Invalid date")
	if rows := strings.Count(Has(t, v.Get("/console/ledger/export?format=csv&op=certificate"), 200), "\r\n"); rows != 1+len(f.CA.Certs) {
		t.Errorf("%d rows for %d certificates", rows, len(f.CA.Certs))
	}
	Has(t, v.Get("/console/settings"), 200, "hooks.corp.example", "certificate.expired", "pay@corp.example", "Send a test email")
}

func TestEndpointsNeedTheLedger(t *testing.T) {
	f := Filled(t)
	v := f.SignedIn(t)
	f.LedgerErr = audit.ErrUnavailable
	Has(t, v.Post("/console/endpoints/edit", "form_token", f.FormTokenOf(v), "list", "a.test:1"), 503)
	if checked := Written[endpoint.Put](f); len(checked) != 0 {
		t.Errorf("checked without an entry: %v", checked)
	}
}

// A button is red if and only if the confirmation that it leads to is.
func TestDangerousActsLookAlike(t *testing.T) {
	f := Busy(t)
	v, button, red := f.SignedIn(t), regexp.MustCompile(`<a class="button( danger)?"[^>]* href="([^"?]+)"[^>]*>[^<]*…`), 0
	for _, page := range []string{
		"hsm/hsm-a", "hsm/hsm-c", "keys/issuing", "cas", "machines", "acme/bindings", "certificates/" + f.CA.Certs[0].Serial,
		"approvals/" + f.Board.Proposals[0].ID,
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
