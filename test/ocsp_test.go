package test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/await"
)

// An issuer gets a responder: a key, settings with their price shown before, and answers that
// openssl verifies, in advance and on demand, and both verifiers of the ledger know the batches.
func TestOCSP(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.start()
	c, token := s.client(), s.token()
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
	old, err := s.issue(c, token, "old.example.org")
	if err != nil {
		t.Fatal(err)
	}
	write("policies/issuers/issuing.yaml", "ocsp: {enabled: true, key: ocsp-issuing, presign: true}\n")
	apply := []string{"apply", "-f", filepath.Join(dir, "policies")}
	if out, code := run(t, nil, chancery, append(apply, "--dir", s.dir)...); code == 5 ||
		!strings.Contains(out, "chancery key generate ocsp-issuing --purpose ocsp") {
		t.Errorf("without the key, exit code %d:\n%s", code, out)
	}
	s.decided("key", "generate", "ocsp-issuing", "--purpose", "ocsp", "--algorithm", "P-256")
	await.Until(s.t, "both certificates are counted", func() bool {
		return strings.Contains(s.command(0, append(apply, "--plan")...), "OCSP of issuing: 2 valid certificates")
	})
	s.decided(apply...)

	fresh, err := s.issue(c, token, "new.example.org")
	if err != nil {
		t.Fatal(err)
	}
	await.Until(s.t, "answers are signed in advance", func() bool {
		return strings.Contains(s.log.String(), "OCSP responses signed in advance")
	})
	root, issuing := filepath.Join(s.dir, "root.pem"), write("issuing.pem", fresh.Chain)
	asks := func(i issued, more ...string) string {
		return must(t, nil, "openssl", append([]string{
			"ocsp", "-CAfile", root, "-issuer", issuing, "-verify_other", issuing, "-cert", write(i.Serial+".pem", i.Certificate), "-url",
			"http://" + s.http + "/ocsp",
		}, more...)...)
	}
	for _, i := range []issued{old, fresh} {
		for _, more := range [][]string{{"-no_nonce"}, nil} {
			if out := asks(i, more...); !strings.Contains(out, "verify OK") || !strings.Contains(out, ".pem: good") {
				t.Errorf("%v: %s", more, out)
			}
		}
	}
	if _, err := s.api(c, token, "POST", "/api/v1/certificates/"+old.Serial+"/revoke", map[string]any{"reason": "superseded"},
		nil); err != nil {
		t.Fatal(err)
	}
	await.Until(s.t, "the responder knows the revocation", func() bool {
		return strings.Contains(asks(old, "-no_nonce"), "Reason: superseded")
	})
	s.auditVerify()
	out := filepath.Join(dir, "export")
	must(t, nil, chancery, "audit", "export", "--dir", s.dir, "--config", s.overlayFile, "--out", out)
	verifyExport(t, 0, out)
}
