package console_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	. "chancery/test/kit/consoletest"
	"chancery/test/kit/tier"
	"chancery/web/console/kit"
)

// WEB-05, WEB-06: every route of the table, with every kind of person: someone who has the permission gets in, nobody else
// does, and a refusal says which role would do.
func TestAttack_WEB_06_WhoMayOpenWhichPage(t *testing.T) {
	tier.WithoutRace(t)
	tier.Slow(t)

	f := Busy(t)
	h, err := f.Approvals.UserLists(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	userList := h.Current()
	seen := map[rbac.Permission]bool{}
	for _, name := range []string{"ada", "bob", "cyd", "dan", "eve"} {
		o, _ := userList.Officer(name)
		who := admin.PrincipalOf(userList, o)
		for _, r := range f.Routes() {
			if r.Public || strings.HasSuffix(r.Path, "sign-out") {
				continue
			}

			v := f.As(t, name)
			for _, method := range []string{"GET", "POST"} {
				if method == "GET" && !r.Get || method == "POST" && !r.Post {
					continue
				}

				token := f.FormTokenOf(v)
				w := v.Do(method, f.FillPath(r.Path), Form("form_token", token))
				refused := w.Code == 403 && strings.Contains(w.Body.String(), "You don’t have permission to do this")
				if want := !r.SignedIn && !who.MaySome(r.Permission) ||
					r.Unscoped && !who.May(r.Permission, rbac.Resource{}); refused != want {
					t.Errorf("%s %s as %s: %d, may: %v", method, r.Path, name, w.Code, !want)
				}
				if refused && !strings.Contains(w.Body.String(), "Requires one of these roles: ") {
					t.Errorf("%s %s does not say which role would do", method, r.Path)
				}
				seen[r.Permission] = true
			}
		}
	}

	for _, p := range []rbac.Permission{
		rbac.ReadCertificates, rbac.RevokeCertificates, rbac.ReadApprovals, rbac.Propose, rbac.Vote, rbac.CancelApprovals,
		rbac.ReadOfficers, rbac.ManageOfficers, rbac.ReadServiceAccounts, rbac.ManageServiceAccounts, rbac.ReadAuditLog, rbac.ReadHSM,
		rbac.ReadKeys,
	} {
		if !seen[p] {
			t.Errorf("no route needs %s", p)
		}
	}

	// Nobody changed anything: the forms were empty.
	if len(f.CA.Revocations()) != 0 || len(f.ServiceAccounts.Items) != 1 {
		t.Error("an empty form did something")
	}
}

// Someone who has a role for one issuer sees and revokes the certificates of that one alone.
//
// Threat WEB-05 (API and console): Access outside a role's scope. Defence: checked per resource. See also TestAttack_WEB_05*.
func TestAttack_WEB_05_CertificatesOfAnotherIssuer(t *testing.T) {
	f := Busy(t)
	mine, others := f.CA.Certs[1], f.CA.Certs[2]
	others.Issuer = "external"

	v := f.As(t, "dan")
	path := func(serial, rest string) string { return "/console/certificates/" + serial + rest }
	for _, rest := range []string{"", "/certificate.pem", "/chain.pem", "/certificate.cer", "/revoke"} {
		if w := v.Get(path(mine.Serial, rest)); w.Code != 200 {
			t.Errorf("%s of one's own issuer: %d", rest, w.Code)
		}
		if w := v.Get(path(others.Serial, rest)); w.Code != 403 {
			t.Errorf("%s of another issuer: %d", rest, w.Code)
		}
	}

	if w := v.Post(path(others.Serial, "/revoke"), "form_token", f.FormTokenOf(v), "serial", others.Serial, "digest", Digest(others),
		"reason", "superseded"); w.Code != 403 || len(f.CA.Revocations()) != 0 {
		t.Errorf("revoking of another issuer: %d", w.Code)
	}

	// The next certificate for the same names may be of another issuer, too.
	if page := v.Get(path(mine.Serial, "")).Body.String(); !strings.Contains(page, f.CA.Certs[11].Serial) {
		t.Error("the page of a certificate does not show the next one")
	}

	f.CA.Certs[11].Issuer = "external"
	if page := v.Get(path(mine.Serial, "")).Body.String(); strings.Contains(page, f.CA.Certs[11].Serial) {
		t.Error("ATTACK WORKED: the page of a certificate shows one of another issuer")
	}

	list := v.Get("/console/certificates?" + Form("q", others.Serial)).Body.String()
	if strings.Contains(list, path(others.Serial, "")) ||
		!strings.Contains(v.Get("/console/certificates?"+Form("q", mine.Serial)).Body.String(), path(mine.Serial, "")) {
		t.Error("the list shows others, or not one's own")
	}

	// Pages and navigation show what one may do and no more.
	home := v.Get("/console/").Body.String()
	for _, not := range []string{
		`href="/console/hsm"`, `href="/console/keys"`, `href="/console/ledger"`, `href="/console/officers"`, `href="/console/machines"`,
		`href="/console/approvals`,
	} {
		if strings.Contains(home, not) {
			t.Errorf("dan is shown %s", not)
		}
	}

	if !strings.Contains(home, `href="/console/certificates"`) {
		t.Error("dan is not shown the certificates")
	}

	// One's own CA is shown without the root above it, and without HSM members and keys.
	cas := v.Get("/console/cas").Body.String()
	if !strings.Contains(cas, `data-ca="issuing"`) || strings.Contains(cas, `data-ca="root"`) || strings.Contains(cas, "hsm-a") ||
		strings.Contains(cas, `href="/console/keys/`) {
		t.Errorf("the CAs of who has a role for one: %s", cas)
	}

	auditor := f.As(t, "cyd")
	for p, not := range map[string]string{
		"/console/officers": `id="invite"`, "/console/machines": `id="new-machine"`, "/console/keys": `id="new-key"`,
		"/console/certificates/" + mine.Serial: `id="revoke"`, "/console/approvals/" + f.Approvals.Proposals[0].ID: `id="approve"`,
		"/console/ssh": `id="invite-host"`, f.FillPath("/console/ssh/certificates/{serial}"): `id="revoke`,
	} {
		if w := auditor.Get(p); w.Code != 200 || strings.Contains(w.Body.String(), not) {
			t.Errorf("%s shows an auditor %s, or not at all: %d", p, not, w.Code)
		}
	}
}

// Every dangerous act leads through the passkey, and back to its own page, and nothing happens
// on the way.
func TestAttack_WEB_12_StepUp(t *testing.T) {
	f := Busy(t)
	n := 0
	for _, r := range f.Routes() {
		if !r.StepUp {
			continue
		}

		n++
		v := f.As(t, "ada")
		f.Advance(kit.FreshTime)

		for _, method := range []string{"GET", "POST"} {
			body := Form("form_token", f.FormTokenOf(v))
			w := v.Do(method, f.FillPath(r.Path), body)
			to := w.Header().Get("Location")
			if w.Code != 303 || !strings.HasPrefix(to, "/console/step-up?to=") {
				t.Fatalf("%s %s without a fresh passkey: %d %s", method, r.Path, w.Code, to)
			}

			page := HiddenFields(v.Get(to).Body.String())
			v.Post("/console/step-up", "form_token", page["form_token"],
				"assertion", Passkeys()["ada"].Answer(v.Challenge(t, "/console/step-up/options")), "to", to[strings.Index(to, "=")+1:])

			if method == "GET" {
				w = v.Post("/console/step-up", "form_token", f.FormTokenOf(v),
					"assertion", Passkeys()["ada"].Answer(v.Challenge(t, "/console/step-up/options")), "to", unescaped(to))
				if w.Header().Get("Location") != f.FillPath(r.Path) {
					t.Errorf("%s: the step-up leads to %s", r.Path, w.Header().Get("Location"))
				}
				f.Advance(kit.FreshTime)
			}
		}
	}

	if n != 44 {
		t.Errorf("%d routes are dangerous", n)
	}
	if len(f.CA.Revocations())+len(f.Approvals.Cancelled) != 0 || f.Enrolments.Items[0].State != admin.EnrolmentOpen ||
		!f.ServiceAccounts.Items[0].Revoked.IsZero() {
		t.Error("something happened on the way")
	}
}

func unescaped(to string) string {
	r := httptest.NewRequest("GET", to, nil)
	return r.URL.Query().Get("to")
}

// WEB-19: names of people, keys and groups are shown for what they are wherever they appear.
func TestAttack_WEB_19_Users(t *testing.T) {
	tier.WithoutRace(t)

	for _, s := range append([]string{"ada\u202egnp", "x\u2066\u2069", "a\u200b"}, HostileTexts...) {
		f := Busy(t)
		f.Approvals.ChangeUserList(func(r *quorum.UserList) {
			r.Officers[1].Name, r.Officers[1].Passkeys[0].Label, r.Groups[0].Name, r.Groups[0].Members[0] = s, s, s, s
		})

		name, _ := audit.Text(s, 60), 0
		p := f.Approvals.Put("officer:"+name, admin.GenerateKey, fmt.Sprintf(`{"name":%q,"members":[%q]}`, "key", "m"), name)
		p.Reason, p.Result = s, []byte(s)
		p.Votes = []quorum.VoteRecord{{Officer: s, Decision: quorum.Approve, Leaf: 1}}
		f.Enrolments.Items[0].Name, f.Enrolments.Items[0].By = s, s
		f.ServiceAccounts.Items[0].Name, f.ServiceAccounts.Items[0].Owner = s, s

		v := f.As(t, "ada")
		for _, path := range []string{
			"/console/approvals?tab=history", "/console/approvals/" + p.ID, "/console/officers", "/console/machines",
			"/console/officers/enrolments/00112233445566aa/withdraw", "/console/machines/" + f.ServiceAccounts.Items[0].ID + "/revoke",
			"/console/machines/" + f.ServiceAccounts.Items[0].ID + "/rotate",
			"/console/machines/" + f.ServiceAccounts.Items[0].ID + "/adopt",
			"/console/officers/roles?" + Form("name", s),
		} {
			w := v.Get(path)
			body := w.Body.String()
			if w.Code != http.StatusOK {
				t.Errorf("%q on %s: status %d, want 200: %s", s, path, w.Code, body)
			}
			if strings.ContainsAny(HiddenField.ReplaceAllString(body, ""), "\u202e\u2066\u2069\u200b") {
				t.Errorf("%q on %s: bidi controls as they are", s, path)
			}

			for _, tag := range Skeleton(body) {
				if strings.Contains(tag, "onerror") || strings.Contains(tag, "onload") || strings.Contains(tag, "onfocus") ||
					strings.HasPrefix(tag, "img") || strings.Contains(tag, "evil") {
					t.Errorf("%q on %s became the tag %s, want it to stay text", s, path, tag)
				}
			}
		}
	}
}

// WEB-02, WEB-07 on every form of the table: not from another site, not without the token of
// this session, not in another encoding, not with a field more or twice, and not by GET.
func TestAttack_WEB_02_EveryForm(t *testing.T) {
	tier.WithoutRace(t)
	tier.Slow(t)

	f := Busy(t)
	v := f.As(t, "ada")
	token := f.FormTokenOf(v)
	for _, r := range f.Routes() {
		path := f.FillPath(r.Path)
		if !r.Post {
			if w := v.Do("POST", path, Form("form_token", token)); w.Code != http.StatusMethodNotAllowed {
				t.Errorf("POST %s: status %d, want 405", r.Path, w.Code)
			}
			continue
		}
		if w := v.Get(path); !r.Get && w.Code != http.StatusMethodNotAllowed {
			t.Errorf("GET %s: status %d, want 405", r.Path, w.Code)
		}
		if r.Upload { // TestAttack_WEB_02_Upload
			continue
		}

		for name, e := range map[string]Edit{
			"cross-site":  Header("Sec-Fetch-Site", "cross-site"),
			"same-site":   Header("Sec-Fetch-Site", "same-site"),
			"origin null": func(r *http.Request) { r.Header.Del("Sec-Fetch-Site"); r.Header.Set("Origin", "null") },
		} {
			if w := v.Do("POST", path, Form("form_token", token), e); w.Code != http.StatusForbidden {
				t.Errorf("%s, POST %s: status %d, want 403", name, r.Path, w.Code)
			}
		}

		if w := v.Do("POST", path, Form("form_token", token),
			Header("Content-Type", "text/plain")); w.Code != http.StatusUnsupportedMediaType {
			t.Errorf("text/plain to %s: status %d, want 415", r.Path, w.Code)
		}

		for _, more := range []string{"&is_admin=1", "&officer=bob", "&requester=admin-token"} {
			if w := v.Do("POST", path, strings.TrimPrefix(Form()+more, "&")); w.Code != http.StatusBadRequest {
				t.Errorf("%s with %s: status %d, want 400", r.Path, more, w.Code)
			}
		}

		for _, field := range r.Fields {
			if w := v.Do("POST", path, field+"=a&"+field+"=b"); w.Code != http.StatusBadRequest {
				t.Errorf("%s twice in %s: status %d, want 400", field, r.Path, w.Code)
			}
		}

		if r.Public {
			continue
		}

		for _, wrong := range []string{"", token[:63], SecretOf(99)} {
			if w := v.Post(path, "form_token", wrong); w.Code != http.StatusForbidden {
				t.Errorf("form token %q in %s: %d", wrong, r.Path, w.Code)
			}
		}
	}

	if len(f.CA.Revocations())+len(f.Approvals.Cancelled) != 0 || len(f.ServiceAccounts.Items) != 1 || len(f.Enrolments.Items) != 1 {
		t.Error("something happened")
	}
}
