package test

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	cdpbrowser "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"golang.org/x/crypto/acme"
	"software.sslmate.com/src/go-pkcs12"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
)

// desk is an administrator at the console of a real server.
type desk struct {
	*browser
	s         *site
	base      string
	downloads string
}

// TestJourneys goes through an administrator's and an auditor's day. The journeys share one server and browser, in this order.
func TestJourneys(t *testing.T) {
	s := newSite(t)
	write(t, filepath.Dir(s.overlayFile), filepath.Base(s.overlayFile),
		fmt.Appendf(must1(os.ReadFile(s.overlayFile)), "hsm:\n  backup_dir: %s\n  backups:\n%s", t.TempDir(), newBackupToken(t, "far")))
	s.start()
	d := &desk{browser: newBrowser(t), s: s, base: consoleOf(s), downloads: t.TempDir()}
	must1(chromedp.Call(d.ctx, cdpbrowser.SetDownloadBehavior,
		cdpbrowser.SetDownloadBehaviorParams{Behavior: "allow", DownloadPath: d.downloads}))
	must1(chromedp.Call(d.ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"}))
	d.do(chromedp.EmulateViewport(1280, 900))
	d.authenticator(webauthn.AuthenticatorTransportInternal)
	d.admitted(d.line(), linkIn(t, s.banner))
	d.do(chromedp.Navigate(strings.TrimSuffix(d.base, "console/")), browse.Click("#console"), browse.Shown("#sign-in"))
	d.click("#sign-in", "#live")
	for _, j := range []struct {
		name string
		walk func(*desk)
	}{
		{"first certificate", (*desk).firstCertificate}, {"closed tab", (*desk).closedTab}, {"ended session", (*desk).endedSession},
		{"stolen key", (*desk).stolenKey}, {"stolen key by command", (*desk).stolenKeyByCommand},
		{"expired in the night", (*desk).expiredInTheNight}, {"approval", (*desk).withApproval},
		{"new CA", (*desk).newCA}, {"hopeless requests", (*desk).hopelessRequests}, {"endpoints", (*desk).endpoints},
		{"refused order", (*desk).refusedOrder}, {"pasted lines", (*desk).pastedLines}, {"pasted start page", (*desk).pastedStartPage},
		{"pasted web servers", (*desk).pastedWebServers}, {"pasted rehearsal", (*desk).pastedRehearsal},
		{"pasted shares", (*desk).pastedShares}, {"own passkeys", (*desk).ownPasskeys},
		{"auditor", (*desk).auditor}, {"token gone", (*desk).tokenGone},
	} {
		t.Run(j.name, func(sub *testing.T) {
			d.t, s.t = sub, sub
			defer func() { d.t, s.t = t, t }()
			d.stayConfirmed()
			j.walk(d)
		})
	}
	d.clean()
}

func (d *desk) line() commandLine { return commandLine{d.t, d.s} }

// stayConfirmed keeps a slow machine from adding a passkey prompt to a journey.
func (d *desk) stayConfirmed() {
	d.s.sql("UPDATE console_session SET stepped = ?", time.Now().Add(time.Hour).UnixMicro())
}

func (d *desk) open(page string) {
	d.t.Helper()
	d.do(chromedp.Navigate(d.base+page), browse.Shown("#main"))
}

func (d *desk) click(selector, then string) {
	d.t.Helper()
	d.do(browse.Click(selector), browse.Shown(then))
}

func (d *desk) contains(text string, parts ...string) {
	d.t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			d.t.Errorf("%q is missing in:\n%.2500s", part, text)
		}
	}
}

// fetch returns the HTML of a page without showing it.
func (d *desk) fetch(page string) string {
	d.t.Helper()
	return d.script(fmt.Sprintf("fetch(%q).then(r => r.text())", d.base+page))
}

// downloaded waits for a file, and moves it out of the way of the next one.
func (d *desk) downloaded(name string) string {
	d.t.Helper()
	from, to := filepath.Join(d.downloads, name), filepath.Join(d.t.TempDir(), name)
	await.Until(d.t, name+" is downloaded", func() bool {
		info, err := os.Stat(from)
		return err == nil && info.Size() > 0 && os.Rename(from, to) == nil
	})
	return to
}

// checkPKCS12 opens a file with Go and OpenSSL, and checks that it has a certificate for a name with its key and chain.
func (d *desk) checkPKCS12(file, password, name string) crypto.Signer {
	d.t.Helper()
	private, leaf, chain, err := pkcs12.DecodeChain(must1(os.ReadFile(file)), password)
	key, ok := private.(crypto.Signer)
	if err != nil || !ok || len(chain) != 1 {
		d.t.Fatalf("%s: %v, %T, chain of %d", file, err, private, len(chain))
	}
	if err := errors.Join(leaf.VerifyHostname(name), leaf.CheckSignatureFrom(chain[0])); err != nil ||
		!bytes.Equal(must1(x509.MarshalPKIXPublicKey(key.Public())), leaf.RawSubjectPublicKeyInfo) {
		d.t.Errorf("%s: the key, name and chain do not match: %v", file, err)
	}
	d.contains(must(d.t, nil, "openssl", "pkcs12", "-in", file, "-passin", "pass:"+password, "-nodes"), "BEGIN PRIVATE KEY")
	return key
}

// checkAlgorithms stands in for opening a PKCS#12 file on Windows and macOS. It pins what their makers publish:
//   - Microsoft Learn, Pkcs12ExportPbeParameters, has two schemes: 3DES with SHA-1, and AES-256 with SHA-256. By
//     PKCS12_PBES2_EXPORT_PARAMS (wincrypt.h), the second uses SHA-256 for PBKDF2 and the MAC, and needs Windows 10 1709 or
//     Server 2019.
//   - In the source of Apple's Security framework, P12Coder's default is three-key 3DES with 2,048 iterations. p12decode needs
//     a MAC, and takes keys only from shrouded bags.
//
// A third party (ca.stable.confirm.ch/pkcs12.html) reports that Keychain takes a MAC salt of 8 bytes and refuses one of 16.
func (d *desk) checkAlgorithms(file, password, scheme string) {
	d.t.Helper()
	mac, cipher := "sha1", "pbeWithSHA1And3-KeyTripleDES-CBC, Iteration 2048"
	if scheme == "modern" {
		mac, cipher = "sha256", "PBES2, PBKDF2, AES-256-CBC, Iteration 2048, PRF hmacWithSHA256"
	}
	d.contains(must(d.t, nil, "openssl", "pkcs12", "-in", file, "-passin", "pass:"+password, "-info", "-nodes"),
		"MAC: "+mac+", Iteration 2048", "salt length: 8\n", "Encrypted data: "+cipher, "Shrouded Keybag: "+cipher, "localKeyID")
}

func (d *desk) password() string { return d.script(`document.getElementById('password').value`) }

func (d *desk) firstCertificate() {
	var mu sync.Mutex
	var sent []byte
	must1(chromedp.Call(d.ctx, network.Enable, network.EnableParams{}))
	if err := chromedp.Listen(d.ctx, func(ev any) {
		if e, ok := ev.(*network.EventRequestWillBeSent); ok {
			mu.Lock()
			defer mu.Unlock()
			for _, part := range e.Request.PostDataEntries {
				sent = append(sent, part.Bytes...)
			}
		}
	}); err != nil {
		d.t.Fatal(err)
	}
	k := d.task("first certificate with PKCS#12")
	k.step(browse.Click("#new-certificate"), browse.Shown("#names"))
	k.step(enter("#names", "first.example.lab, 10.1.2.3"))
	k.step(browse.Click("#issue"), browse.Shown("#save-p12"))
	k.step(browse.Click("#save-p12"), browse.Shown("#key-saved"))
	k.done(6)
	compatible := d.downloaded("first.example.lab.p12")
	d.do(enter("#encryption", "modern"), browse.Click("#save-p12"))
	for scheme, file := range map[string]string{"compatible": compatible, "modern": d.downloaded("first.example.lab.p12")} {
		d.checkAlgorithms(file, d.password(), scheme)
		d.checkPKCS12(file, d.password(), "10.1.2.3")
		d.contains(must(d.t, nil, "keytool", "-list", "-keystore", file, "-storepass", d.password()),
			"first.example.lab", "PrivateKeyEntry")
	}
	d.do(browse.Click("#save-key"))
	keyFile := d.downloaded("first.example.lab.key")
	secret := url.QueryEscape(strings.Split(string(must1(os.ReadFile(keyFile))), "\n")[2][:24]) // within the private scalar
	await.Until(d.t, "the browser has reported its CSR and all three downloads", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return bytes.Contains(sent, []byte("CERTIFICATE+REQUEST")) && bytes.Count(sent, []byte("key=")) >= 3
	})
	mu.Lock()
	if bytes.Contains(sent, []byte(secret)) || bytes.Contains(sent, []byte("PRIVATE")) {
		d.t.Errorf("the browser sent: %s", sent)
	}
	mu.Unlock()
	d.contains(d.text("#main"), " JST", " UTC")

	// The tab has forgotten the key, and nothing is reported as lost. The key file still gives PKCS#12.
	serial := d.text("#serial")
	d.open("certificates/" + serial + "/download")
	if left := d.script(`Object.keys(sessionStorage).join() + (document.getElementById('key-gone') ?? '')`); left != "" {
		d.t.Errorf("after the download: %s", left)
	}
	d.do(chromedp.SetUploadFiles("#key-file", []string{filepath.Join(d.s.dir, "root.pem")}), browse.Shown("#wrong-key"),
		chromedp.SetUploadFiles("#key-file", []string{keyFile}), browse.Shown("#save-p12"), browse.Click("#save-p12"))
	d.checkPKCS12(d.downloaded("first.example.lab.p12"), d.password(), "first.example.lab")

	// The owner and notes outlive a renewal, here from a CSR.
	d.open("certificates/" + serial)
	d.do(browse.Click("#edit-note"), enter("#owner", "Web Team"), enter("#notes", "rack 7"))
	d.click("#save-note", "#owned-by")
	d.click("#renew", "#use-csr")
	request := must(d.t, nil, "openssl", "req", "-new", "-key", keyFile, "-subj", "/CN=first.example.lab",
		"-addext", "subjectAltName=DNS:first.example.lab,IP:10.1.2.3")
	d.do(browse.Click("#use-csr"), enter("#csr", request))
	d.click("#issue", "#serial")
	d.contains(d.fetch("certificates/"+d.text("#serial")), "Web Team", "rack 7")
	await.Until(d.t, "both are found by their owner", func() bool {
		return strings.Count(d.line().run(0, "cert", "list", `owner:"web team"`, "state:good"), "first.example.lab") == 2
	})
}

func (d *desk) closedTab() {
	d.open("certificates/new")
	d.do(enter("#names", "lost.example.lab"), enter("#key-type", "RSA-2048"))
	d.click("#issue", "#save-p12")
	lost := d.text("#serial")
	d.open("keys")
	d.click("#sign-out", "#unsaved-keys")
	d.click("#unsaved-keys a", "#save-p12")
	d.click("#sign-out", "#unsaved-keys")
	d.click("#unsaved-keys .danger", "#sign-in") // empties the tab's storage, as closing it does
	d.click("#sign-in", "#live")
	d.stayConfirmed()
	d.click(`.notices a[href$="/download"]`, "#key-gone")
	d.click("#replace", "#save-p12")
	d.click("#save-p12", "#key-saved")
	if _, ok := d.checkPKCS12(d.downloaded("lost.example.lab.p12"), d.password(), "lost.example.lab").(*rsa.PrivateKey); !ok {
		d.t.Error("the replacement has another type of key")
	}
	d.contains(d.line().run(0, "cert", "show", lost), "revoked: superseded")
	if strings.Contains(d.fetch(""), "never downloaded") {
		d.t.Error("the lost key still needs attention")
	}
}

func (d *desk) endedSession() {
	d.open("certificates/new")
	d.do(browse.Click(`[value="mtls"]`), enter("#names", "typed.example.lab"))
	d.s.sql("DELETE FROM console_session")
	d.click("#issue", "#sign-in")
	d.click("#sign-in", "#draft-restored")
	d.contains(d.script(`new URLSearchParams(new FormData(document.querySelector('[data-issue]'))).toString()`),
		"profile=mtls", "names=typed.example.lab")
}

func (d *desk) stolenKey() {
	out := filepath.Join(d.t.TempDir(), "stolen")
	d.line().run(0, "cert", "issue", "stolen0.example.lab", "--out", out)
	d.contains(d.line().run(2, "cert", "issue", "other.example.lab", "--out", out), "stolen.key exists")
	for i := range 8 {
		d.line().run(0, "cert", "issue", fmt.Sprintf("stolen%d.example.lab", i+1), "--key", out+".key", "--out", out)
	}
	d.open("")
	k := d.task("stolen key with nine certificates")
	k.step(enter("#jump", "stolen4"), browse.Shown("#jump-hits a"))
	k.step(browse.Click("#jump-hits a"), browse.Shown("#revoke"))
	k.step(browse.Click("#revoke"), browse.Shown("#same-key"))
	d.contains(d.text("#same-key"), "stolen0.", "stolen8.")
	k.step(enter("#why", "keyCompromise"))
	k.step(browse.Click("#do-revoke"), browse.Shown("#reason"))
	k.done(5)
	d.click(`a[href*="q=key"]`, `[data-rows="9"]`)
	if n := strings.Count(d.line().run(0, "cert", "list", "stolen"), "keyCompromise"); n != 9 {
		d.t.Errorf("%d of 9 are revoked", n)
	}

	// Ticked rows are revoked, and then the rest of their key is named.
	d.line().run(0, "cert", "issue", "ticked0.example.lab", "--out", out+"2")
	for _, name := range []string{"ticked1.example.lab", "overlooked.example.lab"} {
		d.line().run(0, "cert", "issue", name, "--key", out+"2.key", "--out", out+"2")
	}
	d.open("certificates")
	d.do(browse.Click(`[aria-label^="ticked0"]`), browse.Click(`[aria-label^="ticked1"]`))
	d.click(`.selection [value="revoke"]`, "#do-bulk")
	d.do(enter("#why", "keyCompromise"))
	d.click("#do-bulk", `#bulk-done[data-revoked="2"]`)
	d.contains(d.text("#exposed"), "overlooked.example.lab")
}

func (d *desk) expiredInTheNight() {
	for _, name := range []string{"night.example.lab", "retired.example.lab"} {
		for life := 2 * time.Second; ; life *= 2 { // a slow server refuses what has expired on its way
			ask := map[string]any{
				"csr": must1(newCSR(name)), "profile": "tls-server", "not_after": time.Now().Add(life).Truncate(time.Second),
			}
			if _, err := d.s.api(d.s.client(), d.s.token(), "POST", "/api/v1/certificates", ask, nil); err == nil {
				break
			} else if life > time.Minute {
				d.t.Fatal(err)
			}
		}
	}
	worries := func(n int) {
		await.Until(d.t, fmt.Sprint(n, " expired certificates need attention"), func() bool {
			return strings.Count(d.fetch("live"), "was not renewed") == n
		})
	}
	follow := func(name string) {
		d.open("")
		d.js(`[...document.querySelectorAll('.notices a')].find(a => a.text.includes('` + name + `')).click()`)
		d.do(browse.Shown("#lapsed"))
	}
	worries(2)
	follow("night")
	d.click("#renew", "#issue")
	d.click("#issue", "#save-key")
	d.click("#save-key", "#key-saved")
	worries(1)
	follow("retired")
	d.click("#dismiss", "#dismissed")
	worries(0)
	d.click(`[name="undo"]`, "#dismiss")
	d.open("certificates?q=state:lapsed")
	d.click("#dismiss-found", "#do-mark")
	d.click("#do-mark", "#results .empty")
	d.click(`.chips a[href$="expired"]`, `[data-rows="2"]`)
}

func (d *desk) withApproval() {
	d.open("policies/profile/guarded/edit")
	d.do(browse.Click(`[name="f.approval"]`), enter(`[name="f.validity"]`, "30d"))
	d.click("#draft", "#ask")
	d.click("#ask", "#vote-rows")
	id := d.text("#proposal-id")
	d.s.approve(id)
	d.open("approvals/" + id)
	d.contains(d.text("#decided"), "officer-1, officer-2", "JST")
	d.contains(d.text(".diff"), `+   "approval": true`, `"30d"`)

	d.open("certificates/new")
	d.do(browse.Click(`[value="guarded"]`), enter("#names", "vault.example.lab"), enter("#reason", "for the vault"))
	d.click("#issue", "#ask")
	d.click("#ask", "#save-key")
	d.s.approve(d.text("#proposal-id"))
	d.do(browse.Shown("#save-p12"))
	d.click("#save-p12", "#key-saved")
	d.checkPKCS12(d.downloaded("vault.example.lab.p12"), d.password(), "vault.example.lab")

	dir := d.t.TempDir()
	write(d.t, dir, "password", []byte("correct horse\r\n"))
	flags := []string{"cert", "issue", "--profile", "guarded", "--out", dir + "/safe", "--p12-password-file", dir + "/password"}
	d.line().run(1, append(flags, "10.0.0.1")...) // refused, and leaves no key in the way
	id, _, _ = strings.Cut(d.line().run(5, append(flags, "safe.example.lab")...), " ")
	d.s.approve(id)
	d.line().run(0, append(flags, "--request", id)...)
	d.checkPKCS12(dir+"/safe.p12", "correct horse", "safe.example.lab")
	d.checkAlgorithms(dir+"/safe.p12", "correct horse", "compatible")
}

func (d *desk) newCA() {
	d.open("cas")
	d.click("#new-ca", "#to-key")
	d.do(enter("#name", "devices"), enter("#cn", "Devices CA"))
	d.click("#to-key", "#to-limits")
	d.click("#to-limits", "#draft")
	d.do(enter("#permit", "devices.lab 10.8.0.0/16"))
	d.click("#draft", "#ask")
	d.click("#ask", "#vote-rows")
	d.s.approve(d.text("#proposal-id"))
	d.contains(d.fetch("cas"), "CN=Devices CA", "DNS devices.lab", "IP 10.8.0.0/16")
	d.line().run(0, "cert", "issue", "a.devices.lab", "--issuer", "devices", "--out", d.t.TempDir()+"/a")
}

// hopelessRequests are refused before any officer is asked.
func (d *desk) hopelessRequests() {
	const issuer = `make-issuer {"subject": {"CN": "X"}, "algorithm": "P-256", "name": %q, "parent": %q, "profile": %q}`
	const change = `change-policy {"changes": [{"kind": %q, "name": %q, "document": %s}]}`
	for _, c := range [][2]string{
		{fmt.Sprintf(issuer, "issuing", "root", "issuing"), "issuing exists"},
		{fmt.Sprintf(issuer, "document", "root", "issuing"), "already exists"},
		{fmt.Sprintf(issuer, "x", "nobody", "issuing"), "nobody"},
		{fmt.Sprintf(issuer, "x", "issuing", "issuing"), "pathLen"},
		{fmt.Sprintf(issuer, "x", "root", "tls-server"), "tls-server"},
		{`cross-sign {"by": "issuing", "of": "root", "profile": "intermediate"}`, "pathLen"},
		{`cross-sign {"by": "root", "of": "nobody", "profile": "issuing"}`, "nobody"},
		{fmt.Sprintf(change, "server", "server", `{"issuer": "nobody"}`), "no issuer"},
		{fmt.Sprintf(change, "provisioner", "lab", `{"profile": "tls-sever"}`), "no profile"},
		{fmt.Sprintf(change, "provisioner", "lab", `{"profle": "tls-server"}`), "did you mean profile"},
		{fmt.Sprintf(change, "issuer", "issuing", `{"ocsp": {"enabled": true, "key": "document"}}`), "needs a key for ocsp"},
	} {
		action, parameters, _ := strings.Cut(c[0], " ")
		ask := map[string]any{"action": action, "parameters": json.RawMessage(parameters)}
		if status, err := d.s.api(d.s.client(), d.s.token(), "POST", "/api/v1/approvals", ask, nil); status/100 != 4 ||
			!strings.Contains(fmt.Sprint(err), c[1]) {
			d.t.Errorf("%s: %d %v", c[0], status, err)
		}
	}
	d.contains(d.line().run(1, "key", "destroy", "probe-beta"), "removed with the member")
	d.contains(d.line().run(1, "key", "repair", "probe-beta", "--member", "beta"), "has no copy")
	d.line().approve(nil, "key", "generate", "lonely", "--members", "beta") // see tokenGone
}

// stolenKeyByCommand goes through both routes of the API: a file takes one, a search the other.
func (d *desk) stolenKeyByCommand() {
	for _, by := range []string{"file", "search"} {
		out, key := filepath.Join(d.t.TempDir(), by), []string(nil)
		for _, n := range []string{"0", "1", "2"} {
			d.line().run(0, append([]string{"cert", "issue", "by" + by + n + ".example.lab", "--out", out + n}, key...)...)
			key = []string{"--key", out + "0.key"}
		}
		revoke := func(n string, flags ...string) string {
			which := map[string]string{"file": out + n + ".pem", "search": "--search=bysearch" + n}[by]
			return d.line().run(0, append([]string{"cert", "revoke", which, "--reason", "keyCompromise"}, flags...)...)
		}
		d.contains(revoke("0"), "2 other certificates have the same key", by+"1.example.lab", by+"2.example.lab", "Revoke them too")
		revoke("1", "--same-key")
		if n := strings.Count(d.line().run(0, "cert", "list", "by"+by), "keyCompromise"); n != 3 {
			d.t.Errorf("by %s: %d of 3 are revoked", by, n)
		}
	}
}

func (d *desk) endpoints() {
	dir := d.t.TempDir()
	d.line().run(0, "cert", "issue", "shop.example.lab", "--out", dir+"/shop")
	ours, foreign := httptest.NewUnstartedServer(nil), httptest.NewTLSServer(nil)
	defer foreign.Close()
	ours.TLS = &tls.Config{Certificates: []tls.Certificate{must1(tls.LoadX509KeyPair(dir+"/shop.pem", dir+"/shop.key"))}}
	ours.StartTLS()
	defer ours.Close()
	list := fmt.Sprintf("%s shop.example.lab\n%s # not ours\n", ours.Listener.Addr(), foreign.Listener.Addr())
	write(d.t, dir, "list", []byte(list))
	look := func(code int) string {
		return strings.Join(strings.Fields(d.line().run(code, "cert", "look", dir+"/list")), " ")
	}
	d.contains(look(0), "shop.example.lab good yes", foreign.Listener.Addr().String()+" good no")
	d.open("endpoints/edit")
	d.do(enter("#list", list))
	d.click("#save", "#endpoints")
	d.contains(d.text("#endpoints tbody tr:first-child"), "shop.example.lab", "This CA")
	d.click("#endpoints th:nth-child(4) .sort", "[aria-sort]")
	d.contains(d.text("#endpoints tbody tr:first-child"), "Another CA")
	d.line().run(0, "cert", "revoke", fmt.Sprintf("%x", ours.TLS.Certificates[0].Leaf.SerialNumber.Bytes()), "--reason", "superseded")
	d.contains(look(1), "revoked yes")
	d.click("#check", "#endpoints .badge.bad")

	changes := regexp.MustCompile(`(?m)^(\d+),.*Endpoint list changed.*officer:`).
		FindAllStringSubmatch(d.fetch("ledger/export?format=csv&op=endpoints"), -1)
	if len(changes) != 1 {
		d.t.Fatalf("changes of the list in the ledger: %q", changes)
	}
	d.contains(must(d.t, nil, chancery, "audit", "open", "--dir", d.s.dir, "--entry", changes[0][1]), foreign.Listener.Addr().String())
	export := filepath.Join(dir, "export")
	must(d.t, nil, chancery, "audit", "export", "--dir", d.s.dir, "--out", export, "--with-openings")
	verifyExport(d.t.(*testing.T), 0, export)
}

func (d *desk) refusedOrder() {
	if _, err := d.s.acmeClient().AuthorizeOrder(d.t.Context(), acme.DomainIDs("bad..example.lab")); err == nil {
		d.t.Fatal("an order for an invalid name was accepted")
	}
	await.Until(d.t, "the refusal is listed under Failed", func() bool { return strings.Contains(d.fetch("acme/orders"), `id="refusals"`) })
	if strings.Contains(d.fetch("acme/orders?name=other.example.lab"), `id="refusals"`) {
		d.t.Error("a search for another name finds the refusal")
	}
}

func (d *desk) ownPasskeys() {
	d.open("account")
	d.click("#add-passkey", "#begin")
	d.click("#begin", "#invitation")
	d.authenticator(webauthn.AuthenticatorTransportUsb)
	d.click("#make", "#finish")
	d.plugIn(1)
	d.click("#finish", ".accept")
	d.contains(d.fetch("live"), "is waiting for the roster change")
	d.click(".accept", "#ask")
	d.click("#ask", "#pending")
	d.s.approve(d.text(".request"))
	d.plugIn(2)
	d.signIn(d.base)
	d.stayConfirmed()
	d.open("account")
	d.contains(d.text("tbody tr:nth-child(3)"), "Used for this session")
	d.click("tr:first-child button.danger", "#ask")
	d.click("#ask", "#pending")
	d.s.approve(d.text(".request"))
}

// auditor is on a phone.
func (d *desk) auditor() {
	quarter := func() time.Month { return (time.Now().In(time.FixedZone("JST", 9*60*60)).Month() + 2) / 3 }
	began := quarter()
	d.s.sql("DELETE FROM console_session")
	d.authenticator(webauthn.AuthenticatorTransportInternal)
	d.admitted(d.line(), linkIn(d.t, d.line().run(0, "officer", "invite", "audrey", "--role", "auditor")))
	d.signIn(d.base)
	d.do(chromedp.EmulateViewport(390, 800))
	k := d.task("export who approved what in a quarter")
	k.step(browse.Shown("#menu"), browse.Click("#menu"))
	k.step(browse.Click(`[data-go="a"]`), browse.Shown("#quarters"))
	k.step(browse.Click("#quarters li:first-child a"), browse.Shown("#quarters [aria-current]"))
	k.step(browse.Click(`[data-export="csv"]`))
	k.done(4)
	report := string(must1(os.ReadFile(d.downloaded("approvals.csv"))))
	if quarter() != began { // the votes are in the quarter that has just ended
		d.do(browse.Click("#quarters li:nth-child(2) a"), browse.Click(`[data-export="csv"]`))
		report += string(must1(os.ReadFile(d.downloaded("approvals.csv"))))
	}
	d.contains(report, "Request ID,Request,", "Done,officer-1,Approved,", "Done,officer-2,Approved,")
	d.contains(d.fetch("approvals/export"), "vault.example.lab", "for the vault", "Create a CA: devices")
	if old := d.fetch("approvals/export?format=csv&to=2020-03-31"); strings.Count(old, "\n") != 1 {
		d.t.Errorf("a quarter without requests:\n%s", old)
	}
	votes := d.fetch("ledger/export?format=csv&actor=officer-2")
	if d.contains(votes, "officer-2 approved Create a CA: devices"); strings.Contains(votes, "officer-1") {
		d.t.Errorf("a search for one officer finds another:\n%s", votes)
	}
	d.contains(d.fetch("ledger/export?format=csv&op=events"), "invited audrey", "audrey registered passkeys",
		"Roster version 1 took effect",
		"requested Change policies: guarded", "officer-1, officer-2 completed the quorum for", "Done: Create a CA",
		"created a report on issuer")
	d.contains(d.fetch("officers/export?format=csv"), "audrey,Auditor,No,Passkeys: 2", "Passkeys: 3")
	d.contains(d.fetch("certificates/export?format=csv&q=first.example"), "the console, by officer:", "CSR SHA-256")
}

func (d *desk) tokenGone() {
	d.open("hsm")
	began, tokens := time.Now(), filepath.Join(d.s.dir, "hsm", "beta", "tokens")
	if err := os.Rename(tokens, tokens+".gone"); err != nil {
		d.t.Fatal(err)
	}
	d.do(browse.Shown(`[data-member="beta"][data-state="bad"] .cure`))
	d.t.Logf("the open page shows the member as down after %s", time.Since(began).Round(100*time.Millisecond))
	starts := func() (n int) {
		page := d.fetch("hsm/beta/live")
		if !strings.Contains(page, "</svg>Down<") || strings.Contains(page, "in sync") {
			d.t.Fatalf("the member does not stay down:\n%s", page)
		}
		return must1(strconv.Atoi(regexp.MustCompile(`starts: (\d+)`).FindStringSubmatch(page)[1]))
	}
	first := starts()
	await.Until(d.t, "its worker was restarted twice", func() bool { return starts() >= first+2 })

	d.line().run(0, "hsm", "fence", "beta", "--reason", "gone")
	d.contains(d.line().run(1, "hsm", "remove", "beta"), "holds the only copy of key lonely")
}
