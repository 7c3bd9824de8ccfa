package signclient_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/internal/exit"
	"chancery/signing/signclient"
	"chancery/test/fake/softsigner"
)

// An ML-DSA key needs no flags for CMS. It gives a file of another format a detached signature only on request.
func TestMLDSAKey(t *testing.T) {
	own := softsigner.NewUnder(t, "ML-DSA-87", "ML-DSA-65")
	for _, c := range []struct{ name, flag, ending, refused string }{
		{"notes.txt", "--format=auto", "", ""},
		{"notes.txt", "--format=cms-attached", ".p7m", ""},
		{"hello.ps1", "--detached", "", ""},
		{"hello.ps1", "--format=auto", "", "powershell"},
		{"notes.txt", "--format=jws", "", "jws"},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		if err := os.WriteFile(path, []byte("Write-Output 'hello'\r\n"), 0o600); err != nil {
			t.Fatal(err)
		}

		code, said := command(t, signclient.SignCommand(&server{t: t, shown: own, signs: own, mldsa: true}, "release"), path, c.flag)
		if c.refused != "" {
			if code != exit.Usage || !strings.Contains(said, "cannot sign the format "+c.refused+"; use the format cms") {
				t.Errorf("%v: exit code %d, want an error of usage that advises the format cms: %s", c, code, said)
			}
			continue
		}

		args := []string{path + c.ending, "--offline"}
		if c.ending != "" {
			args = append(args, c.flag)
		}
		if code, checked := command(t, signclient.VerifyCommand(named(own.RootFile(t))), args...); code != 0 {
			t.Errorf("%v: verify exits with %d, want 0:\n%s%s", c, code, said, checked)
		}
	}
}
