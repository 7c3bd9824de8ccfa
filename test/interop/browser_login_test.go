package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"chancery/internal/certfile"
	"chancery/test/fake/idp"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// People log in at the command line of a production server, with a passkey and with single sign-on.
func TestLoginInProduction(t *testing.T) {
	t.Parallel()
	provider := idp.NewTLS(t)
	provider.Now = time.Time{}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "secret"), []byte(idp.Secret), 0o600); err != nil {
		t.Fatal(err)
	}
	write(t, dir, "provider.pem", certfile.PEM(provider.Certificate().Raw))
	settings := fmt.Sprintf("revoke_alone: 1\noidc:\n  issuer: %s\n  client_id: %s\n  client_secret: file:%s/secret\n"+
		"  allow_networks: [127.0.0.0/8]\n  roles:\n    pki: [registration-officer, signer, crypto-officer]\n",
		provider.URL, idp.ClientID, dir)
	p := newProduction(t, settings, "SSL_CERT_FILE="+filepath.Join(dir, "provider.pem"))
	s := p.Desk.S

	env := []string{"CHANCERY_CONFIG_DIR=" + t.TempDir()}
	run := func(want int, says string, args ...string) string {
		t.Helper()
		out, code := program.Run(t, env, p.Bin, args...)
		if code != want || !strings.Contains(out, says) {
			t.Fatalf("%s: exit code %d, want %d and %q\n%s", args, code, want, says, out)
		}
		return out
	}
	login := func(authenticate ...chromedp.Action[chromedp.Void]) {
		t.Helper()
		l := site.StartLogin(t, env, p.Bin, s.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"))
		p.Do(browse.Open(l.Link))
		p.Do(append(authenticate, browse.Shown("#code"))...)
		p.StayConfirmed()
		p.Do(site.Enter("#code", l.Code), browse.Click("#continue"), browse.Click("#confirm"), browse.Shown("#decided"))
		if err := l.Wait(); err != nil {
			t.Fatal(err)
		}
	}
	signOut := func() { must1(chromedp.Call(p.Ctx, network.ClearBrowserCookies, cdp.Empty{})) }
	age := func() { s.SQLAsNode("UPDATE console_session SET stepped = ?", time.Now().Add(-time.Hour).UnixMicro()) }

	signOut()
	login(browse.Click("#sign-in"))
	age()
	login(browse.Click("#step-up"))
	run(0, "officer:ada", "whoami")
	write(t, dir, "policies/signing/document.json", []byte(`{"approval": true, "checked": false}`))
	guarded := strings.Replace(run(0, "{", "profile", "show", "tls-server"), "{", `{"approval": true,`, 1)
	write(t, dir, "policies/profiles/guarded.json", []byte(guarded))
	id := regexp.MustCompile(`(?m)^[0-9a-f]{16}\b`).FindString(run(5, "waits for", "apply", "-f", filepath.Join(dir, "policies")))
	p.vote(id)
	await.Until(t, "the policies are in force", func() bool { return strings.Contains(run(0, "", "approve", "show", id), ", done") })

	signOut()
	login(browse.Click("#oidc"))
	age()
	asked := len(provider.Asked())
	login()
	if len(provider.Asked()) == asked {
		t.Error("an old session confirmed a login without the provider")
	}
	run(0, "oidc:u-17", "whoami")
	run(0, "", "cert", "issue", "sso.example.lab", "--out", filepath.Join(dir, "sso"))

	// They could be one of the officers, so nothing lets them submit a request.
	const remedy = "log in with a passkey"
	run(4, remedy, "key", "create", "theirs")
	run(4, remedy, "cert", "issue", "sso.example.lab", "--profile", "guarded", "--out", filepath.Join(dir, "guarded"))
	run(4, remedy, "cert", "revoke", "--search", "example.lab", "--cause", "superseded")
	run(4, remedy, "sign", filepath.Join(dir, "secret"))
	for page, says := range map[string]string{
		"certificates/new": "ith single sign-on",
		"approvals":        "Single sign-on users cannot submit",
		"keys/new":         "Single sign-on users cannot submit",
	} {
		p.Contains(p.Fetch(page), says, "ask an administrator to invite you")
	}
	run(0, "Logged out", "logout")
}
