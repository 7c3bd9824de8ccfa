package e2e

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/webauthn"
	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

func TestKeyPage(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.UseMovableClock()
	s.Start()
	d := &site.Desk{Browser: site.NewBrowser(t), S: s, Base: site.ConsoleURL(s)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	d.StayConfirmed()
	d.Do(chromedp.EmulateViewport(1280, 900))
	approve := func() (id string) {
		id = path.Base(d.Script("location.pathname"))
		d.Open("keys") // the page of a request reloads when it is decided
		s.Approve(id)
		return id
	}
	ask := func(button string) (id string) {
		d.Do(browse.Click(button), browse.Shown("#ask"), browse.Click("#ask"), browse.Shown("#vote-rows"))
		return approve()
	}
	text := func(page string, parts ...string) {
		t.Helper()
		d.Open(page)
		d.Contains(d.Text("#main"), parts...)
	}

	t.Step("the purpose chooses the algorithm", func() {
		d.Open("sealing")
		d.Do(browse.Click("#new-key"), browse.Shown("#name"), site.Enter("#name", "orders"))
		ask("#draft")
		d.Open("keys/new")
		d.Do(site.Enter("#name", "release"), browse.Click(`[name="purpose"][value="code"]`),
			browse.Until(`document.getElementById('algorithm').textContent.includes('RSA-3072')`))
		ask("#draft")
		s.Command(0, "sign", s.TempFile("a.txt", "one"), "--key", "release")
		await.Until(t, "the key is backed up", func() bool {
			_, code := s.Try("encrypt", s.TempFile("b.txt", "two"), "--key", "orders")
			return code == 0
		})
	})
	t.Step("a rotation takes three steps", func() {
		for _, name := range []string{"release", "orders"} {
			text("keys/" + name)
			k := d.Task("rotate a key")
			k.Step(browse.Click("#rotate-key"), browse.Shown("#draft"))
			k.Step(browse.Click("#draft"), browse.Shown("#ask"))
			k.Step(browse.Click("#ask"), browse.Shown("#vote-rows"))
			k.Done(3)
			text("approvals/"+approve(), "The versions of "+name+" were updated")
		}

		d.Open("keys/release/schedule")
		ask("#draft")
		text("keys/release/versions", "Every 90 days", "Prepared", "Current", "Previous")
		text("keys", "release", "orders", "Show internal keys")
	})
	t.Step("an earlier version is retired and destroyed", func() {
		for _, act := range []string{"retire", "destroy"} {
			d.Open("keys/release/versions")
			d.Do(browse.Click(`[data-version="1"] a[href$="/`+act+`"]`), browse.Shown("#users"), site.Enter("#reason", "replaced"))
			ask("#do-act")
		}
		text("keys/release/copies?version=1", "This key is no longer on any HSM")
	})
	t.Step("a key is exported", func() {
		recipient := must1(rsa.GenerateKey(rand.Reader, 2048))
		public := pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: must1(x509.MarshalPKIXPublicKey(recipient.Public()))})
		d.Open("keys/release")
		d.Do(browse.Click("#export-key"), browse.Shown("#recipient"), site.Enter("#recipient", string(public)))
		id := ask("#draft")
		text("approvals/"+id, "Download encrypted key")
		d.Contains(d.Script(fmt.Sprintf("fetch(%q).then(r => r.headers.get('Content-Type'))", d.Base+"exported-keys/"+id)), "octet-stream")

		text("keys/release", "This key was exported")
		text("keys/release/copies", "This key was exported")
		text("keys/orders.v2/export", "can decrypt all that version 2 of orders")
	})
	t.Step("keys of each form are imported", func() {
		dir := t.TempDir()
		write(t, dir, "key.bin", []byte("thirty-two bytes of the old KMS."))

		for _, purpose := range []string{"code", "sealing", "issuer"} {
			program.Must(t, nil, "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
				"-subj", "/CN=Old CA", "-keyout", filepath.Join(dir, "key.pem"), "-out", filepath.Join(dir, "ca.pem"))
			d.Open("keys")
			d.Do(browse.Click("#import-key"), browse.Shown("#begin"))
			d.Script(fmt.Sprintf("document.getElementById('purpose').value = %q", purpose))
			d.Do(browse.Click("#begin"), browse.Shown("#wrapped"))

			script := exec.CommandContext(t.Context(), "sh", "-c", d.Script("document.querySelector('form pre code').textContent"))
			script.Dir = dir
			d.Do(site.Enter("#wrapped", string(must1(script.Output()))), site.Enter("#name", "old-"+purpose))
			text("approvals/"+ask("#draft"), "Key old-"+purpose+" was imported")
		}

		text("keys/old-code", "Usable")
		d.Contains(s.Command(0, "key", "attributes", "old-issuer"), "CN=Old CA")

		await.Until(t, "the imported key is backed up and encrypts", func() bool {
			_, code := s.Try("encrypt", s.TempFile("c.txt", "three"), "--key", "old-sealing")
			return code == 0
		})
	})
	t.Step("the ledger names who encrypted, over all versions", func() {
		text("ledger/find?key=orders", "Generate data key", "admin token", " results")
		text("keys/issuing/disable", "signs no certificates", "CRL")
		text("keys/issuing/activity", "Sign certificate")
		text("keys/orders/access", "Who has access")
		text("keys/orders/copies", "Backup")
		text("signing", "None (no policy)", "admin token")
		if text("certificates?q=release"); strings.Contains(d.Text("#results"), "://") {
			t.Error("a certificate for code is listed as a URL")
		}
	})
	t.Step("who used it last month takes four steps on a phone", func() {
		now := time.Now().UTC()
		s.SetClock(time.Date(now.Year(), now.Month()+1, 3, 12, 0, 0, 0, time.UTC))
		await.Until(t, "the server answers at that time", func() bool { _, code := s.Try("whoami"); return code == 0 })
		d.SignIn(d.Base)
		d.Do(chromedp.EmulateViewport(390, 800))

		k := d.Task("who used this key last month")
		k.Step(browse.Click("#menu"))
		k.Step(browse.Click("#menu-keys"), browse.Shown(`[data-key="orders"]`))
		k.Step(browse.Click(`[data-key="orders"] a`), browse.Shown("#period-last-month"))
		k.Step(browse.Click("#period-last-month"), browse.Shown("#total"))
		k.Done(4)
		d.Contains(d.Text("#main"), "admin token", "Generate data key")
	})
	d.Clean()
}
