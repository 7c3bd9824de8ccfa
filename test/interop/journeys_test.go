package interop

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

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"
	"golang.org/x/crypto/acme"
	"software.sslmate.com/src/go-pkcs12"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// TestJourneys goes through an administrator's and an auditor's day. The journeys share one server and browser, in this order.
func TestJourneys(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	write(t, filepath.Dir(s.OverlayFile), filepath.Base(s.OverlayFile),
		fmt.Appendf(must1(os.ReadFile(s.OverlayFile)), "hsm:\n  backup_dir: %s\n  backups:\n%s", t.TempDir(),
			site.NewBackupToken(t, "far")))
	s.Start()

	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s), Downloads: t.TempDir()}
	d.DownloadTo(d.Downloads)
	must1(chromedp.Call(d.Ctx, emulation.SetTimezoneOverride, emulation.SetTimezoneOverrideParams{TimezoneID: "Asia/Tokyo"}))
	d.Do(chromedp.EmulateViewport(1280, 900))
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.Do(browse.Open(strings.TrimSuffix(d.Base, "console/")), browse.Click("#console"), browse.Shown("#sign-in"))
	click(d, "#sign-in", "#live")

	for _, j := range []struct {
		name string
		walk func(*site.Desk)
	}{
		{"first certificate", firstCertificate}, {"closed tab", closedTab}, {"ended session", endedSession},
		{"stolen key", stolenKey}, {"stolen key by command", stolenKeyByCommand},
		{"expired in the night", expiredInTheNight}, {"approval", withApproval},
		{"new CA", newCA}, {"hopeless requests", hopelessRequests}, {"endpoints", endpoints},
		{"refused order", refusedOrder}, {"pasted lines", pastedLines}, {"pasted start page", pastedStartPage},
		{"pasted web servers", pastedWebServers}, {"pasted rehearsal", pastedRehearsal},
		{"pasted shares", pastedShares}, {"own passkeys", ownPasskeys},
		{"auditor", auditor}, {"token gone", tokenGone},
	} {
		t.Run(j.name, func(sub *testing.T) {
			d.T, s.T = sub, sub
			defer func() { d.T, s.T = t, t }()
			d.StayConfirmed()
			j.walk(d)
		})
	}

	d.Clean()
}

func click(d *site.Desk, selector, then string) {
	d.T.Helper()
	d.Do(browse.Click(selector), browse.Shown(then))
}

// downloaded waits for a file, and moves it out of the way of the next one.
func downloaded(d *site.Desk, name string) string {
	d.T.Helper()
	from, to := filepath.Join(d.Downloads, name), filepath.Join(d.T.TempDir(), name)
	await.Until(d.T, name+" is downloaded", func() bool {
		info, err := os.Stat(from)
		return err == nil && info.Size() > 0 && os.Rename(from, to) == nil
	})
	return to
}

// checkPKCS12 opens a file with Go and OpenSSL, and checks that it has a certificate for a name with its key and chain.
func checkPKCS12(d *site.Desk, file, password, name string) crypto.Signer {
	d.T.Helper()

	private, leaf, chain, err := pkcs12.DecodeChain(must1(os.ReadFile(file)), password)
	key, ok := private.(crypto.Signer)
	if err != nil || !ok || len(chain) != 1 {
		d.T.Fatalf("%s: %v, %T, chain of %d", file, err, private, len(chain))
	}
	if err := errors.Join(leaf.VerifyHostname(name), leaf.CheckSignatureFrom(chain[0])); err != nil ||
		!bytes.Equal(must1(x509.MarshalPKIXPublicKey(key.Public())), leaf.RawSubjectPublicKeyInfo) {
		d.T.Errorf("%s: the key, name and chain do not match: %v", file, err)
	}
	d.Contains(program.Must(d.T, nil, "openssl", "pkcs12", "-in", file, "-passin", "pass:"+password, "-nodes"), "BEGIN PRIVATE KEY")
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
func checkAlgorithms(d *site.Desk, file, password, scheme string) {
	d.T.Helper()
	mac, cipher := "sha1", "pbeWithSHA1And3-KeyTripleDES-CBC, Iteration 2048"
	if scheme == "modern" {
		mac, cipher = "sha256", "PBES2, PBKDF2, AES-256-CBC, Iteration 2048, PRF hmacWithSHA256"
	}
	d.Contains(program.Must(d.T, nil, "openssl", "pkcs12", "-in", file, "-passin", "pass:"+password, "-info", "-nodes"),
		"MAC: "+mac+", Iteration 2048", "salt length: 8\n", "Encrypted data: "+cipher, "Shrouded Keybag: "+cipher, "localKeyID")
}

func password(d *site.Desk) string { return d.Script(`document.getElementById('password').value`) }

func firstCertificate(d *site.Desk) {
	var mu sync.Mutex
	var sent []byte
	must1(chromedp.Call(d.Ctx, network.Enable, network.EnableParams{}))
	if err := chromedp.Listen(d.Ctx, func(ev any) {
		if e, ok := ev.(*network.EventRequestWillBeSent); ok {
			mu.Lock()
			defer mu.Unlock()
			for _, part := range e.Request.PostDataEntries {
				sent = append(sent, part.Bytes...)
			}
		}
	}); err != nil {
		d.T.Fatal(err)
	}
	k := d.Task("first certificate with PKCS#12")
	k.Step(browse.Click("#new-certificate"), browse.Shown("#names"))
	k.Step(site.Enter("#names", "first.example.lab, 10.1.2.3"))
	k.Step(browse.Click("#issue"), browse.Shown("#save-p12"))
	k.Step(browse.Click("#save-p12"), browse.Shown("#key-saved"))
	k.Done(6)
	compatible := downloaded(d, "first.example.lab.p12")
	d.Do(site.Enter("#encryption", "modern"), browse.Click("#save-p12"))
	for scheme, file := range map[string]string{"compatible": compatible, "modern": downloaded(d, "first.example.lab.p12")} {
		checkAlgorithms(d, file, password(d), scheme)
		checkPKCS12(d, file, password(d), "10.1.2.3")
		d.Contains(program.Must(d.T, nil, "keytool", "-list", "-keystore", file, "-storepass", password(d)),
			"first.example.lab", "PrivateKeyEntry")
	}
	d.Do(browse.Click("#save-key"))
	keyFile := downloaded(d, "first.example.lab.key")
	secret := url.QueryEscape(strings.Split(string(must1(os.ReadFile(keyFile))), "\n")[2][:24]) // within the private scalar
	await.Until(d.T, "the browser has reported its CSR and all three downloads", func() bool {
		mu.Lock()
		defer mu.Unlock()
		return bytes.Contains(sent, []byte("CERTIFICATE+REQUEST")) && bytes.Count(sent, []byte("key=")) >= 3
	})
	mu.Lock()
	if bytes.Contains(sent, []byte(secret)) || bytes.Contains(sent, []byte("PRIVATE")) {
		d.T.Errorf("the browser sent: %s", sent)
	}
	mu.Unlock()
	d.Contains(d.Text("#main"), " JST", " UTC")

	// The tab has forgotten the key, and nothing is reported as lost. The key file still gives PKCS#12.
	serial := d.Text("#serial")
	d.Open("certificates/" + serial + "/download")
	if left := d.Script(`Object.keys(sessionStorage).join() + (document.getElementById('key-gone') ?? '')`); left != "" {
		d.T.Errorf("after the download: %s", left)
	}
	d.Do(chromedp.SetUploadFiles("#key-file", []string{filepath.Join(d.S.Dir, "root.pem")}), browse.Shown("#wrong-key"),
		chromedp.SetUploadFiles("#key-file", []string{keyFile}), browse.Shown("#save-p12"), browse.Click("#save-p12"))
	checkPKCS12(d, downloaded(d, "first.example.lab.p12"), password(d), "first.example.lab")

	// The owner and notes outlive a renewal, here from a CSR.
	d.Open("certificates/" + serial)
	d.Do(browse.Click("#edit-note"), site.Enter("#owner", "Web Team"), site.Enter("#notes", "rack 7"))
	click(d, "#save-note", "#owned-by")
	click(d, "#renew", "#use-csr")
	request := program.Must(d.T, nil, "openssl", "req", "-new", "-key", keyFile, "-subj", "/CN=first.example.lab",
		"-addext", "subjectAltName=DNS:first.example.lab,IP:10.1.2.3")
	d.Do(browse.Click("#use-csr"), site.Enter("#csr", request))
	click(d, "#issue", "#serial")
	d.Contains(d.Fetch("certificates/"+d.Text("#serial")), "Web Team", "rack 7")
	await.Until(d.T, "both are found by their owner", func() bool {
		return strings.Count(d.Line().Run(0, "cert", "list", `owner:"web team"`, "state:good"), "first.example.lab") == 2
	})
}

func closedTab(d *site.Desk) {
	d.Open("certificates/new")
	d.Do(site.Enter("#names", "lost.example.lab"), site.Enter("#key-type", "RSA-2048"))
	click(d, "#issue", "#save-p12")

	lost := d.Text("#serial")
	d.Open("keys")
	click(d, "#who", "#sign-out")
	click(d, "#sign-out", "#unsaved-keys")
	click(d, "#unsaved-keys a", "#save-p12")
	click(d, "#who", "#sign-out")
	click(d, "#sign-out", "#unsaved-keys")
	click(d, "#unsaved-keys .danger", "#sign-in") // empties the tab's storage, as closing it does
	click(d, "#sign-in", "#live")
	d.StayConfirmed()

	click(d, `.notices a[href$="/download"]`, "#key-gone")
	click(d, "#replace", "#save-p12")
	click(d, "#save-p12", "#key-saved")
	if _, ok := checkPKCS12(d, downloaded(d, "lost.example.lab.p12"), password(d), "lost.example.lab").(*rsa.PrivateKey); !ok {
		d.T.Error("the replacement has another type of key")
	}
	d.Contains(d.Line().Run(0, "cert", "show", lost), "revoked: superseded")
	if strings.Contains(d.Fetch(""), "never downloaded") {
		d.T.Error("the lost key still needs attention")
	}
}

func endedSession(d *site.Desk) {
	d.Open("certificates/new")
	d.Do(browse.Click(`[value="mtls"]`), site.Enter("#names", "typed.example.lab"))
	d.S.SQLAsNode("DELETE FROM console_session")
	click(d, "#issue", "#sign-in")
	click(d, "#sign-in", "#draft-restored")
	d.Contains(d.Script(`new URLSearchParams(new FormData(document.querySelector('[data-issue]'))).toString()`),
		"profile=mtls", "names=typed.example.lab")
}

func stolenKey(d *site.Desk) {
	out := filepath.Join(d.T.TempDir(), "stolen")
	d.Line().Run(0, "cert", "issue", "stolen0.example.lab", "--out", out)
	d.Contains(d.Line().Run(2, "cert", "issue", "other.example.lab", "--out", out), "stolen.key exists")
	for i := range 8 {
		d.Line().Run(0, "cert", "issue", fmt.Sprintf("stolen%d.example.lab", i+1), "--key", out+".key", "--out", out)
	}
	d.Open("")
	k := d.Task("stolen key with nine certificates")
	k.Step(browse.Click("#open-palette"), site.Enter("#jump", "stolen4"), browse.Shown("[data-query=stolen4]"))
	k.Step(browse.Click("#jump-hits a"), browse.Shown("#revoke"))
	k.Step(browse.Click("#revoke"), browse.Shown("#same-key"))
	d.Contains(d.Text("#same-key"), "stolen0.", "stolen8.")
	k.Step(browse.Click(`#why [value="keyCompromise"]`))
	d.Contains(d.Text("#do-revoke"), "Revoke 9 certificates")
	k.Step(browse.Click("#do-revoke"), browse.Shown("#reason"))
	k.Done(5)
	d.Contains(d.Text("#together"), "9 certificates with this key are revoked")
	d.Contains(d.Text("#replacements"), "stolen0.", "stolen8.", "Issue replacement")
	click(d, `a[href*="q=key"]`, `[data-rows="9"]`)
	if n := strings.Count(d.Line().Run(0, "cert", "list", "stolen"), "keyCompromise"); n != 9 {
		d.T.Errorf("%d of 9 are revoked", n)
	}

	// Ticked rows are revoked, together with the rest of their key.
	d.Line().Run(0, "cert", "issue", "ticked0.example.lab", "--out", out+"2")
	for _, name := range []string{"ticked1.example.lab", "overlooked.example.lab"} {
		d.Line().Run(0, "cert", "issue", name, "--key", out+"2.key", "--out", out+"2")
	}
	d.Open("certificates")
	d.Do(browse.Click(`[aria-label^="ticked0"]`), browse.Click(`[aria-label^="ticked1"]`))
	click(d, `.selection [value="revoke"]`, "#do-bulk")
	d.Do(browse.Click(`#why [value="keyCompromise"]`))
	d.Contains(d.Text("#covered"), "overlooked.example.lab")
	click(d, "#do-bulk", `#bulk-done[data-revoked="3"]`)
}

func expiredInTheNight(d *site.Desk) {
	for _, name := range []string{"night.example.lab", "retired.example.lab"} {
		for lifetime := 2 * time.Second; ; lifetime *= 2 { // a slow server refuses what has expired on its way
			ask := map[string]any{
				"csr": must1(site.NewCSR(name)), "profile": "tls-server", "not_after": time.Now().Add(lifetime).Truncate(time.Second),
			}
			if _, err := d.S.API(d.S.Client(), d.S.Token(), "POST", "/api/v1/certificates", ask, nil); err == nil {
				break
			} else if lifetime > time.Minute {
				d.T.Fatalf("issuing a certificate that lives for %v: %v", lifetime, err)
			}
		}
	}

	worries := func(n int) {
		await.Until(d.T, fmt.Sprint(n, " expired certificates need attention"), func() bool {
			page := d.Fetch("live")
			if n == 0 {
				return !strings.Contains(page, "expired without being renewed")
			}
			return regexp.MustCompile(fmt.Sprintf(`\b%d certificates? expired without being renewed`, n)).MatchString(page)
		})
	}

	follow := func(name string) {
		d.Open("")
		click(d, `.notices a[href$="lapsed"]`, "#results")
		d.JS(`[...document.querySelectorAll('#results a')].find(e => e.innerText.includes('` + name + `')).click()`)
		d.Do(browse.Shown("#lapsed"))
	}

	worries(2)
	follow("night")
	click(d, "#renew", "#issue")
	click(d, "#issue", "#save-key")
	click(d, "#save-key", "#key-saved")
	worries(1)

	follow("retired")
	click(d, "#dismiss", "#dismissed")
	worries(0)
	click(d, `[name="undo"]`, "#dismiss")
	d.Open("certificates?q=state:lapsed")
	click(d, "#dismiss-found", "#do-mark")
	click(d, "#do-mark", "#results .empty")
	click(d, `.chips a[href$="expired"]`, `[data-rows="2"]`)
}

func withApproval(d *site.Desk) {
	d.Open("policies/profile/guarded/edit")
	d.Do(browse.Click("#more"), browse.Click(`[name="f.approval"]`), site.Enter(`[name="f.validity"]`, "30 days"))
	click(d, "#draft", "#ask")
	click(d, "#ask", "#vote-rows")
	id := d.RequestID()
	d.S.Approve(id)
	d.Open("approvals/" + id)
	d.Contains(d.Text("#decided"), "officer-1, officer-2", "JST")
	d.Contains(d.Text(".changes"), "Require officer approval for each certificate", "30d")

	d.Open("certificates/new")
	d.Do(browse.Click(`[value="guarded"]`), site.Enter("#names", "vault.example.lab"), site.Enter("#reason", "for the vault"))
	click(d, "#issue", "#ask")
	click(d, "#ask", "#save-key")
	d.S.Approve(d.Text("#proposal-id"))
	d.Do(browse.Shown("#save-p12"))
	click(d, "#save-p12", "#key-saved")
	checkPKCS12(d, downloaded(d, "vault.example.lab.p12"), password(d), "vault.example.lab")

	dir := d.T.TempDir()
	write(d.T, dir, "password", []byte("correct horse\r\n"))
	flags := []string{"cert", "issue", "--profile", "guarded", "--out", dir + "/safe", "--p12-password-file", dir + "/password"}
	d.Line().Run(1, append(flags, "jane@example.lab")...) // refused, and leaves no key in the way
	id, _, _ = strings.Cut(d.Line().Run(5, append(flags, "safe.example.lab")...), " ")
	d.S.Approve(id)
	d.Line().Run(0, append(flags, "--request", id)...)
	checkPKCS12(d, dir+"/safe.p12", "correct horse", "safe.example.lab")
	checkAlgorithms(d, dir+"/safe.p12", "correct horse", "compatible")
}

func newCA(d *site.Desk) {
	d.Open("cas")
	click(d, "#new-ca", "#to-key")
	d.Do(site.Enter("#name", "devices"), site.Enter("#cn", "Devices CA"))
	click(d, "#to-key", "#to-limits")
	click(d, "#to-limits", "#draft")
	d.Do(site.Enter("#permit", "devices.lab 10.8.0.0/16"))
	click(d, "#draft", "#ask")
	click(d, "#ask", "#vote-rows")
	d.S.Approve(d.RequestID())
	d.Contains(d.Fetch("cas"), "CN=Devices CA", "DNS devices.lab", "IP 10.8.0.0/16")
	d.Line().Run(0, "cert", "issue", "a.devices.lab", "--issuer", "devices", "--out", d.T.TempDir()+"/a")
}

// hopelessRequests are refused before any officer is asked.
func hopelessRequests(d *site.Desk) {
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
		if status, err := d.S.API(d.S.Client(), d.S.Token(), "POST", "/api/v1/approvals", ask, nil); status/100 != 4 ||
			!strings.Contains(fmt.Sprint(err), c[1]) {
			d.T.Errorf("the request %s = %d %v, want a refusal that says %q", c[0], status, err, c[1])
		}
	}

	d.Contains(d.Line().Run(1, "key", "destroy", "probe-beta"), "removed with the HSM")
	d.Contains(d.Line().Run(1, "key", "repair", "probe-beta", "--hsm", "beta"), "has no copy")
	d.Line().Approve(nil, "key", "create", "lonely", "--hsm", "beta") // see tokenGone
}

// stolenKeyByCommand goes through both routes of the API: a file takes one, a search the other.
func stolenKeyByCommand(d *site.Desk) {
	for _, by := range []string{"file", "search"} {
		out, key := filepath.Join(d.T.TempDir(), by), []string(nil)
		for _, n := range []string{"0", "1", "2"} {
			d.Line().Run(0, append([]string{"cert", "issue", "by" + by + n + ".example.lab", "--out", out + n}, key...)...)
			key = []string{"--key", out + "0.key"}
		}

		revoke := func(n string, flags ...string) string {
			which := map[string]string{"file": out + n + ".pem", "search": "--search=bysearch" + n}[by]
			return d.Line().Run(0, append([]string{"cert", "revoke", which, "--cause", "keyCompromise"}, flags...)...)
		}
		d.Contains(revoke("0", "--only"), "2 other certificates have the same key", by+"1.example.lab", by+"2.example.lab")

		d.Contains(revoke("1"), "2 certificates revoked", by+"2.example.lab")
		if n := strings.Count(d.Line().Run(0, "cert", "list", "by"+by), "keyCompromise"); n != 3 {
			d.T.Errorf("by %s: %d of 3 are revoked", by, n)
		}
	}
}

func endpoints(d *site.Desk) {
	dir := d.T.TempDir()
	d.Line().Run(0, "cert", "issue", "shop.example.lab", "--out", dir+"/shop")
	ours, foreign := httptest.NewUnstartedServer(nil), httptest.NewTLSServer(nil)
	defer foreign.Close()
	ours.TLS = &tls.Config{Certificates: []tls.Certificate{must1(tls.LoadX509KeyPair(dir+"/shop.pem", dir+"/shop.key"))}}
	ours.StartTLS()
	defer ours.Close()
	list := fmt.Sprintf("%s shop.example.lab\n%s # not ours\n", ours.Listener.Addr(), foreign.Listener.Addr())
	write(d.T, dir, "list", []byte(list))
	look := func(code int) string {
		return strings.Join(strings.Fields(d.Line().Run(code, "cert", "look", dir+"/list")), " ")
	}
	d.Contains(look(0), "shop.example.lab good yes", foreign.Listener.Addr().String()+" good no")
	d.Open("endpoints/edit")
	d.Do(site.Enter("#list", list))
	click(d, "#save", "#endpoints")
	d.Contains(d.Text("#endpoints tbody tr:first-child"), "shop.example.lab", "This CA")
	click(d, "#endpoints th:nth-child(4) .sort", "[aria-sort]")
	d.Contains(d.Text("#endpoints tbody tr:first-child"), "Another CA")
	d.Line().Run(0, "cert", "revoke", fmt.Sprintf("%x", ours.TLS.Certificates[0].Leaf.SerialNumber.Bytes()), "--cause", "superseded")
	d.Contains(look(1), "revoked yes")
	click(d, "#check", "#endpoints .badge.bad")

	changes := regexp.MustCompile(`(?m)^(\d+),.*Endpoint list changed.*Requested by: admin`).
		FindAllStringSubmatch(d.Fetch("ledger/export?format=csv&op=endpoints"), -1)
	if len(changes) != 1 {
		d.T.Fatalf("changes of the list in the ledger: %q", changes)
	}
	d.Contains(program.Must(d.T, nil, program.Chancery, "audit", "open", "--dir", d.S.Dir, "--entry", changes[0][1]),
		foreign.Listener.Addr().String())
	export := filepath.Join(dir, "export")
	program.Must(d.T, nil, program.Chancery, "audit", "export", "--dir", d.S.Dir, "--out", export, "--with-openings")
	program.VerifyExport(d.T.(*testing.T), 0, export)
}

func refusedOrder(d *site.Desk) {
	_, err := d.S.AcmeClient().AuthorizeOrder(d.T.Context(), acme.DomainIDs("bad..example.lab"))
	expect.Error(d.T, "an order for an invalid name", err, "rejectedIdentifier")
	await.Until(d.T, "the refusal is listed under Failed", func() bool { return strings.Contains(d.Fetch("acme/orders"), `id="refusals"`) })
	if strings.Contains(d.Fetch("acme/orders?name=other.example.lab"), `id="refusals"`) {
		d.T.Error("a search for another name finds the refusal")
	}
}

func ownPasskeys(d *site.Desk) {
	d.Open("account")
	click(d, "#add-passkey", "#begin")
	click(d, "#begin", "#invitation")
	d.Authenticator(webauthn.AuthenticatorTransportUsb)
	click(d, "#make", "#finish")
	d.PlugIn(1)
	click(d, "#finish", ".accept")
	d.Contains(d.Fetch("live"), "is waiting for access")

	click(d, ".accept", "#ask")
	click(d, "#ask", "#pending")
	d.S.Approve(d.Text(".request"))
	d.PlugIn(2)
	d.SignIn(d.Base)
	d.StayConfirmed()
	d.Open("account")
	d.Contains(d.Text("tbody tr:nth-child(3)"), "Current session")

	click(d, "tr:first-child button.danger", "#ask")
	click(d, "#ask", "#pending")
	d.S.Approve(d.Text(".request"))
}

// auditor is on a phone.
func auditor(d *site.Desk) {
	quarter := func() time.Month { return (time.Now().In(time.FixedZone("JST", 9*60*60)).Month() + 2) / 3 }
	began := quarter()
	d.S.SQLAsNode("DELETE FROM console_session")
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(d.T, d.Line().Run(0, "people", "invite", "audrey", "--role", "auditor")))
	d.SignIn(d.Base)
	d.Do(chromedp.EmulateViewport(390, 800))

	k := d.Task("export who approved what in a quarter")
	k.Step(browse.Shown("#menu"), browse.Click("#menu"))
	k.Step(browse.Click("#menu-approvals"), browse.Shown("#quarters"))
	k.Step(browse.Click("#quarters li:first-child a"), browse.Shown("#quarters [aria-current]"))
	k.Step(browse.Click(`[data-export="csv"]`))
	k.Done(4)

	report := string(must1(os.ReadFile(downloaded(d, "approvals.csv"))))
	if quarter() != began { // the votes are in the quarter that has just ended
		d.Do(browse.Click("#quarters li:nth-child(2) a"), browse.Click(`[data-export="csv"]`))
		report += string(must1(os.ReadFile(downloaded(d, "approvals.csv"))))
	}
	d.Contains(report, "Request ID,Request,", "Done,officer-1,Approved,", "Done,officer-2,Approved,")
	d.Contains(d.Fetch("approvals/export"), "vault.example.lab", "for the vault", "Create the CA devices")
	if old := d.Fetch("approvals/export?format=csv&to=2020-03-31"); strings.Count(old, "\n") != 1 {
		d.T.Errorf("a quarter without requests:\n%s", old)
	}

	votes := d.Fetch("ledger/export?format=csv&actor=officer-2")
	if d.Contains(votes, "officer-2 approved Create the CA devices"); strings.Contains(votes, "officer-1") {
		d.T.Errorf("a search for one officer finds another:\n%s", votes)
	}

	d.Contains(d.Fetch("ledger/export?format=csv&op=events"), "invited audrey", "audrey registered passkeys",
		"User list version 1 took effect",
		"requested Activate the profile guarded", "officer-1, officer-2 gave the required approvals for",
		"Done: Create the CA devices",
		"created a report on issuer")
	d.Contains(d.Fetch("officers/export?format=csv"), "audrey,Auditor,No,Passkeys: 2", "Passkeys: 3")
	d.Contains(d.Fetch("certificates/export?format=csv&q=first.example"), "the console, by officer:", "CSR SHA-256")
}

func tokenGone(d *site.Desk) {
	d.Open("hsm")
	began, tokens := time.Now(), filepath.Join(d.S.Dir, "hsm", "beta", "tokens")
	if err := os.Rename(tokens, tokens+".gone"); err != nil {
		d.T.Fatal(err)
	}
	d.Do(browse.Shown(`[data-member="beta"][data-state="bad"] .remedy`))
	d.T.Logf("the open page shows the member as down after %s", time.Since(began).Round(100*time.Millisecond))
	starts := func() (n int) {
		page := d.Fetch("hsm/beta/live")
		if !strings.Contains(page, "</svg>Down<") || strings.Contains(page, "In sync") {
			d.T.Fatalf("the member does not stay down:\n%s", page)
		}
		return must1(strconv.Atoi(regexp.MustCompile(`\((\d+) starts?\)`).FindStringSubmatch(page)[1]))
	}
	first := starts()
	await.Until(d.T, "its worker was restarted twice", func() bool { return starts() >= first+2 })

	d.Line().Run(0, "hsm", "fence", "beta", "--reason", "gone")
	d.Contains(d.Line().Run(1, "hsm", "remove", "beta"), "holds the only copy of key lonely")
}
