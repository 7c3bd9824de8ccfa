package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/site"
)

// The whole machine is rolled back to yesterday, so that database, journals and tokens agree and nobody can notice. What was
// issued since is still out there: it can be revoked by its own bytes, and the last CRL brings back what it says.
func TestPutBack(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	client, token := s.Client(), s.Token()
	issue := func(name string) site.Issued {
		t.Helper()
		c, err := s.Issue(client, token, name)
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	kept := issue("kept.example.lab")
	s.Stop()
	yesterday := filepath.Join(t.TempDir(), "yesterday")
	copyAll(t, s.Dir, yesterday)
	s.Start()
	client = s.Client()
	lost, gone := issue("lost.example.lab"), issue("gone.example.lab")
	revoke := func(serial, reason string) {
		t.Helper()
		if _, err := s.API(client, token, "POST", "/api/v1/certificates/"+serial+"/revoke", map[string]string{"reason": reason},
			nil); err != nil {
			t.Fatal(err)
		}
		s.AwaitRevoked(serial)
	}
	revoke(gone.Serial, "superseded")
	revoke(kept.Serial, "cessationOfOperation")
	last := s.CRL("issuing")
	dir := t.TempDir()
	write(t, dir, "last.crl", last.Raw)
	write(t, dir, "lost.pem", []byte("\ufeff"+lost.Certificate+lost.Chain))
	s.Stop()
	if err := os.RemoveAll(s.Dir); err != nil {
		t.Fatal(err)
	}
	copyAll(t, yesterday, s.Dir)
	s.Start()
	client = s.Client()
	await.Until(t, "the CRL's number is above the last published one", func() bool { return s.CRL("issuing").Number.Cmp(last.Number) > 0 })

	if out := s.Command(1, "cert", "revoke", strings.ToUpper(lost.Serial)); !strings.Contains(out, "cert revoke FILE.pem") {
		t.Errorf("what is to be done with a certificate that is not here:\n%s", out)
	}
	s.Command(0, "cert", "revoke", filepath.Join(dir, "lost.pem"), "--cause", "keyCompromise")
	s.AwaitRevoked(lost.Serial)
	var c struct {
		Serial  string
		Revoked *struct{ Reason string }
	}

	if err := json.Unmarshal([]byte(s.Command(0, "cert", "show", lost.Serial, "--json")), &c); err != nil {
		t.Fatalf("cert show: %v", err)
	}
	if c.Revoked == nil {
		t.Fatal("cert show: the revocation is missing")
	}
	expect.Equal(t, "cert show: Revoked.Reason", c.Revoked.Reason, "keyCompromise")

	crl := filepath.Join(dir, "last.crl")
	for _, step := range [][]string{
		{"2 are not revoked here, 0 are", "--dry-run"}, {"2 are revoked now, 0 were already"}, {"0 are revoked now, 2 were already"},
	} {
		if out := s.Command(0, append([]string{"ca", "import-crl", "issuing", crl}, step[1:]...)...); !strings.Contains(out, step[0]) {
			t.Errorf("%s, want %s", out, step[0])
		}
	}
	s.AwaitRevoked(gone.Serial)
	s.AwaitRevoked(kept.Serial)
	now := s.CRL("issuing")
	if now.Number.Cmp(last.Number) <= 0 {
		t.Errorf("CRL %v follows %v, which was published", now.Number, last.Number)
	}
	for _, was := range last.RevokedCertificateEntries {
		found := false
		for _, is := range now.RevokedCertificateEntries {
			found = found || is.SerialNumber.Cmp(was.SerialNumber) == 0 && is.ReasonCode == was.ReasonCode &&
				is.RevocationTime.Equal(was.RevocationTime)
		}
		if !found {
			t.Errorf("%x is on the CRL with another date or reason", was.SerialNumber)
		}
	}
	s.AuditVerify() // and chancery-verify
}

// copyAll copies a folder with the modes of its files, as a backup of a machine does.
func copyAll(t *testing.T, from, to string) {
	t.Helper()
	if out, err := exec.Command("cp", "-a", from, to).CombinedOutput(); err != nil {
		t.Fatalf("copying with cp: %v: %s", err, out)
	}
}
