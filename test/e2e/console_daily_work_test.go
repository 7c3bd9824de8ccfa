package e2e

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// dailyWork is what an administrator does each day, in a real browser: a certificate is found by its PEM and its proof
// downloaded; what a search finds is revoked; a key gets a policy by which officers decide, and a signature that someone asks
// for is approved.
func dailyWork(t *testing.T, s *site.Site, b *site.Browser, base string) {
	line := site.CommandLine{T: t, S: s}
	c, token := s.Client(), s.Token()
	one, err := s.Issue(c, token, "found.example.lab")
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(one.Certificate)
	if err != nil {
		t.Fatal(err)
	}
	b.Do(browse.Open(base+"certificates"), browse.Shown("#q"))
	b.JS(`document.getElementById('q').value = ` + string(text) + `; document.querySelector('.search button').click()`)
	b.Do(browse.Shown(`#results [data-rows="1"]`), browse.Click("#results tbody a"), browse.Shown("#grounds"))
	if page := b.Text("#main"); !strings.Contains(page, one.Serial) || !strings.Contains(page, "POST /api/v1/certificates by") ||
		!strings.Contains(page, "extKeyUsage") {
		t.Errorf("the page of the certificate:\n%s", page)
	}
	await.Until(t, "the certificate has a proof", func() bool { // its checkpoint follows within seconds
		status, _ := s.Get(c, "/api/v1/certificates/"+one.Serial+"/proof")
		return status == 200
	})
	b.JS(
		`fetch(document.querySelector('a[href$="/proof.json"]').href).then(r => r.text()).then(text => document.body.dataset.proof = text)`)
	b.Do(browse.Shown(`body[data-proof]`))
	dir := t.TempDir()
	_, bare := s.Get(c, "/api/v1/certificates/"+one.Serial+"/proof")
	for name, text := range map[string]string{"bundle": attribute(b, "body", "data-proof"), "bare": bare, "cert": one.Certificate} {
		write(t, dir, name, []byte(text))
	}
	program.VerifyExport(t, 0, dir+"/bundle", dir+"/cert")
	program.VerifyExport(t, 0, "--keys-from", dir+"/bundle", dir+"/bare", dir+"/cert")
	program.VerifyExport(t, 1, dir+"/bare")
	program.VerifyExport(t, 7, "--keys-from", dir+"/bundle", dir+"/bare", s.Dir+"/root.pem")

	b.Do(browse.Open(base+"certificates?q=other+state:good"), browse.Shown("#revoke-found"), browse.Click("#revoke-found"),
		browse.Shown("#do-bulk"))
	b.Do(browse.Click(`#why [value="keyCompromise"]`))
	b.Do(browse.Click("#do-bulk"), browse.Shown(`#bulk-done[data-revoked="3"]`))

	b.Do(browse.Open(base+"policies/signing/document/edit?view=text"), browse.Shown("#draft"))
	b.JS(`document.getElementById('document').value = '{"approval": true, "checked": false}'`)
	b.Do(browse.Click("#draft"), browse.Click("#ask"), browse.Shown("#vote-rows"))
	s.Approve(b.RequestID())

	sum := sha256.Sum256([]byte("a contract"))
	var asked struct{ ID string }
	statement := map[string]any{"format": "cms", "hash": "sha256", "digest": sum[:], "artefact": sum[:], "size": 10}
	if status, err := s.API(c, token, "POST", "/api/v1/sign/attributes", map[string]any{
		"key": "document", "statement": statement, "reason": "contract of 2027",
	}, &asked); status != 202 {
		t.Fatalf("asking for a signature: %d %v", status, err)
	}
	b.Do(browse.Open(base+"signing"), browse.Shown(`#main a[href$="`+asked.ID+`"]`),
		browse.Click(`#main a[href$="`+asked.ID+`"]`), browse.Shown(".words"))
	if words := b.Text(".words"); !strings.Contains(words, hex.EncodeToString(sum[:])) {
		t.Errorf("the request in words: %s", words)
	}
	b.Do(browse.Click("#approve"), browse.Shown(`#vote-rows[data-votes="1"]`))
	line.Run(0, append([]string{"approve", "sign", asked.ID}, line.Officer("officer-1")...)...)
	await.Until(t, "the proposal is done", func() bool { return strings.Contains(line.Run(0, "approve", "show", asked.ID), ", done") })
	b.Do(browse.Open(base+"signing"), browse.Shown(`#made`))
	if page := b.Text("#main"); !strings.Contains(page, "document") {
		t.Errorf("the signature is not listed: %s", page)
	}
}

// attribute returns an attribute of the first element that fits.
func attribute(b *site.Browser, selector, name string) string {
	b.T.Helper()
	v, err := chromedp.Run(b.Ctx, chromedp.Evaluate[string](`document.querySelector('`+selector+`').getAttribute('`+name+`')`))
	if err != nil {
		b.T.Fatal(err)
	}
	return v
}
