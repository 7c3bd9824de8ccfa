package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// An issuer gets a responder: a key, settings with their price shown before, and answers that
// openssl verifies, in advance and on demand, and both verifiers of the ledger know the batches.
func TestOCSP(t *testing.T) {
	tier.Journey(t)
	t.Parallel()
	s := site.New(t)
	s.Start()
	c, token := s.Client(), s.Token()
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	old, err := s.Issue(c, token, "old.example.org")
	if err != nil {
		t.Fatal(err)
	}
	write("policies/issuers/issuing.yaml", "ocsp: {enabled: true, key: ocsp-issuing, presign: true}\n")
	apply := []string{"apply", "-f", filepath.Join(dir, "policies")}
	if out, code := program.Run(t, nil, program.Chancery, append(apply, "--dir", s.Dir)...); code == 5 ||
		!strings.Contains(out, "chancery key create ocsp-issuing --purpose ocsp") {
		t.Errorf("without the key, exit code %d:\n%s", code, out)
	}
	s.Decided("key", "create", "ocsp-issuing", "--purpose", "ocsp", "--algorithm", "P-256")
	await.Until(s.T, "both certificates are counted", func() bool {
		return strings.Contains(s.Command(0, append(apply, "--plan")...), "OCSP of issuing: 2 valid certificates")
	})
	s.Decided(apply...)

	fresh, err := s.Issue(c, token, "new.example.org")
	if err != nil {
		t.Fatal(err)
	}
	await.Until(s.T, "answers are signed in advance", func() bool {
		return strings.Contains(s.Log.String(), "OCSP responses signed in advance")
	})
	root, issuing := filepath.Join(s.Dir, "root.pem"), write("issuing.pem", fresh.Chain)
	asks := func(i site.Issued, more ...string) string {
		return program.Must(t, nil, "openssl", append([]string{
			"ocsp", "-CAfile", root, "-issuer", issuing, "-verify_other", issuing, "-cert", write(i.Serial+".pem", i.Certificate), "-url",
			"http://" + s.HTTP + "/ocsp",
		}, more...)...)
	}
	for _, i := range []site.Issued{old, fresh} {
		for _, more := range [][]string{{"-no_nonce"}, nil} {
			out := asks(i, more...)
			expect.Contains(t, fmt.Sprintf("openssl ocsp %v: output", more), out, "verify OK")
			expect.Contains(t, fmt.Sprintf("openssl ocsp %v: output", more), out, ".pem: good")
		}
	}
	if _, err := s.API(c, token, "POST", "/api/v1/certificates/"+old.Serial+"/revoke", map[string]any{"reason": "superseded"},
		nil); err != nil {
		t.Fatal(err)
	}
	await.Until(s.T, "the responder knows the revocation", func() bool {
		return strings.Contains(asks(old, "-no_nonce"), "Reason: superseded")
	})
	s.AuditVerify()
	out := filepath.Join(dir, "export")
	program.Must(t, nil, program.Chancery, "audit", "export", "--dir", s.Dir, "--config", s.OverlayFile, "--out", out)
	program.VerifyExport(t, 0, out)
}
