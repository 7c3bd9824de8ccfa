package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/test/kit/await"
	"chancery/test/kit/browse"
	"chancery/test/kit/site"
)

func TestOneLinkAndOnePasskeySignIn(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	b := site.NewBrowser(t)
	b.Authenticator(webauthn.AuthenticatorTransportInternal)
	task := b.Task("from the start to signed in")
	task.Step()
	s.Start()
	link := site.LinkIn(t, s.Banner)
	task.Step(browse.Open(link))
	task.Step(browse.Click("#enter"), browse.Shown("#who"))
	task.Done(3)

	await.Until(t, "the backup token has every key and a manifest", func() bool {
		manifests, _ := filepath.Glob(filepath.Join(s.Dir, "backups", "*.manifest.json"))
		return len(manifests) > 0
	})
	id := s.Asked("key", "create", "orders", "--purpose", "sealing") // commands wait for the officers, as they always did
	b.Do(browse.Open(site.ConsoleURL(s)+"approvals/"+id), browse.Click("#dev-approve"))
	await.Until(t, "the request is done", func() bool { return strings.Contains(s.Command(0, "approve", "show", id), ", done") })
	s.Command(0, "encrypt", s.TempFile("note.txt", "hello"), "--key", "orders")
	b.Clean()

	stranger := site.NewBrowser(t)
	stranger.Do(browse.Open(link), browse.Shown("#problem"))
	s.Settled()
}

func TestDevApprovesEveryRequest(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	earlier := s.Asked("key", "create", "earlier", "--purpose", "code")
	s.Stop()
	s.Args = append(s.Args, "--approve")
	s.Start()
	if out := s.Command(0, "approve", "show", earlier); !strings.Contains(out, ", done") {
		t.Errorf("a request of the last start still waits:\n%s", out)
	}
	s.Command(0, "key", "create", "orders", "--purpose", "sealing")
	s.Command(0, "encrypt", s.TempFile("note.txt", "hello"), "--key", "orders")
	s.Stop()

	s.Args = s.Args[:len(s.Args)-1]
	s.Start()
	s.Asked("key", "create", "later", "--purpose", "code")
	if out := s.Command(0, "hsm", "backup", "dev-backup", "--verify", "--out", t.TempDir()); !strings.Contains(out, "manifest") {
		t.Errorf("the backup token lacks keys:\n%s", out)
	}
	s.Settled()
}

func TestWaitingPasskeyIsToldSo(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	b := site.NewBrowser(t)
	b.Authenticator(webauthn.AuthenticatorTransportInternal)
	line := site.CommandLine{T: t, S: s}
	b.Do(browse.Open(site.LinkIn(t, line.Run(0, "people", "invite", "ada", "--role", "administrator"))),
		browse.Click("#as-in-production summary"), browse.Click("#make"),
		browse.Click("#alone"), browse.Click("#finish"), browse.Shown("#waiting"))

	b.Do(browse.Open(site.ConsoleURL(s)+"sign-in"), browse.Click("#sign-in"), browse.Shown("#waiting"))
	id := b.Text("#proposal-id")
	if page := b.Text("#waiting"); !strings.Contains(page, "0 of 2") || !strings.Contains(page, "approve sign "+id) {
		t.Errorf("the page says neither how things stand nor what to do:\n%s", page)
	}
	line.Run(0, append([]string{"approve", "sign", id}, line.Officer("officer-1")...)...)
	b.Do(browse.Until(`document.querySelector('#approvals').textContent.includes('1 of 2')`))
	line.Run(0, append([]string{"approve", "sign", id}, line.Officer("officer-2")...)...)
	b.Do(browse.Click("#sign-in"), browse.Shown("#who"))
	b.Clean()
}
