package interop

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/security"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/test/fake/nameserver"
	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// production is a production CA with a configured backup token, and its administrator at the console.
type production struct {
	*site.OnDevices
	*site.Desk
	dns *nameserver.Server
	t   *testing.T
}

// newProduction starts one; settings are further sections of its configuration.
func newProduction(t *testing.T, settings string, env ...string) production {
	ca := site.NewOnDevices(t)
	dns := nameserver.New(t)
	ca.Resolver = dns.Addr
	ca.Env = env
	ca.Hsm = site.PlainHSM(t, t.TempDir())
	ca.ConfigureHSMs(ca.Hsm.HSM("one") + ca.Hsm.Ceremony)
	ca.Init()
	ca.Others = settings
	ca.Start()

	// A server that could read SO PINs does not start.
	ca.Others = ca.Hsm.Ceremony + "  backups:\n" + site.NewBackupToken(t, "far") + settings
	ca.Reconfigure()
	d := &site.Desk{Browser: site.NewBrowser(t), S: ca.S, Base: ca.S.URL("/console/"), Downloads: t.TempDir()}
	must1(chromedp.Call(d.Ctx, security.SetIgnoreCertificateErrors, security.SetIgnoreCertificateErrorsParams{Ignore: true}))
	d.DownloadTo(d.Downloads)
	d.Authenticator(webauthn.AuthenticatorTransportInternal)

	p := production{ca, d, dns, t}
	link := site.LinkIn(t, ca.Run(0, "people", "invite", "ada", "--role", "administrator", "--role", "crypto-officer"))
	d.Do(browse.Open(link), browse.Click("#make"), browse.Click("#alone"), browse.Click("#finish"), browse.Shown("#waiting"))
	p.vote(d.Text("#proposal-id"))
	d.Do(browse.Click("#sign-in"), browse.Shown("#who"))
	return p
}

// vote has the two officers approve, each with the CLI key alone.
func (p production) vote(id string) {
	p.voteAs("alice", id)
	p.voteAs("bob", id)
}

func (p production) voteAs(name, id string) {
	program.Must(p.t, nil, p.Bin, "approve", "sign", id, "--officer", name, "--officer-key", filepath.Join(p.Dir, name+".pem"),
		"--server", p.Desk.S.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"))
}

// voteOnPage approves the request whose ID ends the address of the page.
func (p production) voteOnPage() {
	p.Do(browse.Until(`/\/[0-9a-f]{16}$/.test(location.pathname)`))
	p.vote(p.Script(`location.pathname.split('/').pop()`))
}

// verifyWithoutTheToken takes the backup token away for one verification.
func (p production) verifyWithoutTheToken() {
	tokens := regexp.MustCompile(`(?s)backups:.*SOFTHSM2_CONF: (\S+)/softhsm2.conf`).FindStringSubmatch(p.Others)[1] + "/tokens"
	if err := errors.Join(os.Rename(tokens, tokens+".away"), os.Mkdir(tokens, 0o700)); err != nil {
		p.t.Fatal(err)
	}

	p.Open("backups")
	p.Do(browse.Click("[data-verify=far]"), browse.Shown("#today"), browse.Shown("#refused"))
	p.Contains(p.Text("#refused"), "backup HSM far", "no token with label", "Connect the correct backup HSM")
	if err := errors.Join(os.Remove(tokens), os.Rename(tokens+".away", tokens)); err != nil {
		p.t.Fatal(err)
	}
	p.Do(browse.Click("[data-verify=far]"), browse.Shown("#checks"))
}

// paste runs lines on a machine that has only the programs and a way to the server.
func paste(t *testing.T, s *site.Site, dir, lines string) string {
	t.Helper()
	path := filepath.Dir(program.Signer(t)) + ":" + filepath.Dir(program.Lego(t)) + ":" + os.Getenv("PATH")
	return loopback.Run(t, loopback.Script{Text: lines, Dir: dir, Env: []string{"PATH=" + path}, Reach: []string{s.HTTPS, s.HTTP}})
}

func (p production) pane(client string) string {
	return p.Script(fmt.Sprintf(`document.querySelector('[data-client=%s] code').textContent`, client))
}

func TestOneWishOneVote(t *testing.T) {
	t.Parallel()
	p := newProduction(t, "")

	p.Open("connect?use=encryption")
	p.Do(site.Enter("#name", "shop"), browse.Click("#review"), browse.Shown("#vendor_backup-error"))
	if page := p.Fetch("approvals/0000000000000000/approve-in-development"); !strings.Contains(page, "404") {
		t.Errorf("a production server knows the shortcut of development:\n%.800s", page)
	}

	p.Open("backups") // no shell
	p.Do(browse.Click("[data-designate=far]"), browse.Click("#ask"))
	p.voteOnPage()
	p.Do(browse.Shown("#outcome"))
	p.Open("backups")
	p.Do(browse.Click(`form[action$="/far/ask"] button`), browse.Click("#ask"))
	p.voteOnPage()
	p.Do(browse.Shown("#outcome"))
	p.Open("backups")
	p.JS(`document.querySelector('[data-manifest=far]').click()`)
	await.Until(t, "the manifest is downloaded", func() bool { return len(must1(filepath.Glob(p.Downloads+"/*.zip"))) == 1 })

	p.verifyWithoutTheToken()

	p.Open("")
	task := p.Task("from a backup token to a program's first decryption")
	task.Step(browse.Click("#first-encryption a"), browse.Shown("#review"))
	task.Step(site.Enter("#name", "Shop "))
	task.Step(browse.Click("#review"))
	task.Step(browse.Click("#ask"), browse.Shown("#token"))
	token := p.Text("#token")
	if strings.Contains(p.Text("main"), "development") {
		t.Error("a production server offers the shortcut of development")
	}
	p.voteOnPage()
	task.Step(browse.Shown("#connected"), browse.Shown("[data-client=chancery] .copy")) // copy
	task.Step()                                                                         // paste
	if out := paste(t, p.Desk.S, t.TempDir(), p.pane("chancery")); !strings.HasSuffix(out, "hello\n") {
		t.Errorf("the pasted lines did not decrypt:\n%s", out)
	}
	task.Done(6)
	p.Do(browse.Shown("#arrival[data-progress=arrived]"))
	paste(t, p.Desk.S, t.TempDir(), p.pane("kubernetes"))
	if manifests := must1(filepath.Glob(filepath.Join(p.Dir, "journal", "manifests", "*.manifest.json"))); len(manifests) != 1 {
		t.Errorf("manifests beside the journal: %v", manifests)
	}
	p.Do(browse.Click("#saved"), browse.Shown("#token-gone"))

	// A second program on the same key, by the AWS API, takes nothing from the first.
	p.Open("connect?key=shop")
	p.Do(site.Enter("#name", "billing"), browse.Click("#aws"), browse.Click("#review"), browse.Click("#ask"))
	p.voteOnPage()
	p.Do(browse.Shown("#connected"))
	for _, client := range []string{"aws", "vault"} {
		if _, err := exec.LookPath(client); err != nil {
			t.Logf("%s is left to make test-all", client)
		} else if out := paste(t, p.Desk.S, t.TempDir(), p.pane(client)); !strings.HasSuffix(out, "hello\n") {
			t.Errorf("%s did not decrypt:\n%s", client, out)
		}
	}
	first := fmt.Sprintf("export CHANCERY_URL=%s CHANCERY_ROOT=%s/root.pem CHANCERY_TOKEN=%s\n", p.Desk.S.URL(""), p.Dir, token)
	paste(t, p.Desk.S, t.TempDir(), first+"echo x | chancery encrypt - --key shop | chancery decrypt - --out -")

	// The result of a rotation does not claim that a version without a backup is in use.
	p.Open("keys/shop/rotate")
	p.Do(browse.Click("#draft"), browse.Click("#ask"))
	p.voteOnPage()
	p.Contains(p.Text("#outcome"), "version 2. Back it up before it can encrypt data")
	rotation := program.Must(t, nil, p.Bin, "approve", "show", p.Script(`location.pathname.split('/').pop()`), "--json", "--officer", "bob",
		"--officer-key", filepath.Join(p.Dir, "bob.pem"), "--server", p.Desk.S.URL(""), "--roots", filepath.Join(p.Dir, "root.pem"))
	p.Contains(strings.Join(strings.Fields(rotation), ""), `"current_version":1,`, `"key":"shop.v2",`, `"needs_backup":2`)

	p.Desk.S.Stop()
	secret := []byte(token[strings.LastIndex(token, "_")+1:])
	for _, file := range must1(filepath.Glob(filepath.Join(p.Dir, "chancery.db*"))) {
		if bytes.Contains(must1(os.ReadFile(file)), secret) {
			t.Errorf("%s has the API token", file)
		}
	}
	export := filepath.Join(t.TempDir(), "export")
	program.Must(t, nil, p.Bin, "audit", "verify", "--config", p.Config)
	program.Must(t, nil, p.Bin, "audit", "export", "--config", p.Config, "--out", export)
	program.VerifyExport(t, 0, export)
}

// recipes splits what chancery connect prints, by title.
func recipes(out string) map[string]string {
	all := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^# (.+)\n((?:.+\n)+)`).FindAllStringSubmatch(out, -1) {
		all[m[1]] = m[2]
	}
	return all
}

func TestConnectCommand(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	dir := t.TempDir()
	connect := func(args ...string) map[string]string {
		t.Helper()
		file := []string{"--out", filepath.Join(dir, args[0]+".token")}
		if strings.Contains(strings.Join(args, " "), "acme") {
			file = nil
		}
		id := s.Asked(append(append([]string{"connect"}, args...), file...)...)
		s.Command(5, "connect", "--request", id)
		s.Approve(id)
		return recipes(s.Command(0, append([]string{"connect", "--request", id}, file...)...))
	}

	paste(t, s, dir, connect("ci", "--for", "signing", "--key", "release")["chancery-sign"])
	s.Command(0, "verify", filepath.Join(dir, "hello.txt"))
	out := s.Command(0, "service-account", "create", "typo", "--role", "signer,key=relaese")
	if !strings.Contains(out, "no key relaese") {
		t.Errorf("a token for a missing key is created silently:\n%s", out)
	}
	s.Command(0, "sign", s.TempFile("own.txt", "a"), "--key", "release")
	paste(t, s, dir, connect("repo", "--purpose", "openpgp")["chancery-sign"])
	other := filepath.Join(dir, "other.token")
	s.Command(0, "service-account", "create", "other", "--role", "signer,key=release", "--out", other)
	if out, code := s.Try("sign", s.TempFile("a.txt", "a"), "--key", "release", "--token-file", other); code == 0 {
		t.Errorf("a service account that the officers never saw signs with the build's key:\n%s", out)
	}

	paste(t, s, dir, connect("backup", "--for", "encrypt-only", "--key", "archive")["Chancery"])
	paste(t, s, dir, connect("restore", "--for", "decrypt-only", "--key", "archive")["Chancery"])
	paste(t, s, dir, "echo x | chancery encrypt - --key archive --context backup > x.sealed\n"+
		"chancery decrypt x.sealed --out - --context restore\n"+
		"if chancery decrypt x.sealed --out - --context backup; then exit 1; fi")

	for _, client := range []string{"certbot", "lego 5"} {
		name := strings.Fields(client)[0]
		lines := connect(name, "--for", "acme", "--domains", "*."+strings.ToUpper(name)+".localhost")[client]
		env := []string{"HOME=" + dir, "no_proxy=*", "PATH=" + filepath.Dir(program.Lego(t)) + ":" + os.Getenv("PATH")}
		program.Must(t, env, "sh", "-ec", "cd\n"+lines)
		if !strings.Contains(s.Command(0, "cert", "list", name+".localhost"), name+".localhost") {
			t.Errorf("%s got no certificate", client)
		}
	}

	for want, args := range map[string][]string{
		"already has access":         {"ci"},
		"exists with the purpose":    {"app", "--key", "release"},
		"is the name of a version":   {"app", "--key", "archive.v2"},
		"nothing to decrypt":         {"app", "--for", "decrypt-only", "--key", "archvie"},
		"the use must be":            {"app", "--for", "sealing"},
		"1 to 366 days":              {"app", "--days", "400"},
		"name the domains":           {"app", "--for", "acme"},
		"there is no profile":        {"app", "--for", "acme", "--domains", "a.example", "--profile", "tls-sever"},
		"provisioner certbot exists": {"certbot", "--for", "acme", "--domains", "a.example"},
		"for ACME clients only":      {"app", "--domains", "a.example"},
	} {
		if out, code := s.Try(append([]string{"connect"}, args...)...); code == 0 || code == 5 || !strings.Contains(out, want) {
			t.Errorf("connect %v: exit code %d, want a refusal with %q:\n%s", args, code, want, out)
		}
	}

	// Of two requests that extend one policy, the second would undo the first.
	one := s.Asked("connect", "one", "--for", "signing", "--key", "release", "--out", filepath.Join(dir, "one.token"))
	two := s.Asked("connect", "two", "--for", "signing", "--key", "release", "--out", filepath.Join(dir, "two.token"))
	s.Approve(one)
	if out := s.Command(0, "approve", "show", two); !strings.Contains(out, "has changed since") {
		t.Errorf("the second request is not called obsolete:\n%s", out)
	}

	s.Command(0, "approve", "cancel", two)
	s.Command(1, "connect", "--request", two)

	// The credential belongs to the requester, whatever the parameters say.
	var shown struct{ Parameters map[string]any }
	if err := json.Unmarshal([]byte(s.Command(0, "approve", "show", two, "--json")), &shown); err != nil {
		t.Fatal(err)
	}
	shown.Parameters["owner"] = "officer:officer-1"
	body := map[string]any{"action": "connect-program", "parameters": shown.Parameters}
	if _, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/approvals", body, nil); !strings.Contains(fmt.Sprint(err), "its requester") {
		t.Errorf("a request in the name of another owner: %v", err)
	}
	s.Settled()
}

func TestKeysInTheBrowser(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s), Downloads: t.TempDir()}
	d.DownloadTo(d.Downloads)
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Do(browse.Open(site.LinkIn(t, s.Banner)), browse.Click("#enter"), browse.Shown("#who"))
	d.StayConfirmed()
	choose := func(name, content string) chromedp.Action[chromedp.Void] {
		return chromedp.SetUploadFiles("#file", []string{s.TempFile(name, content)})
	}

	d.Do(browse.Shown("#first-certificate[data-done=false]"))
	task := d.Task("a signed PDF")
	task.Step(browse.Click("#first-signature a"), browse.Shown("#file"))
	task.Step(choose("契約 1.pdf", string(onePage())))
	task.Step(browse.Click("#do-sign"), browse.Shown("#signed"))
	task.Done(3)
	s.Command(0, "verify", downloaded(d, "契約 1.pdf"))
	d.Open("sign")
	d.Do(choose("notes.txt", "text"), browse.Click("#do-sign"), browse.Shown("#detached"))
	beside := filepath.Dir(downloaded(d, "notes.txt.p7s"))
	write(t, beside, "notes.txt", []byte("text"))
	s.Command(0, "verify", filepath.Join(beside, "notes.txt"))
	click(d, "#entry", "#main")
	d.Contains(d.Text("#main"), "CMS signature", "admin")
	signature := []string{filepath.Join(beside, "notes.txt.p7s")}
	d.Contains(s.Command(7, "verify", signature[0]), "give the file that was signed")
	d.Open("verify")
	d.Do(choose("notes.txt", "text"), chromedp.SetUploadFiles("#signature", signature), browse.Click("#do-verify"),
		browse.Shown("#report[data-valid=true]"))
	d.Contains(d.Fetch("signing"), "契約 1.pdf", "notes.txt")
	s.Command(0, "audit", "erase", "--value", "契約 1.pdf", "--reason", "asked for")
	if strings.Contains(d.Fetch("signing"), "契約") {
		t.Error("the name of a file outlasts its erasure")
	}

	d.Open("")
	d.Do(browse.Shown("#first-signature[data-done=true]"), browse.Shown("#first-certificate[data-done=false]"))
	click(d, "#first-encryption a", "#review")
	d.Do(site.Enter("#name", "shop"), browse.Click("#review"), browse.Click("#ask"), browse.Click("#dev-approve"))
	d.Do(browse.Shown("#connected"))
	d.Open("")
	click(d, "#first-encryption a", "#text")
	d.Do(site.Enter("#text", "<b>héllo</b>\n世界"), site.Enter("#context", "customer = 42"), browse.Click("#do-encrypt"))
	ciphertext := d.Text("#encrypted")
	d.Do(browse.Click("#do-decrypt"))
	expect.Equal(t, "the console: decrypted text", d.Text("#decrypted"), "<b>héllo</b>\n世界")
	s.Command(0, "cert", "issue", "first.example.lab", "--out", filepath.Join(t.TempDir(), "first"))
	await.Until(t, "the checklist is gone", func() bool { return !strings.Contains(d.Fetch(""), `id="checklist"`) })
	d.Clean()

	d.Open("verify")
	d.Do(chromedp.SetUploadFiles("#file", signature), browse.Click("#do-verify"), browse.Shown("details[open] #signature"))
	d.Contains(d.Text("#problem"), "Select the signed file")
	d.Open("decrypt")
	d.Do(site.Enter("#ciphertext", ciphertext), browse.Click("#do-decrypt"), browse.Shown("#context-error"))
	d.Open("sign")
	d.Do(choose("broken.pdf", "%PDF-1.7\nnothing"), browse.Click("#do-sign"), browse.Shown("#not-signed"))
	d.Contains(d.Text("#not-signed"), "create a detached signature")
	d.Do(browse.Click("#separate"), browse.Click("#do-sign"), browse.Shown("#detached"))
	s.Command(0, "key", "disable", "document", "--reason", "while the form is open")
	d.Do(browse.Click("#do-sign"), browse.Shown("#not-signed"))
	d.Contains(d.Text("#not-signed"), "is disabled", "chancery key enable document")
	d.Contains(d.Fetch("sign"), `id="stopped"`, "chancery key enable document")
	s.Settled()
}
