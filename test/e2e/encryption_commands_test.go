package e2e

import (
	"bytes"
	"encoding/base64"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"chancery/kms/blob"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// The commands of encryption exit with 0 only if they did what was asked.
func TestEncryptionCommands(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.NewKMS(t, "", "")
	s.Generate("orders", "sealing", "HMAC-256")
	app := s.Machine("app", "sealer", "opener")
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	read := func(name string) []byte { return must1(os.ReadFile(in(name))) }
	says := func(code int, text string, args ...string) {
		t.Helper()
		if out := s.Command(code, args...); !strings.Contains(out, text) {
			t.Errorf("%s does not say %q:\n%s", args, text, out)
		}
	}
	plain := bytes.Repeat([]byte("dump"), 1<<18)
	write(t, dir, "dump", plain)
	s.Command(0, "encrypt", in("dump"), "--key", "orders", "--encryption-context", "customer=42")

	t.Step("a required context must match", func() {
		s.Command(0, "decrypt", in("dump.sealed"), "--encryption-context", "customer=42", "--out", in("matching"))
		if !bytes.Equal(read("matching"), plain) {
			t.Error("the plaintext differs")
		}
		says(7, "customer=43", "decrypt", in("dump.sealed"), "--encryption-context", "customer=43", "--out", in("other"))
	})

	t.Step("a signal leaves no file", func() {
		// Under nohup, the commands would inherit that SIGHUP is ignored. They inherit no handler, so they then have the default.
		if signal.Ignored(syscall.SIGHUP) {
			hangups := make(chan os.Signal, 1)
			signal.Notify(hangups, syscall.SIGHUP)
			defer signal.Stop(hangups)
		}

		for _, sent := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGKILL} {
			leavesNothing(t, s.Site, sent, plain, "encrypt", "-", "--key", "orders")
			leavesNothing(t, s.Site, sent, read("dump.sealed")[:len(plain)], "decrypt", "-")
		}
	})

	var lines []string
	for range 20 {
		lines = append(lines, app.Do("transit/encrypt/orders", members{"plaintext": "aGk="}).Data["ciphertext"].(string))
	}
	bound := app.Seals(1)
	s.Decided("key", "rotate", "orders")
	pending := func(sealed []byte) bool {
		return strings.Contains(s.Command(0, "encryption", "pending", "orders"), blob.Find(sealed)[0])
	}

	t.Step("a policy is judged before the vote", func() {
		write(t, dir, "policies/sealing/orders.json", []byte(`{"oldest_version": 20}`))
		says(1, "oldest_version 20 would stop key orders", "apply", "-f", in("policies"), "--plan")

		write(t, dir, "policies/sealing/orders.json", []byte(`{"oldest_version": 2}`))
		const warning = "ciphertexts that were not re-encrypted: 26"
		out := s.Command(5, "apply", "-f", in("policies"))
		if !strings.Contains(out, "oldest_version: 2 (new)") || !strings.Contains(out, warning) {
			t.Errorf("the requester reads:\n%s", out)
		}

		id := regexp.MustCompile(`approve sign (\w+)`).FindStringSubmatch(out)[1]
		says(0, warning, "approve", "show", id)
		says(0, `"oldest_version": 2`, "approve", "show", id)
	})
	t.Step("no line is sent before all have the right form", func() {
		write(t, dir, "list", []byte(strings.Join(lines, "\n")+"\nsum of the column\n"))
		says(7, "line 21", "reencrypt", in("list"), "--to", "orders", "--out", in("new"))
		if !pending([]byte(lines[0])) {
			t.Error("the first line was resealed")
		}
	})
	t.Step("a list that fails keeps its new ciphertexts", func() {
		lacksContext := base64.StdEncoding.EncodeToString(bound)
		write(t, dir, "list", []byte(lacksContext+"\r"+strings.Join(lines, "\r")))
		says(7, "with 15 new ciphertexts", "reencrypt", in("list"), "--to", "orders", "--out", in("new"))

		files := must1(filepath.Glob(in("new*")))
		if len(files) != 1 || !strings.Contains(files[0], "new.partial") {
			t.Fatalf("it leaves %v", files)
		}

		kept := strings.Fields(string(must1(os.ReadFile(files[0]))))[1:]
		stillPending := s.Command(0, "encryption", "pending", "orders")
		for i, old := range lines {
			if strings.HasPrefix(kept[i], "vault:v2:") == strings.Contains(stillPending, blob.Find([]byte(old))[0]) {
				t.Errorf("line %d is now %.12s, and the list of pending ciphertexts disagrees", i+2, kept[i])
			}
		}
	})
	t.Step("sealed files and binary ciphertexts are resealed", func() {
		s.Command(0, "reencrypt", in("dump.sealed"), "--to", "orders", "--out", in("new.sealed"))
		write(t, dir, "binary", bound)
		s.Command(0, "reencrypt", in("binary"), "--to", "orders", "--encryption-context", "customer=jane-canary,a=bc",
			"--out", in("new.binary"))
		if pending(read("dump.sealed")) || pending(bound) {
			t.Error("they are still pending")
		}

		s.PutInForce(map[string]string{"sealing/orders": `{"oldest_version": 2}`})
		says(1, "retired", "decrypt", in("dump.sealed"), "--out", in("old"))

		s.Command(0, "decrypt", in("new.sealed"))
		if !bytes.Equal(read("new"), plain) {
			t.Error("the resealed file has another content")
		}
		app.Opens(read("new.binary"))
	})
	t.Step("the name of the key stops it, although its first version is retired", func() {
		says(0, "No version of orders encrypts or decrypts", "key", "disable", "orders")
		app.Fails("Disabled", "Decrypt", site.ToDecrypt(read("new.binary")))
		s.Command(0, "key", "enable", "orders")
		app.Opens(read("new.binary"))
		says(0, "retired", "key", "versions", "orders")
	})
}

// leavesNothing signals a command that has read most of its input, and waits for the rest.
func leavesNothing(t testing.TB, s *site.Site, signal syscall.Signal, input []byte, args ...string) {
	t.Helper()

	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), program.Chancery, append(args, "--out", dir+"/out", "--dir", s.Dir)...)
	pipe := must1(cmd.StdinPipe())
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	must1(pipe.Write(input)) // far more than a pipe holds
	if err := cmd.Process.Signal(signal); err != nil {
		t.Fatal(err)
	}

	ended := make(chan error)
	go func() { ended <- cmd.Wait() }()
	err := next(t, ended)
	if left := must1(os.ReadDir(dir)); err == nil || len(left) > 0 {
		t.Errorf("%s after %v: it ends with %v, and leaves %v", args[0], signal, err, left)
	}
}
