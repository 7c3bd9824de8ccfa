package console_test

import (
	"context"
	"encoding/csv"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/ca/san"
	. "chancery/test/kit/consoletest"
)

// What a search finds is revoked at once: those that were shown, for a reason, by someone who is allowed to.
func TestBulkRevocation(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	f.Certificate("ldap CA",
		[]san.Name{{Kind: san.DNS, Value: "ldap.corp.example"}}, "ceremony", Start.AddDate(-1, 0, 0), Start.AddDate(4, 0, 0), true)
	const path = "/console/certificates/revoke"
	Has(t, v.Get("/console/certificates?q=ldap"), 200, `href="/console/certificates/revoke?q=ldap"`)

	page := Has(t, v.Get(path+"?q=ldap"), 200, "chancery", " will be revoked")
	h := HiddenFields(page)
	post := func(shown, reason string) *httptest.ResponseRecorder {
		return v.Post(path, "form_token", h["form_token"], "q", "ldap", "shown", shown, "reason", reason)
	}
	Has(t, post(h["shown"], ""), 422, `id="why-error"`)
	Has(t, post("", "superseded"), 409, `id="changed"`)

	// One goes, one comes: as many as were shown, but others.
	gone := slices.IndexFunc(f.CA.Certs, func(c *ca.Certificate) bool {
		return strings.HasPrefix(c.Names[0].Value, "ldap") && c.Revoked == nil && c.NotAfter.After(f.Now)
	})
	f.CA.Certs[gone].Revoked = &ca.Revocation{Reason: ca.Superseded, At: f.Now}
	f.Certificate("ldap.new.example", []san.Name{{Kind: san.DNS, Value: "ldap.new.example"}}, "acme:17", f.Now,
		f.Now.AddDate(0, 1, 0), false)
	h = HiddenFields(Has(t, post(h["shown"], "superseded"), 409, `id="changed"`))
	if len(f.CA.Revocations()) != 0 {
		t.Fatal("ATTACK WORKED: something was revoked that was not shown")
	}

	done := Has(t, post(h["shown"], "keyCompromise"), 200, "This is a CA certificate")
	if got := f.CA.Revocations(); !strings.Contains(done, fmt.Sprintf(`data-revoked="%d"`, len(got))) || len(got) < 10 ||
		got[0].Reason != ca.KeyCompromise || got[0].Requester != "officer:ada" || got[0].Client != "192.0.2.7" {
		t.Errorf("revoked %d, want at least 10 for keyCompromise by ada from 192.0.2.7, and that number on the page: %+v\n%s",
			len(got), got, done)
	}
	Has(t, v.Get(path+"?q=ldap"), 200, "No matching certificates that you can revoke")
	Has(t, v.Get(path+"?q=state:blue"), 200, "not a state")
	Has(t, v.Get(path), 200, "No matching certificates that you can revoke")

	// A role for one issuer reaches no others.
	for _, c := range f.CA.Certs {
		if strings.HasPrefix(c.Names[0].Value, "mail") {
			c.Issuer = "external"
		}
	}
	Has(t, f.As(t, "dan").Get(path+"?q=mail"), 200, "No matching certificates that you can revoke")
}

// A revocation that stops says so, with what it has done and what stays valid with a compromised key.
func TestBulkRevocationThatStops(t *testing.T) {
	f := Filled(t)
	v := f.As(t, "ada")
	const path = "/console/certificates/revoke"
	twin := f.CA.Certs[4]
	f.CA.StopsWith = &revocation.BulkResult{Revoked: 3, SameKey: []*ca.Certificate{twin}, Unpublished: []string{"no CRL can show it"}}
	h := HiddenFields(Has(t, v.Get(path+"?q=ldap"), 200))
	Has(t, v.Post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"], "reason", "keyCompromise"), 503,
		"no CRL can show it",
		`id="stopped"`, "temporarily unavailable", `data-revoked="3"`, "1 valid certificate still uses the compromised key",
		"/console/certificates/"+twin.Serial)
}

// Revoking many certificates needs the officers: the request names exactly those that were shown, and nothing is revoked
// before.
func TestBulkRevocationOfMany(t *testing.T) {
	f := Filled(t, func(_ *Fixture, c *Backend) { c.RevokeAlone = 5 })
	v := f.As(t, "ada")
	const path = "/console/certificates/revoke"
	h := HiddenFields(Has(t, v.Get(path+"?q=ldap"), 200, `id="officers"`, `id="draft"`))
	page := Has(t, v.Post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"], "reason", "keyCompromise", "why",
		"stolen laptop"), 200, `id="ask"`, "revoke-certificates", h["shown"], "keyCompromise", "stolen laptop", "ldap.corp.example")
	if len(f.CA.Revocations()) != 0 || strings.Contains(page, "does not match the request") {
		t.Errorf("revoked %d, want none, and a request that matches:\n%s", len(f.CA.Revocations()), page)
	}

	one := f.CA.Certs[len(f.CA.Certs)-1] // alone
	h = HiddenFields(Has(t, v.Get(path+"?q="+one.Serial), 200, `id="do-bulk"`))
	Has(t, v.Post(path, "form_token", h["form_token"], "q", one.Serial, "shown", h["shown"], "reason", "superseded"), 200,
		`data-revoked="1"`)
}

// What a search finds comes as a table that no spreadsheet takes for formulas.
func TestCertificatesCSV(t *testing.T) {
	f := Filled(t)
	f.CA.Certs[5].Requester = "=HYPERLINK(1)"
	v := f.As(t, "ada")
	Has(t, v.Get("/console/certificates?q=vpn"), 200, `href="/console/certificates/certificates.csv?q=vpn"`)

	w := v.Get("/console/certificates/certificates.csv")
	rows, err := csv.NewReader(w.Body).ReadAll()
	if err != nil || len(rows) != len(f.CA.Certs)+1 || w.Header().Get("Content-Disposition") != `attachment; filename="certificates.csv"` ||
		!strings.HasPrefix(w.Header().Get("Content-Type"), "text/csv") {
		t.Errorf("the export has %d rows, %v, with %v; want a heading and every certificate in certificates.csv",
			len(rows), err, w.Header())
	}
	if !slices.ContainsFunc(rows, func(r []string) bool { return r[4] == "'=HYPERLINK(1)" }) {
		t.Error("ATTACK WORKED: a formula")
	}
	Has(t, v.Get("/console/certificates/certificates.csv?q=state:blue"), 400, "not a state")
}

// A page does not count thousands before someone asks it to.
func TestBulkRevocationCounts(t *testing.T) {
	f := Filled(t, func(_ *Fixture, c *Backend) { c.RevokeAlone = 5 })
	for range 501 {
		f.Certificate("fleet.example", []san.Name{{Kind: san.DNS, Value: "fleet.example"}}, "acme:17", f.Now, f.Now.AddDate(0, 1, 0), false)
	}
	v := f.As(t, "ada")
	const path = "/console/certificates/revoke"
	h := HiddenFields(Has(t, v.Get(path+"?q=fleet"), 200, "More than 500", `id="count"`))
	Has(t, v.Post(path, "form_token", h["form_token"], "q", "fleet"), 200, "501 certificates will be revoked", `id="officers"`)
}

// Someone who may revoke and nothing else asks the officers too, and about nothing else.
func TestRegistrationOfficerAsks(t *testing.T) {
	f := Filled(t, func(_ *Fixture, c *Backend) { c.RevokeAlone = 5 })
	v := f.As(t, "dan")
	const path = "/console/certificates/revoke"
	h := HiddenFields(Has(t, v.Get(path+"?q=ldap"), 200, `id="officers"`))
	page := Has(t, v.Post(path, "form_token", h["form_token"], "q", "ldap", "shown", h["shown"],
		"reason", "keyCompromise", "why", "stolen laptop"), 200, `id="ask"`)
	shown := h["shown"]
	h = HiddenFields(page)
	raw := Must(hex.DecodeString(h["proposal"]))
	sum := quorum.ApprovalDigest(quorum.Request, raw)

	to := regexp.MustCompile(`<form class="ballot" method="post" action="([^"]+)" data-passkey="vote"`).FindStringSubmatch(page)[1]
	ask := func(action string) *httptest.ResponseRecorder {
		return v.Post(to, "form_token", h["form_token"], "action", action, "parameters", h["parameters"], "proposal", h["proposal"],
			"digest", hex.EncodeToString(sum[:]), "fingerprint", h["fingerprint"], "assertion", Passkeys()["dan"].Answer(make([]byte, 32)))
	}
	if w := ask(admin.GenerateKey); w.Code == 200 || len(f.Approvals.Proposals) != 0 {
		t.Errorf("ATTACK WORKED: dan asks for a key: %d", w.Code)
	}

	all := f.As(t, "ada") // whose list has certificates that dan may not revoke
	g := HiddenFields(all.Get(path + "?q=vpn").Body.String())
	Has(t, all.Post(path, "form_token", g["form_token"], "q", "vpn", "shown", g["shown"], "reason", "keyCompromise"), 200, `id="ask"`)
	if w := ask(h["action"]); w.Code != 403 || len(f.Approvals.Proposals) != 0 {
		t.Errorf("ATTACK WORKED: dan asks for the revocation of what he may not revoke: %d", w.Code)
	}
	Has(t, v.Post(path, "form_token", h["form_token"], "q", "ldap", "shown", shown, "reason", "keyCompromise", "why", "stolen laptop"), 200,
		`id="ask"`)
	Has(t, ask(h["action"]), 200, `id="asked"`)
	if len(f.Approvals.Proposals) != 1 {
		t.Errorf("got %d requests, want 1", len(f.Approvals.Proposals))
	}
}

// endless has more certificates to look at than anyone waits for, and none that fits.
type endless struct {
	*FakeCA
	looked int
	onLook func(looked int)
}

var errTired = errors.New("nobody stopped the search")

func (e *endless) Certificates(ctx context.Context, _ ca.Query) (ca.Page, error) {
	if e.looked++; e.looked > 1000 {
		return ca.Page{}, errTired
	}
	e.onLook(e.looked)
	return ca.Page{Next: 1 << 40}, ctx.Err()
}

// An export that nobody waits for any more ends, even if it finds nothing to write.
func TestAttack_ExportWithoutReader(t *testing.T) {
	e := &endless{}
	f := Filled(t, func(f *Fixture, c *Backend) { e.FakeCA, c.Certificates = f.CA, e })
	v := f.As(t, "ada")
	ctx, hangUp := context.WithCancel(t.Context())
	e.onLook = func(n int) {
		if n == 3 {
			hangUp()
		}
	}

	func() {
		defer func() { _ = recover() }() // that is how the connection is cut
		v.Get("/console/certificates/certificates.csv?q=nothing", func(r *http.Request) { *r = *r.WithContext(ctx) })
	}()
	if e.looked > 5 {
		t.Errorf("ATTACK WORKED: %d looks after the browser hung up", e.looked)
	}

	// HEAD asks for no certificate.
	e.looked, e.onLook = 0, func(int) {}
	func() {
		defer func() { _ = recover() }()
		v.Do("HEAD", "/console/certificates/certificates.csv?q=nothing", "")
	}()
	if e.looked > 1 {
		t.Errorf("ATTACK WORKED: HEAD looks %d times", e.looked)
	}
}

// Someone who signed in without a passkey cannot ask officers, and is told so in advance: the same person may be one of them,
// and would approve what they ask for.
func TestRevokerWithoutPasskey(t *testing.T) {
	f := Filled(t, func(f *Fixture, c *Backend) { WithProvider(f, c); c.RevokeAlone = 5 })
	v := f.NewVisitor()
	v.Get("/console/oidc/start")
	v.Get("/console/oidc/callback?state=state&code=good")
	const path = "/console/certificates/revoke"
	page := Has(t, v.Get(path+"?q=ldap"), 200, `id="officers"`, "you need a passkey to request it")
	if strings.Contains(page, `id="draft"`) || strings.Contains(page, `id="do-bulk"`) {
		t.Error("there is a button all the same")
	}

	shown := HiddenFields(f.As(t, "ada").Get(path + "?q=ldap").Body.String())["shown"]
	Has(t, v.Post(path, "form_token", HiddenFields(page)["form_token"], "q", "ldap", "shown", shown, "reason", "superseded"), 403,
		"Single sign-on users cannot", "invite you")
	if len(f.CA.Revocations())+len(f.Approvals.Proposals) != 0 {
		t.Error("ATTACK WORKED: something was revoked, or asked for")
	}
}
