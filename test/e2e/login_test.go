package e2e

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/admin/adminapi"
	"chancery/admin/sessions"
	"chancery/api"
	"chancery/internal/certfile"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
	"chancery/web/console/kit"
)

// A person logs in with a passkey, works without connection flags, asks the officers, and is logged out by their removal.
func TestLoginInTheBrowser(t *testing.T) {
	tier.Real(t)
	t.Parallel()
	s := site.New(t)
	s.Start()
	line := site.CommandLine{T: t, S: s}
	b := site.NewBrowser(t)
	b.Authenticator(webauthn.AuthenticatorTransportInternal)
	b.Admitted(line, site.LinkIn(t, line.Run(0, "people", "invite", "ada", "--role", "administrator", "--role", "registration-officer")))
	b.SignIn(site.ConsoleURL(s))

	env := []string{"CHANCERY_CONFIG_DIR=" + t.TempDir()}
	run := func(want int, says, name string, args ...string) string {
		t.Helper()
		out, code := program.Run(t, env, name, args...)
		if code != want || !strings.Contains(out, says) {
			t.Fatalf("%s: exit code %d, want %d and %q\n%s", args, code, want, says, out)
		}
		return out
	}
	login := func(name, button string, args ...string) error {
		cmd := site.StartLogin(t, env, name, args...)
		s.SQLAsNode("UPDATE console_session SET stepped = ?", time.Now().Add(time.Hour).UnixMicro()) // or a slow run gets a prompt
		task := b.Task("log in at the command line")
		task.Step(browse.Open(cmd.Link), browse.Shown("#code"))
		task.Step(site.Enter("#code", strings.ToLower(cmd.Code)))
		task.Step(browse.Click("#continue"), browse.Shown("#device"))
		task.Step(browse.Click(button), browse.Shown("#decided"))
		task.Done(4)
		return cmd.Wait()
	}
	root := sha256.Sum256(must1(certfile.Certificates([]byte(s.Read("root.pem"))))[0])
	first := []string{s.URL(""), "--fingerprint", hex.EncodeToString(root[:])}
	expect.Error(t, "a denied login", login(program.Chancery, "#deny", first...), "exit status 4")
	if err := login(program.Chancery, "#confirm", first...); err != nil {
		t.Fatal(err)
	}
	run(0, "officer:ada", program.Signer(t), "whoami")
	run(0, "", program.Chancery, "cert", "issue", "www.example.org", "--out", filepath.Join(t.TempDir(), "www"))
	run(4, "lacks the permission", program.Chancery, "key", "disable", "issuing", "--reason", "not her role")

	id := regexp.MustCompile(`[0-9a-f]{16,}`).FindString(run(5, "waits for", program.Chancery, "key", "create", "hers"))
	token := strings.TrimSpace(run(0, "chl_", program.Chancery, "context", "token"))
	run(4, "cannot vote", program.Chancery,
		append([]string{"approve", "sign", id, "--token-file", s.TempFile("token", token)}, line.Officer("officer-1")...)...)
	for _, officer := range []string{"officer-1", "officer-2"} { // their keys authenticate; the context has the server
		run(0, "approvals", program.Chancery, append([]string{"approve", "sign", id, "--wait=" + fmt.Sprint(officer == "officer-2")},
			line.Officer(officer)...)...)
	}
	run(0, "hers", program.Chancery, "key", "list")

	if err := login(program.Signer(t), "#confirm"); err != nil { // it replaces the previous one
		t.Fatalf("the login of chancery-sign: %v", err)
	}
	run(4, "revoked", program.Chancery, "whoami", "--token-file", s.TempFile("token", token))
	run(0, "(this one)", program.Chancery, "logins", "list")
	s.Decided("people", "remove", "ada")
	run(4, "log in again", program.Chancery, "cert", "list")
	run(0, "Logged out", program.Chancery, "logout")

	line.Run(0, "audit", "verify")
	export := filepath.Join(t.TempDir(), "ledger")
	line.Run(0, "audit", "export", "--out", export)
	run(0, "", program.Verifier(t), "--any-ledger", export)
	b.Clean()
}

// loginThing is a person's login at the command line. It is started on one node, and confirmed on the other.
func (p *past) loginThing() thing {
	tokens, ids := map[string]string{}, map[string]string{}
	p.Decided("people", "add", "lee", "--public-key", newOfficer(p.Site, "lee"), "--role", "auditor")
	return thing{
		kind: "command-line login", covers: []string{"command-line logins"}, id: ids,
		create: func(name string) {
			tokens[name] = "chl_" + rand.Text()
			var code api.LoginCode
			must1(p.API(p.Client(), "", "POST", "/api/v1/logins",
				members{"token_sha256": fmt.Sprintf("%x", sha256.Sum256([]byte(tokens[name]))), "device": name}, &code))
			post := p.signedIn(p.nodes[1], "lee")
			shown := post(url.Values{"code": {code.Code}})
			ids[name] = regexp.MustCompile(`name="confirm" value="(\w+)"`).FindStringSubmatch(shown)[1]
			post(url.Values{"code": {code.Code}, "confirm": {ids[name]}})
		},
		works: func(on *site.KMS, name string) error {
			return try(on, "whoami", "--token-file", on.TempFile("token", tokens[name]))
		},
		ends:   byDesign,
		stop:   func() { p.Command(0, "logins", "revoke", ids["gone"]) },
		missed: unmissed, fleeting: true, exported: "logins.jsonl",
	}
}

// signedIn gives an officer a console session without a browser, and returns what posts their forms to the page of codes.
func (p *past) signedIn(on *site.KMS, name string) func(url.Values) string {
	var people adminapi.OfficerList
	must1(p.API(p.Client(), p.Token(), "GET", "/api/v1/officers", nil, &people))
	officer, _ := people.UserList.Officer(name)
	entry := must1(sessions.EntryDigest(people.UserList, officer))
	cookie := fmt.Sprintf("%x", sha256.Sum256([]byte(rand.Text())))
	id := sessions.IDOf(cookie)
	now := time.Now()
	on.SQLAsNode(`INSERT INTO console_session (id, kind, subject, credential, entry, created, seen, stepped, form, roles, op)
		VALUES (?, 'officer', ?, x'', ?, ?, ?, ?, 'form', '', ?)`,
		id[:], name, entry[:], now.UnixMicro(), now.UnixMicro(), now.Add(time.Hour).UnixMicro(), id[:16])

	return func(form url.Values) string {
		form.Set(kit.FormToken, "form")
		r := must1(http.NewRequest("POST", on.URL("/console/cli"), strings.NewReader(form.Encode())))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.AddCookie(&http.Cookie{Name: kit.CookieName, Value: cookie})
		resp := must1(on.Client().Do(r))
		defer resp.Body.Close()

		page := string(must1(io.ReadAll(resp.Body)))
		if resp.StatusCode != http.StatusOK {
			p.T.Fatalf("POST /console/cli = %s, want 200:\n%s", resp.Status, page)
		}

		return page
	}
}
