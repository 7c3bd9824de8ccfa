package console_test

import (
	"encoding/csv"
	"encoding/hex"
	"fmt"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/san"
)

// What a search finds is revoked at once: those that were shown, for a reason, by someone who is allowed to.
func TestBulkRevocation(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	f.certificate("ldap CA",
		[]san.Name{{Kind: san.DNS, Value: "ldap.corp.example"}}, "ceremony", start.AddDate(-1, 0, 0), start.AddDate(4, 0, 0), true)
	const path = "/console/certificates/revoke"
	has(t, v.get("/console/certificates?q=ldap"), 200, `href="/console/certificates/revoke?q=ldap"`)
	page := has(t, v.get(path+"?q=ldap"), 200, "chancery", "These ")
	h := fields(page)
	post := func(shown, reason string) *httptest.ResponseRecorder {
		return v.post(path, "form_token", h["form_token"], "q", "ldap", "shown", shown, "reason", reason)
	}
	has(t, post(h["shown"], ""), 422, `id="why-error"`)
	has(t, post("", "superseded"), 409, `id="changed"`)
	// One goes, one comes: as many as were shown, but others.
	gone := slices.IndexFunc(f.ca.certs, func(c *ca.Certificate) bool {
		return strings.HasPrefix(c.Names[0].Value, "ldap") && c.Revoked == nil && c.NotAfter.After(f.now)
	})
	f.ca.certs[gone].Revoked = &ca.Revocation{Reason: ca.Superseded, At: f.now}
	f.certificate("ldap.new.example", []san.Name{{Kind: san.DNS, Value: "ldap.new.example"}}, "acme:17", f.now,
		f.now.AddDate(0, 1, 0), false)
	h = fields(has(t, post(h["shown"], "superseded"), 409, `id="changed"`))
	if len(f.ca.revocations()) != 0 {
		t.Fatal("ATTACK WORKED: something was revoked that was not shown")
	}
	done := has(t, post(h["shown"], "keyCompromise"), 200, "This is a CA certificate")
	if got := f.ca.revocations(); !strings.Contains(done, fmt.Sprintf(`data-revoked="%d"`, len(got))) || len(got) < 10 ||
		got[0].Reason != ca.KeyCompromise || got[0].Requester != "officer:ada" || got[0].Client != "192.0.2.7" {
		t.Errorf("revoked %d: %+v\n%s", len(got), got, done)
	}
	has(t, v.get(path+"?q=ldap"), 200, "no certificates that you can revoke")
	has(t, v.get(path+"?q=state:blue"), 200, "not a state")
	has(t, v.get(path), 200, "no certificates that you can revoke")
	// A role for one issuer reaches no others.
	for _, c := range f.ca.certs {
		if strings.HasPrefix(c.Names[0].Value, "mail") {
			c.Issuer = "external"
		}
	}
	has(t, f.as(t, "dan").get(path+"?q=mail"), 200, "no certificates that you can revoke")
}

// A revocation that stops says so, with what it has done and what stays valid with a compromised key.
func TestBulkRevocationThatStops(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	const path = "/console/certificates/revoke"
	twin := f.ca.certs[4]
	f.ca.stopsWith = &ca.BulkResult{Revoked: 3, SameKey: []*ca.Certificate{twin}}
	h := fields(has(t, v.get(path+"?q=ldap"), 200))
	has(t, v.post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"], "reason", "keyCompromise"), 503,
		`id="stopped"`, "temporarily unavailable", `data-revoked="3"`, "compromised key: 1", "/console/certificates/"+twin.Serial)
}

// Revoking many certificates needs the officers: the request names exactly those that were shown, and nothing is revoked
// before.
func TestBulkRevocationOfMany(t *testing.T) {
	f := filled(t, func(_ *fixture, c *backend) { c.RevokeAlone = 5 })
	v := f.as(t, "ada")
	const path = "/console/certificates/revoke"
	h := fields(has(t, v.get(path+"?q=ldap"), 200, `id="officers"`, `id="draft"`))
	page := has(t, v.post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"], "reason", "keyCompromise", "why",
		"stolen laptop"), 200, `id="ask"`, "revoke-certificates", h["shown"], "keyCompromise", "stolen laptop", "ldap.corp.example")
	if len(f.ca.revocations()) != 0 || strings.Contains(page, "does not match the request") {
		t.Errorf("revoked %d\n%s", len(f.ca.revocations()), page)
	}
	one := f.ca.certs[len(f.ca.certs)-1] // alone
	h = fields(has(t, v.get(path+"?q="+one.Serial), 200, `id="do-bulk"`))
	has(t, v.post(path, "form_token", h["form_token"], "q", one.Serial, "shown", h["shown"], "reason", "superseded"), 200,
		`data-revoked="1"`)
}

// What a search finds comes as a table that no spreadsheet takes for formulas.
func TestCertificatesCSV(t *testing.T) {
	f := filled(t)
	f.ca.certs[5].Requester = "=HYPERLINK(1)"
	v := f.as(t, "ada")
	has(t, v.get("/console/certificates?q=vpn"), 200, `href="/console/certificates/certificates.csv?q=vpn"`)
	w := v.get("/console/certificates/certificates.csv")
	rows, err := csv.NewReader(w.Body).ReadAll()
	if err != nil || len(rows) != len(f.ca.certs)+1 || w.Header().Get("Content-Disposition") != `attachment; filename="certificates.csv"` ||
		!strings.HasPrefix(w.Header().Get("Content-Type"), "text/csv") {
		t.Errorf("%d rows, %v, %v", len(rows), err, w.Header())
	}
	if !slices.ContainsFunc(rows, func(r []string) bool { return r[4] == "'=HYPERLINK(1)" }) {
		t.Error("ATTACK WORKED: a formula")
	}
	has(t, v.get("/console/certificates/certificates.csv?q=state:blue"), 400, "not a state")
}

// A page does not count thousands before someone asks it to.
func TestBulkRevocationCounts(t *testing.T) {
	f := filled(t, func(_ *fixture, c *backend) { c.RevokeAlone = 5 })
	for range 501 {
		f.certificate("fleet.example", []san.Name{{Kind: san.DNS, Value: "fleet.example"}}, "acme:17", f.now, f.now.AddDate(0, 1, 0), false)
	}
	v := f.as(t, "ada")
	const path = "/console/certificates/revoke"
	h := fields(has(t, v.get(path+"?q=fleet"), 200, "More than 500", `id="count"`))
	has(t, v.post(path, "form_token", h["form_token"], "q", "fleet"), 200, "These 501", `id="officers"`)
}

// Someone who may revoke and nothing else asks the officers too, and about nothing else.
func TestRegistrationOfficerAsks(t *testing.T) {
	f := filled(t, func(_ *fixture, c *backend) { c.RevokeAlone = 5 })
	v := f.as(t, "dan")
	const path = "/console/certificates/revoke"
	h := fields(has(t, v.get(path+"?q=ldap"), 200, `id="officers"`))
	page := has(t, v.post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"],
		"reason", "keyCompromise", "why", "stolen laptop"), 200, `id="ask"`)
	shown := h["shown"]
	h = fields(page)
	raw := must(hex.DecodeString(h["proposal"]))
	sum := admin.ApprovalDigest(admin.Request, raw)
	to := regexp.MustCompile(`<form method="post" action="([^"]+)" data-passkey="vote"`).FindStringSubmatch(page)[1]
	ask := func(action string) *httptest.ResponseRecorder {
		return v.post(to, "form_token", h["form_token"], "action", action, "parameters", h["parameters"], "proposal", h["proposal"],
			"digest", hex.EncodeToString(sum[:]), "fingerprint", h["fingerprint"], "assertion", keyOf()["dan"].answer(make([]byte, 32)))
	}
	if w := ask(admin.GenerateKey); w.Code == 200 || len(f.board.proposals) != 0 {
		t.Errorf("ATTACK WORKED: dan asks for a key: %d", w.Code)
	}
	all := f.as(t, "ada") // whose list has certificates that dan may not revoke
	g := fields(all.get(path + "?q=vpn").Body.String())
	has(t, all.post(path, "form_token", g["form_token"], "q", "vpn", "shown", g["shown"], "reason", "keyCompromise"), 200, `id="ask"`)
	if w := ask(h["action"]); w.Code != 403 || len(f.board.proposals) != 0 {
		t.Errorf("ATTACK WORKED: dan asks for the revocation of what he may not revoke: %d", w.Code)
	}
	has(t, v.post(path, "form_token", h["form_token"], "q", "ldap", "shown", shown, "reason", "keyCompromise", "why", "stolen laptop"), 200,
		`id="ask"`)
	has(t, ask(h["action"]), 200, `id="asked"`)
	if len(f.board.proposals) != 1 {
		t.Errorf("%d proposals", len(f.board.proposals))
	}
}
