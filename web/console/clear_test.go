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
	"chancery/ca/catalog"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/hsmstore"
	"chancery/web/console"
)

func lacks(t *testing.T, page string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page, text) {
			t.Errorf("the page has %s", text)
		}
	}
}

// Every operation and every field of the ledger's tables has words in both languages.
func TestWholeLedgerTableInWords(t *testing.T) {
	f := newFixture(t)
	leaf := audit.Leaf{Kind: audit.KindEvent, Op: audit.OpConfig, ID: audit.NewOpID(), Time: start, Closes: audit.NoIndex}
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
	v, unworded := f.signedIn(t), regexp.MustCompile(`(Field|フィールド) \d+|\[[a-z]+\.|%!`)
	for op := range audit.Op(256) {
		if audit.ParseOp(op.String()) == 0 || op == audit.OpGenesis {
			continue
		}
		leaf.Op, leaf.Fields, v.lang = op, all, []string{"en", "ja"}[op%2]
		page := has(t, v.get(fmt.Sprint("/console/ledger/", f.led.add(leaf))), 200)
		if bad := unworded.FindString(page); bad != "" || strings.Contains(page, `id="said">`+op.String()+"<") {
			t.Errorf("%s in %s: %q", op, v.lang, bad)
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
	f := filled(t)
	f.policies.docs = nil
	for i, state := range []policy.State{policy.Replaced, policy.Replaced, policy.Active} {
		f.policies.docs = append(f.policies.docs, policy.Document{
			Kind: "signing", Name: "k", Version: uint64(i + 1), State: state, JSON: fmt.Appendf(nil, `{"total":%d11}`, i+1),
			Leaf: uint64(10*i + 10),
		})
	}
	for version := 2; version <= 3; version++ {
		a := f.board.put("officer:ada", admin.ChangePolicy,
			fmt.Sprintf(`{"changes":[{"document":{"total":%d11},"kind":"signing","name":"k"}]}`, version), "x")
		a.State, a.GrantLeaf, a.Votes = admin.Done, uint64(10*version-1), []admin.VoteRecord{
			{Officer: "bob", Decision: admin.Approve, Leaf: 5},
		}
		page := has(t, f.as(t, "cyd").get("/console/approvals/"+a.ID), 200, "<dt>Decided</dt><dd><time", "<dt>Approved by</dt><dd>bob",
			fmt.Sprintf("−   &#34;total&#34;: %d11", version-1), fmt.Sprintf("+   &#34;total&#34;: %d11", version))
		lacks(t, page, "No changes")
	}
}

func TestDecidedRevocationOffersTheSameKey(t *testing.T) {
	f := filled(t)
	a := f.board.put("officer:ada", admin.RevokeMany, `{"cause":"keyCompromise","search":"www"}`, "x")
	a.State, a.Result = admin.Done, []byte(`{"revoked":7,"still_valid_with_same_key":2,"search":"serial:0x4a,4b"}`)
	const left, offer = "left valid with a compromised key: 2", "/console/certificates/revoke?q=serial%3A0x4a%2C4b"
	has(t, f.as(t, "ada").get("/console/approvals/"+a.ID), 200, left, offer)
	lacks(t, has(t, f.as(t, "cyd").get("/console/approvals/"+a.ID), 200, left), offer)
}

func TestMemberDown(t *testing.T) {
	f := filled(t)
	f.members = []hsmstore.MemberStatus{
		{Name: "hsm-c", State: hsmstore.Down, Err: errors.New("token not present"), Cure: "plug it in"},
		{Name: "blank", State: hsmstore.Up},
	}
	page := has(t, f.as(t, "bob").get("/console/hsm"), 200, `data-member="hsm-c" data-state="bad"`, "token not present",
		"plug it in", "no keys")
	lacks(t, page, "in sync")
	lacks(t, has(t, f.as(t, "cyd").get("/console/hsm"), 200, "token not present", "this role to resolve it: Crypto officer"), "plug it in")
}

// No page leads a user to one that their roles forbid.
func TestLinksLeadWhereTheReaderMayGo(t *testing.T) {
	f := busy(t)
	mux, routes := http.NewServeMux(), map[string]console.RouteInfo{}
	for _, r := range f.Routes() {
		mux.Handle(r.Path, http.NotFoundHandler())
		routes[r.Path] = r
	}
	link, roster := regexp.MustCompile(`(?:href|action)="(/console/[^"?#]*)`), must(f.board.Rosters(t.Context())).Current()
	for _, o := range roster.Officers[1:] {
		v, who, seen := f.as(t, o.Name), roster.Principal(o), map[string]bool{}
		for queue := []string{"/console/"}; len(queue) > 0; queue = queue[1:] {
			for _, m := range link.FindAllStringSubmatch(v.get(queue[0]).Body.String(), -1) {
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
	has(t, f.as(t, "cyd").get("/console/officers"), 200,
		"Approve or reject requests</th><td>–</td><td>Yes</td><td>–</td>")
}

func TestListsSortAndCount(t *testing.T) {
	f := filled(t)
	v := f.signedIn(t)
	page := has(t, v.get("/console/certificates?q=expires:<80d"), 200, ">Renewed</th>", "/certificates/count?q=", "sort=expires\">Next")
	if ends := regexp.MustCompile(`datetime="[^"]*`).FindAllString(page, -1); len(ends) < 50 || !slices.IsSorted(ends) {
		t.Errorf("what ends first is not first: %v", ends)
	}
	has(t, v.get("/console/certificates/count"), 200, "Results: 119")
	has(t, v.get("/console/certificates?q=state:revoked&sort=name"), 200, "Results: 9<", ">Revoked at</th>",
		"Superseded", "narrow the search")
	has(t, v.get("/console/certificates/selected?act=revoke&serial=zz"), 400)

	// A limited role marks only its own certificates.
	own, other := f.ca.certs[0], f.ca.certs[1]
	other.Issuer = "root"
	dan := f.as(t, "dan")
	form := fields(has(t, dan.get(dan.get("/console/certificates/selected?act=owner&serial="+own.Serial+"&serial="+other.Serial).Header().
		Get("Location")), 200))
	for owner, status := range map[string]int{`a"b`: 422, "Pay": 303} {
		has(t, dan.post("/console/certificates/owner", "form_token", form["form_token"], "q", form["q"], "at", form["at"], "owner", owner),
			status)
	}
	has(t, dan.post("/console/certificates/"+other.Serial+"/note", "form_token", form["form_token"]), 403)
	if notes := written[catalog.PutNote](f); len(notes) != 1 || notes[0].Lineage != catalog.Lineage(own) ||
		notes[0].By != "officer:dan" {
		t.Errorf("%+v", notes)
	}
	has(t, v.get("/console/certificates?q=api"), 200, ">Owner</th>", "<td>Pay</td>")
}

func TestOwnPage(t *testing.T) {
	f := filled(t)
	v := f.as(t, "cyd")
	post := func(path string, pairs ...string) *httptest.ResponseRecorder {
		return v.post("/console/account"+path, append(pairs, "form_token", f.formTokenOf(v))...)
	}
	for _, name := range []string{"cyd", "ada"} { // the last one, and another's
		has(t, post("/draft", "change", hex.EncodeToString(hash(keyOf()[name].SPKI))), 409)
	}
	now := must(f.board.Rosters(t.Context())).Current()
	next := now.Successor()
	next.Officers[2].Roles = []admin.Assignment{{Role: admin.Administrator}}
	has(t, post("/ask", "action", admin.ChangeRoster, "parameters", hex.EncodeToString(must(admin.ChangeParameters(now, next)))),
		409, "only your own")

	v.cookies["__Host-chancery-browser-zone"] = "Asia/Tokyo"
	has(t, v.get("/console/account"), 200, `2026-11-25 18:30:00 JST</time> <span class="utc">09:30 UTC`)
	has(t, post("", "lang", "en", "zone", "Mars/Base"), 422)
	has(t, post("", "lang", "ja", "zone", "Pacific/Honolulu"), 303)
	has(t, v.get("/console/account"), 200, `2026-11-24 23:30:00 HST</time> <span class="utc">2026-11-25 09:30 UTC`, "マイアカウント")
	has(t, v.get("/console/policies"), 200, "メールの署名と暗号化")
}

func TestPolicyAsYAML(t *testing.T) {
	f := filled(t)
	v := f.signedIn(t)
	try := func(document string) *httptest.ResponseRecorder {
		return v.post("/console/policies/profile/web/preview", "form_token", f.formTokenOf(v),
			"view", "text", "show", "form", "test", "a.example",
			"document", "keys: [P-256]\nvalidity: 12d\nkey_usage: [digitalSignature]\n"+document)
	}
	has(t, try(""), 200, `id="accepted"`, `name="f.validity" value="12d"`, `value="form" hidden checked`)
	has(t, try("aproval: true"), 200, "did you mean approval")
	has(t, try("approval:"), 200, `id="refused"`, `value="text" hidden checked`)
}

func TestExportsAndTargets(t *testing.T) {
	f := filled(t)
	f.board.put("officer:ada", admin.GenerateKey, `{"name":"k","reason":"=1+1"}`, "x")
	v := f.signedIn(t)
	has(t, v.get("/console/approvals/export?format=csv&from=2026-11-01"), 200, ",Generate a key: k,'=1+1,ada,")
	has(t, v.get("/console/approvals/export?from=soon"), 400, "Invalid date")
	if rows := strings.Count(has(t, v.get("/console/ledger/export?format=csv&op=certificate"), 200), "\r\n"); rows != 1+len(f.ca.certs) {
		t.Errorf("%d rows for %d certificates", rows, len(f.ca.certs))
	}
	has(t, v.get("/console/settings"), 200, "hooks.corp.example", "certificate.expired", "pay@corp.example", "Send a test email")
}

// A role for one issuer neither reads nor changes the notes on another issuer's certificates for the same names.
func TestNotesKeepToTheIssuer(t *testing.T) {
	f := filled(t)
	f.ca.certs[11].Issuer, f.ca.certs[21].Issuer = "root", "next"
	page := func(n int) string { return "/console/certificates/" + f.ca.certs[n].Serial }
	ada, dan := f.as(t, "ada"), f.as(t, "dan")
	has(t, ada.post(page(11)+"/note", "form_token", f.formTokenOf(ada), "notes", "in the vault"), 303)
	lacks(t, has(t, dan.get(page(1)), 200), "in the vault")
	has(t, dan.post(page(1)+"/note", "form_token", f.formTokenOf(dan), "notes", "in the lab"), 303)
	for n, note := range map[int]string{1: "in the lab", 11: "in the vault", 21: "in the vault"} {
		has(t, ada.get(page(n)), 200, note)
	}
}

func TestEndpointsNeedTheLedger(t *testing.T) {
	f := filled(t)
	v := f.signedIn(t)
	f.away = audit.ErrUnavailable
	has(t, v.post("/console/endpoints/edit", "form_token", f.formTokenOf(v), "list", "a.test:1"), 503)
	if checked := written[endpoint.Put](f); len(checked) != 0 {
		t.Errorf("checked without an entry: %v", checked)
	}
}

// A button is red if and only if the confirmation that it leads to is.
func TestDangerousActsLookAlike(t *testing.T) {
	f := busy(t)
	v, button, red := f.signedIn(t), regexp.MustCompile(`<a class="button( danger)?"[^>]* href="([^"?]+)"[^>]*>[^<]*…`), 0
	for _, page := range []string{
		"hsm/hsm-a", "hsm/hsm-c", "keys/issuing", "cas", "machines", "acme/bindings", "certificates/" + f.ca.certs[0].Serial,
		"approvals/" + f.board.proposals[0].ID,
	} {
		for _, m := range button.FindAllStringSubmatch(has(t, v.get("/console/"+page), 200), -1) {
			dangerous := regexp.MustCompile(`<section class="[^"]*danger`).MatchString(has(t, v.get(m[2]), 200))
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
	lacks(t, v.get("/console/cas").Body.String(), "/root/revoke")
}
