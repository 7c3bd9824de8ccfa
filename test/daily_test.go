package test

import (
	"crypto/sha256"
	"encoding/json"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
)

// js runs script in the page.
func (b *browser) js(script string) {
	b.t.Helper()
	b.do(doing(script))
}

// dailyWork is what an administrator does each day, in a real browser: a certificate is found by its PEM and its proof
// downloaded; what a search finds is revoked; a key gets a policy by which officers decide, and a signature that someone asks
// for is approved.
func dailyWork(t *testing.T, s *site, b *browser, base string) {
	line := commandLine{t, s}
	c, token := s.client(), s.token()
	one, err := s.issue(c, token, "found.example.lab")
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(one.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate(base+"certificates"), browse.Shown("#q"))
	b.js(`document.getElementById('q').value = ` + string(text) + `; document.querySelector('.search button').click()`)
	b.do(browse.Shown(`#results [data-rows="1"]`), browse.Click("#results tbody a"), browse.Shown("#grounds"))
	if page := b.text("#main"); !strings.Contains(page, one.Serial) || !strings.Contains(page, "POST /api/v1/certificates by") ||
		!strings.Contains(page, "extKeyUsage") {
		t.Errorf("the page of the certificate:\n%s", page)
	}
	await.Until(t, "the certificate has a proof", func() bool { // its checkpoint follows within seconds
		status, _ := s.get(c, "/api/v1/certificates/"+one.Serial+"/proof")
		return status == 200
	})
	b.js(
		`fetch(document.querySelector('a[href$="/proof.json"]').href).then(r => r.text()).then(text => document.body.dataset.proof = text)`)
	b.do(browse.Shown(`body[data-proof]`))
	dir := t.TempDir()
	_, bare := s.get(c, "/api/v1/certificates/"+one.Serial+"/proof")
	for name, text := range map[string]string{"bundle": b.attribute("body", "data-proof"), "bare": bare, "cert": one.Certificate} {
		write(t, dir, name, []byte(text))
	}
	verifyExport(t, 0, dir+"/bundle", dir+"/cert")
	verifyExport(t, 0, "--keys-from", dir+"/bundle", dir+"/bare", dir+"/cert")
	verifyExport(t, 1, dir+"/bare")
	verifyExport(t, 7, "--keys-from", dir+"/bundle", dir+"/bare", s.dir+"/root.pem")

	b.do(chromedp.Navigate(base+"certificates?q=other+state:good"), browse.Shown("#revoke-found"), browse.Click("#revoke-found"),
		browse.Shown("#do-bulk"))
	b.js(`document.getElementById('why').value = 'keyCompromise'`)
	b.do(browse.Click("#do-bulk"), browse.Shown(`#bulk-done[data-revoked="3"]`))

	b.do(chromedp.Navigate(base+"policies/signing/document/edit?view=text"), browse.Shown("#draft"))
	b.js(`document.getElementById('document').value = '{"approval": true}'`)
	b.do(browse.Click("#draft"), browse.Click("#ask"), browse.Shown("#vote-rows"))
	s.approve(b.text("#proposal-id"))

	sum := sha256.Sum256([]byte("a contract"))
	var asked struct{ ID string }
	statement := map[string]any{"format": "cms", "hash": "sha256", "digest": sum[:], "artefact": sum[:], "size": 10}
	if status, err := s.api(c, token, "POST", "/api/v1/sign/attributes", map[string]any{
		"key": "document", "statement": statement, "reason": "contract of 2027",
	}, &asked); status != 202 {
		t.Fatalf("asking for a signature: %d %v", status, err)
	}
	b.do(chromedp.Navigate(base+"signing"), browse.Shown(`#main a[href$="`+asked.ID+`"]`),
		browse.Click(`#main a[href$="`+asked.ID+`"]`), browse.Shown(".words"))
	if words := b.text(".words"); !strings.Contains(words, "10 bytes") {
		t.Errorf("the request in words: %s", words)
	}
	b.do(browse.Click("#approve"), browse.Shown(`#vote-rows[data-votes="1"]`))
	line.run(0, append([]string{"approve", "sign", asked.ID}, line.officer("officer-1")...)...)
	await.Until(t, "the proposal is done", func() bool { return strings.Contains(line.run(0, "approve", "show", asked.ID), ", done") })
	b.do(chromedp.Navigate(base+"signing"), browse.Shown(`#made`))
	if page := b.text("#main"); !strings.Contains(page, "document") {
		t.Errorf("the signature is not listed: %s", page)
	}
}

// attribute returns an attribute of the first element that fits.
func (b *browser) attribute(selector, name string) string {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](`document.querySelector('`+selector+`').getAttribute('`+name+`')`))
	if err != nil {
		b.t.Fatal(err)
	}
	return v
}
