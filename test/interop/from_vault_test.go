package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"chancery/test/kit/loopback"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestFromVault moves a PKI mount of a real Vault, as docs/migrating/from-vault.md describes.
func TestFromVault(t *testing.T) {
	tier.Real(t)

	if _, err := exec.LookPath("vault"); err != nil {
		t.Skip("there is no vault; make test-all installs what it can")
	}

	t.Parallel()

	s := site.NewKMS(t, "", "")
	loopback.Run(t, loopback.Script{
		Text: string(must1(os.ReadFile("testdata/from-vault.sh"))), Dir: t.TempDir(), Reach: []string{s.HTTPS, s.HTTP},
		Env: []string{"PATH=" + filepath.Dir(program.Chancery) + ":" + os.Getenv("PATH"), "SITE=" + s.Dir, "SERVER=" + s.URL("")},
	})
	s.AuditVerify()
}
