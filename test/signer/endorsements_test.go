package signer

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

func TestPeopleEncryptOnlyToEndorsedKeys(whole *testing.T) {
	whole.Parallel()
	p := site.NewWithSigner(whole)
	t := story.Of(whole)
	p.Found()

	right := digestAfter(t, "Fingerprint", p.Signer(0, "status"))
	wrong := strings.Repeat("ab", 32)
	wrapping := filepath.Join(p.Dir, "wrap.pem")
	session := func(more ...string) []string {
		return append([]string{"key", "import-session", "--hsm", "alpha", "--out", wrapping}, more...)
	}

	t.Step("a wrapping key is written only for the right fingerprint", func() {
		p.Says(2, "64 hex digits", session("--signer", "")...)
		p.Says(7, "a signer that you do not know", session("--signer", wrong)...)
		_, err := os.Stat(wrapping)
		expect.ErrorIs(t, "the file of a refused key", err, fs.ErrNotExist)

		p.Says(0, "give --signer each time", session("--signer", wrong, "--signer", strings.ToUpper(right))...)
		p.Run(0, "key", "import-session", "--close")
		p.Says(0, "was not checked", session()...)
		p.Run(0, "key", "import-session", "--close")
	})

	t.Step("and so is a share given", func() {
		entry := p.NewToken("vault")
		p.HSMs += strings.Replace(entry, "pin: file:"+p.TokenFile("vault", "pin"), "pin: \"shares:\"\n      role: offline", 1)
		p.Reconfigure()
		p.Act("hsm", "add", "vault")
		p.Run(5, "hsm", "activate", "vault", "--reason", "a test", "--no-wait")

		share := func(officer, fingerprint string) []string {
			key := filepath.Join(p.Dir, officer+".pem")
			return []string{"hsm", "share", "vault", "--officer", officer, "--officer-key", key, "--signer", fingerprint}
		}
		p.Says(7, "Nothing was encrypted", share("alice", wrong)...)
		p.Says(0, "0 of 2 received", "hsm", "ceremonies")

		p.Run(0, share("alice", right)...)
		p.Run(0, share("bob", right)...)
		awaitState(p, "vault", "up")
	})

	t.Step("a login remembers the fingerprint, also when it is renewed", func() {
		home := []string{"CHANCERY_CONFIG_DIR=" + filepath.Join(p.Dir, "home")}
		logIn := func() {
			program.Must(t, home, p.Bin, "login", p.S.URL(""), "--roots", p.Dir+"/root.pem", "--token-file", p.Dir+"/admin.token")
		}
		logIn()
		program.Must(t, home, p.Bin, session("--signer", right)...)
		p.Run(0, "key", "import-session", "--close")
		logIn()

		p.StopSigner(syscall.SIGTERM)
		program.Must(t, nil, "rm", filepath.Join(p.Folder.Private(), "identity.key"))
		p.StartSigner()
		awaitState(p, "vault", "inactive")
		awaitState(p, "alpha", "up")

		out, code := program.Run(t, home, p.Bin, session()...)
		expect.Equal(t, "the exit code for another signer", code, 7)
		expect.Contains(t, "the refusal", out, "a signer that you do not know")
	})
}
