package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/kms/blob"
	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// tracesInConsole goes through the pages of encryption in Chromium, after the key orders was rotated.
func tracesInConsole(s *site.KMS, app site.KMSClient) {
	d := &site.Desk{Browser: site.NewBrowser(s.T), S: s.Site, Base: site.ConsoleURL(s.Site)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(s.T, s.Banner))
	d.SignIn(d.Base)
	sealed := app.Seals(2)
	app.Opens(sealed)
	d.Contains(d.Fetch("sealing"), "/console/keys/orders", "/console/key-stores/aws")
	d.Contains(d.Fetch("keys/orders/activity"), "backup (created by", "Decrypt")
	d.Contains(d.Fetch("sealing/orders/pending?version=2"), blob.Find(sealed)[0])

	warnsBeforeItStops(d)

	const proofLink = `a[href*="proof.json"]`
	d.Open("ciphertexts")
	d.Script(fmt.Sprintf("document.getElementById('text').value = %q", blob.VaultText(sealed)))
	d.Do(browse.Click("#main button.main"), browse.Shown(proofLink))
	if text := d.Text("#main"); strings.Count(text, "app (created by") != 2 || strings.Count(text, "context.customer=jane-canary") != 2 {
		s.T.Errorf("the history of a ciphertext:\n%s", text)
	}
	file := filepath.Join(s.T.TempDir(), "proof.json")
	s.Check(os.WriteFile(file, []byte(d.Script("fetch(document.querySelector('"+proofLink+"').href).then(r => r.text())")), 0o600))
	d.Contains(program.Must(s.T, nil, program.Verifier(s.T), "--any-ledger", file), "open by machine:app")

	d.StayConfirmed()
	d.Open("key-stores/aws")
	var store struct {
		XksProxyAuthenticationCredential struct{ AccessKeyID, RawSecretAccessKey string }
	}
	s.Check(json.Unmarshal([]byte(d.Script(`fetch(location.href, {method: 'POST',
		body: new URLSearchParams(new FormData(document.getElementById('machine').form))}).then(r => r.text())`)), &store))
	app.Credentials.AccessKeyID = store.XksProxyAuthenticationCredential.AccessKeyID
	app.Credentials.SecretAccessKey = store.XksProxyAuthenticationCredential.RawSecretAccessKey
	app.Opens(sealed)
	d.Clean()
}

// warnsBeforeItStops tries the two ordinary actions that can stop a working program, up to their last page.
func warnsBeforeItStops(d *site.Desk) {
	d.StayConfirmed()
	d.Contains(d.Fetch("keys/orders.v2"), `data-version="2"`)
	d.Contains(d.Fetch("keys/orders.v2/disable"), "Usage in the last 30 days", "app (created by")
	d.Open("policies/sealing/orders/edit")
	d.Do(site.Enter(`[name="f.sealers"]`, "machine:other/*"), browse.Shown("#preview .problem"))
	d.Contains(d.Text("#preview"), "machine:app/admin-token would be refused")
	d.Do(browse.Click("#draft"), browse.Shown("#ask"))
	d.Contains(d.Text("#main"), "machine:app/admin-token would be refused")
}
