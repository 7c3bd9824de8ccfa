package interop

import (
	"crypto/sha1"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"chancery/internal/certfile"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// wine runs programs for Windows, in a folder and with a Windows installation of their own.
type wine struct {
	t   testing.TB
	dir string
	env []string

	enter string // a script that runs its arguments where Wine is installed
}

func newWine(t testing.TB) *wine {
	if runtime.GOARCH != "amd64" {
		t.Skip("Wine does not emulate a processor")
	}
	root := testingPackages(t, "wine")
	overlayLibraries(t, root) // it skips the test where there are no overlay mounts

	w := &wine{t: t, dir: t.TempDir()}
	w.enter = site.SecretFile(t, t.TempDir(), "enter", fmt.Sprintf(`set -e
mount -t overlay -o 'lowerdir=%[1]s/usr/share:/usr/share' overlay /usr/share
mount -t overlay -o 'lowerdir=%[1]s/usr/lib:/usr/lib' overlay /usr/lib
unset TMPDIR DISPLAY # Debian's Wine 10 aborts if TMPDIR is set
cd '%[2]s'
exec "$@"`, root, w.dir))

	// Without these libraries, Wine does not offer to download Mono and Gecko.
	prefix := t.TempDir()
	w.env = []string{"WINEPREFIX=" + prefix, "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml,winemenubuilder.exe="}

	// Installing the package would have put this library in its place.
	system32 := filepath.Join(prefix, "drive_c", "windows", "system32")
	expect.ErrorIs(t, "creating system32", os.MkdirAll(system32, 0o755), nil)
	site.CopyFile(t, filepath.Join(root, "usr/x86_64-w64-mingw32/lib/zlib1.dll"), filepath.Join(system32, "zlib1.dll"))

	// A server that stays saves each command the start of Windows' services. They must not inherit a command's pipes.
	t.Cleanup(func() { w.shell("/usr/lib/wine/wineserver64 -k; /usr/lib/wine/wineserver64 -w") })
	if out, code := w.shell("/usr/lib/wine/wineserver64 -p >boot.log 2>&1; /usr/lib/wine/wine64 wineboot -i >>boot.log 2>&1"); code != 0 {
		t.Fatalf("wineboot: exit code %d: %s%s", code, out, w.read("boot.log"))
	}
	return w
}

func (w *wine) inside(args ...string) (out string, code int) {
	return program.Run(w.t, w.env, "unshare", append([]string{"--map-root-user", "--mount", "sh", w.enter}, args...)...)
}

func (w *wine) shell(line string) (out string, code int) { return w.inside("sh", "-c", line) }

// run runs a program, which must end with an exit code.
func (w *wine) run(want int, args ...string) string {
	w.t.Helper()
	out, code := w.inside(append([]string{"/usr/lib/wine/wine64"}, args...)...)
	if code != want {
		w.t.Fatalf("%s: exit code %d, want %d:\n%s", args, code, want, out)
	}
	return out
}

func (w *wine) path(name string) string { return filepath.Join(w.dir, name) }

// write writes a file that everybody can read.
func (w *wine) write(name, text string) {
	expect.ErrorIs(w.t, "writing "+name, os.WriteFile(w.path(name), []byte(text), 0o644), nil)
}

func (w *wine) read(name string) string {
	text, _ := os.ReadFile(w.path(name)) // a missing file fails the caller's comparison
	return string(text)
}

// TestWindows has an officer work with the program for Windows, against a real server.
func TestWindows(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	w := newWine(t)
	exe := program.ForWindows(t, "chancery")
	chancery := func(want int, args ...string) string {
		t.Helper()
		return w.run(want, append([]string{exe}, args...)...)
	}

	s := site.New(t)
	s.OwnGenesis = true // verify fetches the CRL that the issuer's certificate names
	s.Start()
	root := site.Certificate(t, filepath.Join(s.Dir, "root.pem"))
	fingerprint := fmt.Sprintf("%x", sha256.Sum256(root.Raw))
	server := s.URL("")

	t.Step("a command of the server says where it runs", func() {
		expect.Contains(t, "serve", chancery(2, "serve", "--config", "chancery.yaml"), "run it on the server")
	})
	t.Step("a CLI key is private, and a key that others can read is refused", func() {
		chancery(0, "people", "new-key", "dana", "--out", "dana.key")
		s.Decided("people", "add", "dana", "--public-key", w.path("dana.key.pub"),
			"--role", "crypto-officer", "--role", "registration-officer", "--role", "signer")

		w.write("open.key", w.read("dana.key"))
		out := chancery(4, "login", server, "--fingerprint", fingerprint, "--officer", "dana", "--officer-key", "open.key")
		expect.Contains(t, "the refusal", out, "icacls")
	})
	t.Step("the login is kept in the user's application data", func() {
		chancery(0, "login", server, "--fingerprint", fingerprint, "--officer", "dana", "--officer-key", "dana.key")
		expect.Contains(t, "whoami", chancery(0, "whoami"), "dana")
		expect.Contains(t, "the folder", w.run(0, "cmd", "/c", `dir /b %APPDATA%\chancery\contexts`), "current")
	})
	t.Step("the officer approves", func() {
		id := s.Asked("key", "create", "orders", "--purpose", "encryption")
		expect.Contains(t, "the vote", chancery(0, "approve", "sign", id, "--yes"), "1 of 2 approvals")
		s.Command(0, "approve", "sign", id, "--officer", "officer-1")
	})
	t.Step("a certificate is issued and renewed", func() {
		chancery(0, "cert", "issue", "laptop.example.org", "--out", "laptop")
		first := site.Certificate(t, w.path("laptop.pem"))
		expect.Contains(t, "cert show", chancery(0, "cert", "show", `.\laptop.pem`), "laptop.example.org")

		chancery(0, "cert", "renew", "laptop.pem", "--force", "--reload", `echo done> "reload done.txt"`)
		second := site.Certificate(t, w.path("laptop.pem"))
		expect.Equal(t, "the serial is the same", second.SerialNumber.Cmp(first.SerialNumber) == 0, false)
		expect.Contains(t, "the reload's file", w.read("reload done.txt"), "done")
	})
	t.Step("a renewal keeps a file with a key private", func() {
		expect.ErrorIs(t, "combining", os.WriteFile(w.path("both.pem"), []byte(w.read("laptop.pem")+w.read("laptop.key")), 0o600), nil)
		chancery(0, "cert", "renew", "both.pem", "--force")

		// Wine keeps what an ACL grants to everyone in the last digit of the mode.
		info, err := os.Stat(w.path("both.pem"))
		expect.ErrorIs(t, "stat", err, nil)
		expect.Equal(t, "the access of others", info.Mode().Perm()&0o007, 0)
		expect.Contains(t, "a timer", chancery(1, "cert", "renew", "both.pem", "--install-timer"), "as SYSTEM")
	})
	t.Step("a file is signed and verified", func() {
		w.write("notes.txt", "first\r\n")
		chancery(0, "sign", "notes.txt")
		chancery(0, "verify", "notes.txt")
		expect.Contains(t, "audit why", chancery(0, "audit", "why", "notes.txt"), "dana")

		w.write("notes.txt", "second\r\n")
		chancery(7, "verify", "notes.txt")
	})
	t.Step("the audit log is exported twice, and verified", func() {
		chancery(0, "audit", "export", "--out", "log")
		chancery(0, "audit", "export", "--out", "log")
		expect.Contains(t, "chancery-verify", w.run(0, program.ForWindows(t, "chancery-verify"), "--any-ledger", "log"), "OK")
	})
	t.Step("a root is installed in the store of the computer, and another is removed", func() {
		stored := func() string {
			return w.run(0, "reg", "query", `HKLM\Software\Microsoft\SystemCertificates\Root\Certificates`)
		}
		thumbprint := func(der []byte) string { return fmt.Sprintf("%X", sha1.Sum(der)) }

		chancery(0, "bootstrap", "--server", server, "--fingerprint", fingerprint, "--install")
		now := stored()
		expect.Contains(t, "the store", now, thumbprint(root.Raw))

		// When the next program opens the store, Wine 10 resets it to the roots of Linux. So only one of those can be removed.
		bundle, err := os.ReadFile("/etc/ssl/certs/ca-certificates.crt")
		expect.ErrorIs(t, "reading the roots of Linux", err, nil)
		ders, err := certfile.Certificates(bundle)
		expect.ErrorIs(t, "decoding them", err, nil)
		at := slices.IndexFunc(ders, func(der []byte) bool { return strings.Contains(now, thumbprint(der)) })
		if at < 0 {
			t.Fatal("the store has no root of Linux")
		}

		chancery(0, "bootstrap", "--fingerprint", fmt.Sprintf("%x", sha256.Sum256(ders[at])), "--uninstall")
		expect.Lacks(t, "the store", stored(), thumbprint(ders[at]))
	})
}
