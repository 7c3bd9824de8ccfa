package web_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cloudflare/cfssl/auth"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/internal/sharedread"
	"chancery/test/kit/expect"
	. "chancery/test/kit/webtest"
)

var fillPath = strings.NewReplacer("/sign/keys/{name}", "/sign/keys/document", "/sign/requests/{id}", "/sign/requests/"+SignatureID,
	"/members/{name}", "/members/alpha", "{serial}", "4f2a", "/tile/{path}", "/tile/0/000", "{index}", "7", "{entry}", "7", "{id}",
	ApprovalID, "{name}", "issuing", "{key}", strings.Repeat("ab", 32), "/tasks/{id}", "/tasks/done")

// WEB-06: who may do what, over every route of the table, is the golden file. With UPDATE_GOLDEN=1 it is rewritten: then read
// the diff.
func TestAttack_WEB_06_WhoMayUseWhichRoute(t *testing.T) {
	f := NewFixture(t)
	who := []struct{ name, token string }{{"anonymous", ""}, {"unknown token", "expired"}, {"admin token", Token}}
	for _, r := range rbac.Roles {
		who = append(who, struct{ name, token string }{string(r), "role:" + string(r)})
	}

	var b strings.Builder
	for _, r := range f.Routes() {
		if r.Permission == "" {
			t.Errorf("%s %s has no permission", r.Method, r.Path)
		}
		if r.Public {
			fmt.Fprintf(&b, "%s %s: everybody\n", r.Method, r.Path)
			continue
		}

		var may []string
		for _, w := range who {
			c := Call{Method: r.Method, Path: fillPath.Replace(r.Path)}
			if r.Method == "POST" {
				c.Body = f.BodyOf(r.Path)
			}

			status, problem := f.As(w.token, c)
			switch {
			case status == 401 && (w.token == "" || w.token == "expired"):
			case status == 403 && problem == "forbidden":
			case status == 401 || status >= 500:
				t.Errorf("%s %s by %s = %d %s, want neither 401 nor a failure of the server",
					r.Method, r.Path, w.name, status, problem)
			default:
				may = append(may, w.name)
			}
		}

		fmt.Fprintf(&b, "%s %s: %s: %s\n", r.Method, r.Path, r.Permission, strings.Join(may, ", "))
	}

	const golden = "testdata/roles.golden"
	if os.Getenv("UPDATE_GOLDEN") != "" {
		if err := os.WriteFile(golden, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}

	want := string(Must(os.ReadFile(golden)))
	for _, line := range difference(want, b.String()) {
		t.Errorf("the role matrix is not the golden one: %s", line)
	}
}

func difference(want, got string) (out []string) {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for _, l := range w {
		if !slices.Contains(g, l) {
			out = append(out, "- "+l)
		}
	}

	for _, l := range g {
		if !slices.Contains(w, l) {
			out = append(out, "+ "+l)
		}
	}

	return out
}

// WEB-05: whatever belongs to others is not found, or refused, over every route that has a name in its path; lists leave it
// out.
func TestAttack_WEB_05_ObjectsOfOthers(t *testing.T) {
	f := NewFixture(t)
	others := []string{
		"role:registration-officer,issuer=other", "role:registration-officer,profile=other",
		"role:registration-officer,issuer=issuing,profile=other",
		"role:signer,key=other", "role:crypto-officer,key=other", "role:administrator,key=other", "role:auditor,issuer=other",
	}

	for _, r := range f.Routes() {
		if r.Public || r.Permission == "somebody" {
			continue
		}

		for _, tok := range others {
			c := Call{Method: r.Method, Path: fillPath.Replace(r.Path)}
			if r.Method == "POST" {
				c.Body = f.BodyOf(r.Path)
			}

			status, problem := f.As(tok, c)
			list := r.Method == "GET" &&
				(!strings.Contains(r.Path, "{") && strings.HasPrefix(r.Path, "/api/v1/certificates") || r.Path == "/api/v1/keys" ||
					r.Path == "/api/v1/sign/keys" || r.Path == "/api/v1/sign/requests" || r.Path == "/api/v1/issuers" ||
					r.Path == "/api/v1/enrol/invitations" || r.Path == "/api/v1/ssh/certificates" ||
					strings.HasPrefix(r.Path, "/api/v1/algorithms"))

			if r.Path == "/api/v1/revocations" && status == 200 { // it says so of each
				c.Header = map[string]string{"Authorization": "Bearer " + tok}
				if body := f.Do(c).Body.String(); strings.Contains(body, `"revoked":0,"already":0`) &&
					strings.Contains(body, "/not-found") {
					continue
				}
			}

			if !(status == 404 || status == 403 && problem == "forbidden") && !(list && status == 200) {
				t.Errorf("ATTACK WORKED: %s %s with %s: %d %s", r.Method, r.Path, tok, status, problem)
			}
		}
	}

	for _, path := range []string{
		"/api/v1/certificates", "/api/v1/certificates?q=serial:4f2a", "/api/v1/certificates.csv", "/api/v1/certificates.jsonl",
		"/api/v1/keys", "/api/v1/issuers", "/api/v1/algorithms", "/api/v1/algorithms/cbom",
	} {
		for _, tok := range []string{"role:registration-officer,issuer=other", "role:crypto-officer,key=other"} {
			w := f.Do(Call{Path: path, Header: map[string]string{"Authorization": "Bearer " + tok}})
			if body := w.Body.String(); w.Code == 200 && (strings.Contains(body, "4f2a") || strings.Contains(body, "issuing")) {
				t.Errorf("ATTACK WORKED: %s with %s lists %s", path, tok, body)
			}
		}
	}

	// What is hidden looks like what does not exist.
	hidden := f.Do(Call{Path: CertsPath + "/4f2a",
		Header: map[string]string{"Authorization": "Bearer role:registration-officer,issuer=other"}})
	missing := f.Do(Call{
		Path: CertsPath + "/4f2c", Header: map[string]string{"Authorization": "Bearer role:registration-officer,issuer=other"},
	})

	strip := func(s string) string {
		var p map[string]any
		_ = json.Unmarshal([]byte(s), &p)
		delete(p, "instance")
		return strings.ReplaceAll(strings.ReplaceAll(fmt.Sprint(p), "4f2a", "X"), "4f2c", "X")
	}
	if hidden.Code != missing.Code || strip(hidden.Body.String()) != strip(missing.Body.String()) {
		t.Errorf("hidden: %s\nmissing: %s", hidden.Body, missing.Body)
	}

	// Nor does a revocation reveal it, whatever is sent with it.
	for _, body := range []string{`{"reason": "superseded"}`, `{"reason": "superseded", "certificate": "x"}`} {
		var answers []string
		for _, serial := range []string{"4f2a", "4f2c"} {
			w := f.Do(Call{
				Method: "POST", Path: CertsPath + "/" + serial + "/revoke", Body: body,
				Header: map[string]string{"Authorization": "Bearer role:registration-officer,issuer=other"},
			})
			answers = append(answers, fmt.Sprint(w.Code, strip(w.Body.String())))
		}

		if answers[0] != answers[1] {
			t.Errorf("ATTACK WORKED: revoking what is hidden: %s; what is missing: %s", answers[0], answers[1])
		}
	}

	// The caller's own are still visible.
	for path, tok := range map[string]string{
		CertsPath + "/4f2a":    "role:registration-officer,issuer=issuing,profile=tls-server",
		"/api/v1/keys/issuing": "role:crypto-officer,key=issuing",
	} {
		if status, problem := f.As(tok, Call{Path: path}); status != 200 {
			t.Errorf("%s with %s = %d %s, want 200", path, tok, status, problem)
		}
	}
}

// WEB-07: nobody gives themselves anything by members that a request does not have.
//
// Threat WEB-07 (API and console): Mass assignment. Defence: unknown fields rejected. See also TestAttack_WEB_07*.
func TestAttack_WEB_07_EveryRoute(t *testing.T) {
	f := NewFixture(t)
	for _, r := range f.Routes() {
		if r.Method != "POST" || r.Public {
			continue
		}
		if slices.Contains([]string{"/api/v1/sign/file", "/api/v1/sign/checks", "/api/v1/verify", "/api/v1/cpix/{name}"}, r.Path) {
			continue // those take a file
		}

		for _, member := range []string{"role", "approved", "is_admin", "owner", "permissions", "state", "requester", "by", "leaf"} {
			w := f.Do(Call{Method: "POST", Path: fillPath.Replace(r.Path), Body: `{"` + member + `": true}`})
			if p := Decode(t, w); w.Code != 400 || p["field"] != "/"+member {
				t.Errorf("ATTACK WORKED: %s with %s: %d %v", r.Path, member, w.Code, p)
			}
		}
	}

	// A machine asks as a machine, whatever it says.
	f.Do(Call{
		Method: "POST", Path: "/api/v1/approvals", Body: `{"action": "generate-key", "parameters": {"name": "k1"}}`,
		Header: map[string]string{"Authorization": "Bearer role:crypto-officer"},
	})
	if asked := f.Parts.Approvals.(*FakeApprovals).Asked; asked.Requester != "machine:robot/officer:ada" || asked.Officer != "" {
		t.Errorf("it asked as %q", asked.Requester)
	}
}

// An admin token that has stopped is refused; what it made is not tested here.
func TestAdminTokenOver(t *testing.T) {
	f := NewFixture(t, func(c *Parts) { c.TokenOver = func(context.Context) (bool, error) { return true, nil } })
	p := WantProblem(t, f.Do(Call{Path: CertsPath}), 401, "unauthorized")
	expect.Contains(t, "the refusal of the admin token: Detail", p.Detail, "replaced by an administrator")
	expect.Contains(t, "the refusal of the admin token: Detail", p.Detail, "/console/")
	if status, _ := f.As("role:auditor", Call{Path: CertsPath}); status != 200 {
		t.Errorf("a service account: status %d, want 200", status)
	}
}

func TestWhoami(t *testing.T) {
	f := NewFixture(t)
	m := Decode(t, f.Do(Call{Path: "/api/v1/whoami", Header: map[string]string{"Authorization": "Bearer role:signer,key=release+auditor"}}))
	expect.Equal(t, "whoami: requester", m["requester"], "machine:robot/officer:ada")
	expect.Equal(t, "whoami: roles", fmt.Sprint(m["roles"]), "[signer,key=release auditor]")
	expect.Contains(t, "whoami: permissions", fmt.Sprint(m["permissions"]), "documents.sign")
}

// On the admin listener only a verified client certificate identifies the caller.
//
// Threat WEB-10 (API and console): Bad client certificate, forged headers. Defence: chain, EKU, key and revocation checked. See also
// TestAttack_WEB_10*.
func TestAttack_WEB_10_AdminListener(t *testing.T) {
	f := NewFixture(t)
	for name, h := range map[string]map[string]string{
		"nothing": {"Authorization": ""}, "the admin token": {"Authorization": "Bearer " + Token},
		"a machine's token": {"Authorization": "Bearer role:administrator"},
		"a header": {
			"Authorization": "", "X-SSL-Client-Cert": "x", "X-SSL-Client-Verify": "SUCCESS", "X-Forwarded-Client-Cert": "Hash=00",
			"X-Forwarded-For": "127.0.0.1",
		},
	} {
		for _, r := range f.Routes() {
			if r.Public || !r.Admin {
				continue
			}
			w := f.AtAdmin(Call{Method: r.Method, Path: fillPath.Replace(r.Path), Body: "{}", Header: h})
			if w.Code != 401 {
				t.Errorf("ATTACK WORKED: %s %s with %s: %d %s", r.Method, r.Path, name, w.Code, w.Body)
			}
		}
	}

	for _, path := range []string{"/console/", "/acme/directory", "/", "/roots.pem"} {
		if w := f.AtAdmin(Call{Path: path}); w.Code != 404 {
			t.Errorf("%s at the admin door: %d", path, w.Code)
		}
	}
}

// clients is a CA that has issued one client certificate, and a machine that it lets in.
type clients struct {
	*FakeCA
	stored map[string]*ca.Certificate // by DER
}

func (c clients) CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error) {
	if found, ok := c.stored[string(der)]; ok {
		return found, nil
	}
	return c.FakeCA.CertificateByDER(ctx, der)
}

type oneCertificate struct {
	FakeServiceAccounts
	issuer, spki [32]byte
}

func (m oneCertificate) ByCertificate(_ context.Context, issuer, spki [32]byte) (admin.Principal, error) {
	if issuer != m.issuer || spki != m.spki {
		return admin.Principal{}, admin.ErrUnknownServiceAccount
	}
	return admin.Principal{
		Kind: admin.ByServiceAccount, Name: "robot", Owner: "officer:ada", Assignments: []rbac.Assignment{{Role: rbac.Auditor}},
	}, nil
}

// WEB-10: each request on the admin listener rechecks whether the certificate is good, however the handshake ended: it may be
// long ago.
func TestAttack_WEB_10_EachRequest(t *testing.T) {
	issuer := Must(x509.ParseCertificate(PKI().Issuing))
	root := Must(x509.ParseCertificate(PKI().Root))
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	parentKey := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	parent := &x509.Certificate{Subject: issuer.Subject, RawSubject: issuer.RawSubject}
	client := func(key *ecdsa.PrivateKey, edit func(*x509.Certificate)) *x509.Certificate {
		c := &x509.Certificate{
			SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: "robot"}, NotBefore: time.Now().Add(-time.Hour),
			NotAfter: time.Now().Add(time.Hour),
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if edit != nil {
			edit(c)
		}
		return Must(x509.ParseCertificate(Must(x509.CreateCertificate(rand.Reader, c, parent, key.Public(), parentKey))))
	}

	other := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	good := client(key, nil)
	stored := func(c *x509.Certificate) *ca.Certificate { return &ca.Certificate{DER: c.Raw, Issuer: "issuing"} }
	revoked := &ca.Revocation{At: time.Now()}
	for name, c := range map[string]struct {
		leaf   *x509.Certificate
		issuer *x509.Certificate
		edit   func(leaf, issuer *ca.Certificate)
		absent bool // from the CA's storage
		chain  bool // none was verified
		status int
	}{
		"good":                   {leaf: good, status: 200},
		"revoked":                {leaf: good, edit: func(l, _ *ca.Certificate) { l.Revoked = revoked }, status: 401},
		"its issuer revoked":     {leaf: good, edit: func(_, i *ca.Certificate) { i.Revoked = revoked }, status: 401},
		"of a ledger before":     {leaf: good, edit: func(l, _ *ca.Certificate) { l.Predecessor = true }, status: 401},
		"never issued":           {leaf: good, absent: true, status: 401},
		"not verified":           {leaf: good, chain: true, status: 401},
		"of another issuer":      {leaf: good, issuer: root, status: 401},
		"same name, another key": {leaf: client(other, nil), status: 401},
		"expired": {
			leaf: client(key, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(-time.Minute) }), status: 401,
		},
		"not yet valid": {
			leaf: client(key, func(c *x509.Certificate) { c.NotBefore = time.Now().Add(time.Minute) }), status: 401,
		},
		"for servers": {
			leaf: client(key, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth} }), status: 401,
		},
		"for nothing in particular": {leaf: client(key, func(c *x509.Certificate) { c.ExtKeyUsage = nil }), status: 401},
		"for anything": {
			leaf: client(key, func(c *x509.Certificate) { c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageAny} }), status: 401,
		},
		"of a CA": {
			leaf: client(key, func(c *x509.Certificate) { c.IsCA, c.BasicConstraintsValid = true, true }), status: 401,
		},
	} {
		if c.issuer == nil {
			c.issuer = issuer
		}

		have := clients{stored: map[string]*ca.Certificate{string(issuer.Raw): stored(issuer)}}
		leaf := stored(c.leaf)
		if c.edit != nil {
			c.edit(leaf, have.stored[string(issuer.Raw)])
		}
		if !c.absent {
			have.stored[string(c.leaf.Raw)] = leaf
		}

		f := NewFixture(t, func(cfg *Parts) {
			have.FakeCA = cfg.CA.(*FakeCA)
			cfg.CA = have
			cfg.ServiceAccounts = oneCertificate{cfg.ServiceAccounts.(FakeServiceAccounts), sha256.Sum256(issuer.RawSubjectPublicKeyInfo),
				sha256.Sum256(good.RawSubjectPublicKeyInfo)}
		})

		r := httptest.NewRequest("GET", PublicURL+"/api/v1/keys", nil)
		r.TLS = &tls.ConnectionState{PeerCertificates: []*x509.Certificate{c.leaf}, DidResume: true}
		if !c.chain {
			r.TLS.VerifiedChains = [][]*x509.Certificate{{c.leaf, c.issuer, root}}
		}

		w := httptest.NewRecorder()
		f.Admin().ServeHTTP(w, r)
		if w.Code != c.status {
			t.Errorf("ATTACK WORKED: %s: %d, want %d: %s", name, w.Code, c.status, w.Body)
		}

		// On the other listener a client certificate identifies nobody.
		if w := httptest.NewRecorder(); true {
			if f.HTTPS().ServeHTTP(w, r); w.Code != 401 {
				t.Errorf("ATTACK WORKED: %s, at the HTTPS door: %d", name, w.Code)
			}
		}
	}
}

// signedRequest is the header of a request that an officer's CLI key signed; edit may change
// what is said.
func signedRequest(c Call, edit func(said map[string]any, host, method, path *string, at *time.Time, body *[]byte)) string {
	host, method, path, at, body := strings.TrimPrefix(PublicURL, "https://"), c.Method, c.Path, time.Now(), []byte(c.Body)
	if method == "" {
		method = "GET"
	}

	var nonce [16]byte
	rand.Read(nonce[:])

	said := map[string]any{"officer": "cyd", "nonce": nonce[:]}
	if edit != nil {
		edit(said, &host, &method, &path, &at, &body)
	}
	if _, ok := said["time"]; !ok {
		said["time"] = at.Unix()
	}
	if n, ok := said["nonce"].([]byte); ok && len(n) == 16 {
		nonce = [16]byte(n)
	}
	if _, ok := said["signature"]; !ok {
		said["signature"] = Must(CLIKey().SignRequest(admin.RequestText(host, method, path, at, nonce, sha256.Sum256(body))))
	}

	return "Officer " + base64.RawURLEncoding.EncodeToString(Must(json.Marshal(said)))
}

// WEB-09: an officer authenticates with a CLI key alone, by requests that are signed in full, for this host, now, and once.
func TestAttack_WEB_09_SignedRequests(t *testing.T) {
	f := NewFixture(t)
	ask := func(c Call, header string) (int, string) {
		c.Header = map[string]string{"Authorization": header}
		w := f.Do(c)
		return w.Code, w.Body.String()
	}

	drain := Call{Method: "POST", Path: "/api/v1/hsm/members/alpha/drain", Body: `{"reason": "maintenance", "force": true}`}
	for _, c := range []Call{{Path: "/api/v1/whoami"}, {Path: "/api/v1/approvals?state=pending"}, drain} {
		if code, body := ask(c, signedRequest(c, nil)); code != 200 ||
			c.Path == "/api/v1/whoami" && !strings.Contains(body, `"officer:cyd"`) {
			t.Errorf("%s = %d %s; want 200, and officer:cyd from whoami", c.Path, code, body)
		}
	}

	// The ledger has no other place for who did it; what someone writes into the reason is not a name.
	forged := Call{Method: "POST", Path: "/api/v1/hsm/members/alpha/fence", Body: `{"reason": "officer:ada: odd"}`}
	ask(forged, signedRequest(forged, nil))
	if want := []string{"officer:cyd: maintenance", "officer:cyd: officer:ada: odd"}; !slices.Equal(f.CA.Reasons, want) {
		t.Errorf("ATTACK WORKED: reasons on the ledger are %q, want %q", f.CA.Reasons, want)
	}
	if code, _ := ask(Call{Path: "/api/v1/machines"}, signedRequest(Call{Path: "/api/v1/machines"}, nil)); code != 200 {
		t.Errorf("a crypto officer reads machines: %d", code)
	}
	if code, _ := ask(Call{Method: "POST", Path: "/api/v1/ledger/erase", Body: "{}"},
		signedRequest(Call{Method: "POST", Path: "/api/v1/ledger/erase", Body: "{}"}, nil)); code != 403 {
		t.Errorf("ATTACK WORKED: a crypto officer erases: %d", code)
	}

	type edit = func(said map[string]any, host, method, path *string, at *time.Time, body *[]byte)
	for name, e := range map[string]edit{
		"another body": func(_ map[string]any, _, _, _ *string, _ *time.Time, body *[]byte) {
			*body = []byte(`{"reason": "x", "force": true}`)
		},
		"no body": func(_ map[string]any, _, _, _ *string, _ *time.Time, body *[]byte) { *body = nil },
		"another path": func(_ map[string]any, _, _, path *string, _ *time.Time, _ *[]byte) {
			*path = "/api/v1/hsm/members/beta/drain"
		},
		"another method":    func(_ map[string]any, _, method, _ *string, _ *time.Time, _ *[]byte) { *method = "GET" },
		"another host":      func(_ map[string]any, host, _, _ *string, _ *time.Time, _ *[]byte) { *host = "evil.example" },
		"old":               func(_ map[string]any, _, _, _ *string, at *time.Time, _ *[]byte) { *at = at.Add(-6 * time.Minute) },
		"from the future":   func(_ map[string]any, _, _, _ *string, at *time.Time, _ *[]byte) { *at = at.Add(6 * time.Minute) },
		"another time said": func(said map[string]any, _, _, _ *string, at *time.Time, _ *[]byte) { said["time"] = at.Unix() + 1 },
		"another officer":   func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) { said["officer"] = "ada" },
		"one without key":   func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) { said["officer"] = "bob" },
		"nobody":            func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) { said["officer"] = "eve" },
		"a short nonce":     func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) { said["nonce"] = []byte{1} },
		"no signature":      func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) { said["signature"] = []byte{} },
		"more said": func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) {
			said["roles"] = []string{"administrator"}
		},
		"a vote": func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) {
			said["signature"] = Must(CLIKey().SignVote(quorum.Approve, []byte("x")))
		},
	} {
		if code, body := ask(drain, signedRequest(drain, e)); code != 401 {
			t.Errorf("ATTACK WORKED: %s: %d %s", name, code, body)
		}
	}

	once := signedRequest(drain, nil)
	ask(drain, once)
	if code, _ := ask(drain, once); code != 401 {
		t.Errorf("ATTACK WORKED: sent twice: %d", code)
	}

	for _, h := range []string{"Officer", "Officer ", "Officer !", "Officer e30", "Officer " + strings.Repeat("A", 8192)} {
		if code, _ := ask(drain, h); code != 401 {
			t.Errorf("ATTACK WORKED: %.20q: %d", h, code)
		}
	}

	w := f.AtAdmin(Call{
		Path: "/api/v1/whoami", Header: map[string]string{"Authorization": signedRequest(Call{Path: "/api/v1/whoami"}, nil)},
	})
	if w.Code != 401 {
		t.Errorf("ATTACK WORKED: at the admin door: %d", w.Code)
	}

	long := Call{Method: "POST", Path: drain.Path, Body: `{"reason": "` + strings.Repeat("x", 70<<10) + `"}`}
	if code, _ := ask(long, signedRequest(long, nil)); code != 413 {
		t.Errorf("a long body: status %d, want 413", code)
	}
}

// A template is a program: someone who can only read policies cannot run one.
func TestPreviewOfOwnDocumentNeedsRole(t *testing.T) {
	f := NewFixture(t)
	c := Call{
		Method: "POST", Path: "/api/v1/profiles/web/preview",
		Body: `{"document":{"template":"{{ repeat 9 \"x\" }}"},"csr":` + string(Must(json.Marshal(f.CSR))) + `}`,
	}
	if status, problem := f.As("role:auditor", c); status != 403 || problem != "forbidden" {
		t.Errorf("an auditor's preview = %d %s, want 403 forbidden", status, problem)
	}
	if status, problem := f.As("role:administrator", c); status != 200 {
		t.Errorf("an administrator's preview = %d %s, want 200", status, problem)
	}
}

// A credential for one interface works for no other: tokens, cfssl's auth keys, and what ACME clients have.
func TestAttack_ACME_27_API(t *testing.T) {
	f := NewFixture(t, func(c *Parts) { c.CfsslAuth = true })
	sign := func(key string) (int, string) {
		r := auth.AuthenticatedRequest{Request: Must(json.Marshal(map[string]string{"certificate_request": f.CSR}))}
		r.Token = Must(Must(auth.New(hex.EncodeToString([]byte(key)), nil)).Token(r.Request))
		return f.As("", Call{Method: "POST", Path: "/api/v1/cfssl/authsign", Body: string(Must(json.Marshal(r)))})
	}
	if code, p := sign("good"); code != 200 {
		t.Fatalf("cfssl's way in is closed: %d %s", code, p)
	}

	ofACME := []string{PublicURL + "/acme/account/AAAAAAAAAAAAAAAAAAAAAA", "AAAAAAAAAAAAAAAAAAAAAA", "default"}
	for _, secret := range append(ofACME, Token, "role:registration-officer") {
		if code, p := sign(secret); code != 401 {
			t.Errorf("ATTACK WORKED: %s as auth key of cfssl: %d %s", secret, code, p)
		}
	}

	for _, secret := range append(ofACME, "good") {
		if code, p := f.As(secret, Call{Method: "POST", Path: "/api/v1/certificates", Body: f.IssueBody()}); code != 401 {
			t.Errorf("ATTACK WORKED: %s as token: %d %s", secret, code, p)
		}
	}
}

// Once a request says what it is about, a caller without the permission on that is refused, whatever else is wrong with it.
func TestPermissionBeforeValidation(t *testing.T) {
	const (
		registrar = "role:registration-officer,issuer=other"
		reader    = registrar + "+administrator" // sees every certificate
		signer    = "role:signer,key=other"
		sealer    = "role:sealer,key=other+opener,key=other"
	)

	f := NewFixture(t)
	for _, c := range []struct{ who, path, body string }{
		{registrar, "/certificates", `{"profile": "tls-server", "csr": "x"}`},
		{registrar, "/cfssl/sign", `{"crl_override": "x"}`},
		{registrar, "/issuers/issuing/reports", `{`},
		{registrar, "/revocations", `{"key": "` + strings.Repeat("ab", 32) + `", "reason": "fun"}`},
		{reader, "/certificates/4f2a/revoke", `{`},
		{reader, "/certificates/4f2a/revoke", `{"reason": "fun"}`},
		{reader, "/certificates/4f2a/release", `{`},
		{reader, "/renewals", `{"serials": ["4f2a"], "waves": 2}`},
		{"role:auditor", "/profiles/web/preview", `{"document": {}, "csr": "x"}`},
		{"role:auditor", "/profiles/web/shadow", `{"document": {}}`},
		{signer, "/sign/cms", `{"sha256": "x"}`},
		{signer, "/sign/batched", `{}`},
		{signer, "/sign/file?timestamp=perhaps", `x`},
		{signer, "/sign/file?key=document&level=x", `x`},
		{sealer, "/sealing/seal", `{"key": "orders"}`},
		{sealer, "/sealing/open", `{"key": "orders"}`},
		{sealer, "/sealing/decrypt", `{"key": "inbox", "padding": "x"}`},
	} {
		for who, want := range map[string]int{c.who: 403, Token: 400} {
			if status, problem := f.As(who, Call{Method: "POST", Path: "/api/v1" + c.path, Body: c.body}); status != want {
				t.Errorf("%s with %s by %s: %d %s, want %d", c.path, c.body, who, status, problem, want)
			}
		}
	}
}

func TestLongSignedBodyMustMatchItsAnnouncedDigest(t *testing.T) {
	f := NewFixture(t)
	signed := Call{Method: "POST", Path: "/api/v1/policies/plan", Body: `{"changes": []}` + strings.Repeat(" ", 100<<10)}
	status := func(sent, announced string) int {
		call := signed
		call.Body = sent
		call.Header = map[string]string{
			"Authorization": signedRequest(signed, func(said map[string]any, _, _, _ *string, _ *time.Time, _ *[]byte) {
				if sum := sha256.Sum256([]byte(announced)); announced != "" {
					said["body_sha256"] = sum[:]
				}
			}),
		}
		return f.Do(call).Code
	}

	other := signed.Body + " "
	expect.Equal(t, "the signed body", status(signed.Body, signed.Body), 200)
	expect.Equal(t, "without a digest", status(signed.Body, ""), 413)
	expect.Equal(t, "another body", status(other, signed.Body), 401)
	expect.Equal(t, "another body with its digest", status(other, other), 401)
}

// Any other operation may wait for another node, and must then see what that node has written.
func TestOnlyFrequentOperationsReadAsOfTheirArrival(t *testing.T) {
	var reads int
	readTwice := func(ctx context.Context) (bool, error) {
		group := sharedread.New()
		read := func() error {
			reads++
			return nil
		}
		return true, errors.Join(group.Do(ctx, read), group.Do(ctx, read))
	}
	f := NewFixture(t, func(p *Parts) { p.TokenOver = readTwice })

	for method, want := range map[string]int{"POST": 1, "GET": 2} {
		reads = 0
		f.As(Token, Call{Method: method, Path: "/api/v1/certificates"})
		expect.Equal(t, "the reads of "+method+" /api/v1/certificates", reads, want)
	}
}
