package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/chromedp/chromedp"

	"chancery/test/kit/browse"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
)

// becomes waits until JavaScript in the page returns true.
func becomes(b *site.Browser, js string) {
	b.T.Helper()
	b.Do(browse.Until(js))
}

var workerProcess = regexp.MustCompile(`PID (\d+)`)

// memberInBrowser drains an HSM member, kills its worker and admits it again, with a page open that nobody loads again: it
// follows on its own, and its chart moves.
func memberInBrowser(t *testing.T, s *site.Site, b *site.Browser) {
	base := site.ConsoleURL(s)
	act := func(name, next string) {
		t.Helper()
		b.Do(browse.Click(`a[href$="/hsm/beta/`+name+`"]`), browse.Shown("#reason"), chromedp.SendKeys("#reason",
			name+" in a test"), browse.Click("#do-act"), browse.Shown(`a[href$="/hsm/beta/`+next+`"]`))
	}

	b.Do(browse.Open(base+"hsm/beta"), browse.Shown(`#live[data-live="on"]`))
	process := workerProcess.FindStringSubmatch(b.Text("#worker"))
	if process == nil {
		t.Fatalf("the page shows no worker: %q", b.Text("#worker"))
	}

	pid, _ := strconv.Atoi(process[1])
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}

	becomes(b, `/PID \d/.test(document.querySelector('#worker').textContent) && `+
		`!document.querySelector('#worker').textContent.includes('`+process[0]+` ')`)
	act("drain", "admit")
	if _, err := s.Issue(s.Client(), s.Token(), "drained.example.lab"); err != nil {
		t.Errorf("with a member drained: %v", err)
	}

	act("admit", "drain")
	becomes(b, `(window.before ??= document.querySelector('.chart .plot')?.innerHTML) !== undefined`)
	for i := range 6 {
		if _, err := s.Issue(s.Client(), s.Token(), "chart"+strconv.Itoa(i)+".example.lab"); err != nil {
			t.Fatal(err)
		}
	}

	becomes(b, `window.before !== document.querySelector('.chart .plot').innerHTML`)
	if text := b.Text("#main"); !strings.Contains(text, "drain in a test") || !strings.Contains(text, "officer:") {
		t.Errorf("the history does not say why and who:\n%s", text)
	}

	b.Do(browse.Click("#doctor"), browse.Shown("#steps"))
	if text := b.Text("#main"); !strings.Contains(text, "All checks passed") {
		t.Errorf("self-test:\n%s", text)
	}
}

// provenInBrowser finds the issuance of a certificate in the ledger, and has chancery-verify
// check the proof that the page gives.
func provenInBrowser(t *testing.T, s *site.Site, b *site.Browser, cert site.Issued) {
	base := site.ConsoleURL(s)
	outcome := fmt.Sprint("/console/ledger/", cert.Receipt.Index)
	b.Do(browse.Open(base+"ledger/find?certificate="+cert.Serial+"&outcome=done"), browse.Shown(`table[data-rows="1"]`),
		browse.Click(`tbody th a`), browse.Click(`#overlay dd a[href="`+outcome+`"]`), browse.Shown(`#overlay[data-page="`+outcome+`"]`),
		browse.Click("#show-way"), browse.Shown("svg.way"))
	expect.Contains(t, "the proof: panel", b.Text("#overlay"), "Verified against the signed root")

	bundle := b.Script(`fetch(document.getElementById('bundle').href).then(r => r.text())`)
	dir := t.TempDir()
	proof, pem := dir+"/entry.proof.json", dir+"/cert.pem"
	for name, text := range map[string]string{proof: bundle, pem: cert.Certificate} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	if v := program.VerifyExport(t, 0, proof, pem); len(v.Files) != 1 || v.Files[0].Index != cert.Receipt.Index {
		t.Errorf("the verifier found the files %+v, want one at entry %d", v.Files, cert.Receipt.Index)
	}

	broken(t, cert.Receipt.Index, "does not record it", proof, s.Dir+"/root.pem")
	changed := strings.Replace(bundle, `"proof":"c2sp.org/tlog-proof@v1\nextra Q0hMM`, `"proof":"c2sp.org/tlog-proof@v1\nextra Q0hMN`, 1)
	if changed == bundle {
		t.Fatalf("the bundle has another form: %.200s", bundle)
	}
	if err := os.WriteFile(proof, []byte(changed), 0o600); err != nil {
		t.Fatal(err)
	}
	broken(t, cert.Receipt.Index, "does not contain it", proof)
}
