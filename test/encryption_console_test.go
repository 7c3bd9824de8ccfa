package test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/kms/blob"
	"chancery/test/kit/browse"
)

// tracesInConsole goes through the pages of encryption in Chromium, after the key orders was rotated.
func (s *kmsSite) tracesInConsole(app kmsClient) {
	d := &desk{browser: newBrowser(s.t), s: s.site, base: consoleOf(s.site)}
	d.authenticator(webauthn.AuthenticatorTransportInternal)
	d.admitted(d.line(), linkIn(s.t, s.banner))
	d.signIn(d.base)
	sealed := app.seals(2)
	app.opens(sealed)
	d.contains(d.fetch("sealing"), "/console/sealing/orders", "/console/key-stores/aws")
	d.contains(d.fetch("sealing/orders"), "Version 2", "machine:backup", "Can be destroyed from")
	d.contains(d.fetch("sealing/orders/pending?version=2"), blob.Find(sealed)[0])

	const proofLink = `a[href*="proof.json"]`
	d.open("ciphertexts")
	d.script(fmt.Sprintf("document.getElementById('text').value = %q", blob.VaultText(sealed)))
	d.do(browse.Click("#main button.main"), browse.Shown(proofLink))
	if text := d.text("#main"); strings.Count(text, "machine:app") != 2 || strings.Count(text, "context.customer=jane-canary") != 2 {
		s.t.Errorf("the history of a ciphertext:\n%s", text)
	}
	file := filepath.Join(s.t.TempDir(), "proof.json")
	s.check(os.WriteFile(file, []byte(d.script("fetch(document.querySelector('"+proofLink+"').href).then(r => r.text())")), 0o600))
	d.contains(must(s.t, nil, must1(verifier()), file), "open by machine:app")

	d.stayConfirmed()
	d.open("key-stores/aws")
	var store struct {
		XksProxyAuthenticationCredential struct{ AccessKeyID, RawSecretAccessKey string }
	}
	s.check(json.Unmarshal([]byte(d.script(`fetch(location.href, {method: 'POST',
		body: new URLSearchParams(new FormData(document.getElementById('machine').form))}).then(r => r.text())`)), &store))
	app.credentials.AccessKeyID = store.XksProxyAuthenticationCredential.AccessKeyID
	app.credentials.SecretAccessKey = store.XksProxyAuthenticationCredential.RawSecretAccessKey
	app.opens(sealed)
	d.clean()
}
