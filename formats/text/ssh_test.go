package text_test

import (
	"bytes"
	"crypto"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// allowed returns the file by which ssh-keygen and git know the signer.
func allowed(t *testing.T, s *signer) string {
	t.Helper()
	key, err := ssh.NewPublicKey(s.key.Public())
	if err != nil {
		t.Fatal(err)
	}
	return write(t, "allowed", append([]byte("releases@example.org "), ssh.MarshalAuthorizedKey(key)...))
}

func TestSSH(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		for _, hash := range []crypto.Hash{0, crypto.SHA512} {
			data := string(bytes.Repeat([]byte("data\n"), 99999))
			path := write(t, "release.tar", []byte(data))
			signature := sign(t, s, text.SSH{}, path, formats.Options{Hash: hash})
			verify := []string{
				"-Y", "verify", "-n", "file", "-f", allowed(t, s), "-I", "releases@example.org", "-s", write(t, "sig", signature),
			}
			if out, err := foreign(t, "openssh-client", data, "ssh-keygen", verify...); err != nil {
				t.Fatalf("ssh-keygen refuses the signature: %v: %s", err, out)
			}
			held(t, s, text.SSH{}, path, signature)

			if out, err := foreign(t, "openssh-client", data+"x", "ssh-keygen", verify...); err == nil {
				t.Errorf("ssh-keygen takes a changed file: %s", out)
			}
			tampered(t, text.SSH{}, write(t, "release.tar", []byte(data+"x")), signature)
		}
	})
}

// A commit is signed as git does it: the signature over the commit appears in its own header.
func TestSSHForGit(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		dir := t.TempDir()
		config := filepath.Join(dir, "config")
		if err := os.WriteFile(config,
			[]byte("[user]\nname = E\nemail = e@example.org\n[gpg]\nformat = ssh\n[gpg \"ssh\"]\nallowedSignersFile = "+allowed(t, s)+"\n"),
			0o600); err != nil {
			t.Fatal(err)
		}
		t.Setenv("GIT_CONFIG_GLOBAL", config)
		git := func(stdin string, args ...string) string {
			t.Helper()
			out, err := foreign(t, "git", stdin, "git", append([]string{"-C", dir}, args...)...)
			if err != nil {
				t.Fatalf("git %s: %v: %s", args, err, out)
			}
			return out
		}
		git("", "init", "-q")
		tree := strings.TrimSpace(git("", "mktree"))
		commit := git("", "cat-file", "commit", strings.TrimSpace(git("", "commit-tree", tree, "-m", "message")))
		signature := sign(t, s, text.SSH{}, write(t, "commit", []byte(commit)),
			formats.Options{Fields: map[string]string{"namespace": "git"}})

		header := "gpgsig " + strings.ReplaceAll(strings.TrimSpace(string(signature)), "\n", "\n ")
		signed := strings.Replace(commit, "\n\n", "\n"+header+"\n\n", 1)
		id := strings.TrimSpace(git(signed, "hash-object", "-t", "commit", "-w", "--stdin"))
		expect.Contains(t, "git verify-commit: output", git("", "verify-commit", id),
			`Good "git" signature for releases@example.org`)
		other := strings.TrimSpace(git(strings.Replace(signed, "message", "massage", 1), "hash-object", "-t", "commit", "-w", "--stdin"))
		if out, err := foreign(t, "git", "", "git", "-C", dir, "verify-commit", other); err == nil {
			t.Errorf("git takes a changed commit: %s", out)
		}
	})
}
