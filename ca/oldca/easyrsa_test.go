package oldca_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/ca/oldca"
	"chancery/test/kit/tier"
)

// easy-rsa keeps certificates in folders of its own, and moves what it revokes.
func TestEasyRSA(t *testing.T) {
	tier.Real(t)

	const program = "/usr/share/easy-rsa/easyrsa"
	if _, err := os.Stat(program); err != nil {
		t.Skip("easy-rsa is not installed")
	}

	dir := t.TempDir()
	pki := filepath.Join(dir, "pki")
	for _, args := range []string{
		"init-pki", "build-ca nopass", "build-client-full good nopass", "build-client-full gone nopass", "revoke gone superseded",
	} {
		cmd := exec.Command(program,
			append([]string{"--batch", "--pki-dir=" + pki, "--use-algo=ec", "--curve=prime256v1"}, strings.Fields(args)...)...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("easyrsa %s: %v\n%s", args, err, out)
		}
	}

	got := map[string]bool{}
	err := oldca.Read(oldca.OpenSSL, pki, func(c *oldca.Certificate, m *oldca.Mistake) error {
		if m != nil || c.DER == nil {
			t.Errorf("Read yields %+v and the mistake %+v, want a whole certificate", c, m)
			return nil
		}
		got[map[bool]string{true: "good", false: "gone"}[c.RevokedAt.IsZero()]] = true
		return nil
	})
	if err != nil || len(got) != 2 {
		t.Errorf("Read found %v, %v; want a good certificate and one that is gone", got, err)
	}
}
