package e2e

import (
	"cmp"
	"context"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/test/kit/manual"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// TestReadme does what the quick start says, in a clean folder: the certbot line as
// printed, renewal, revocation, the CRL, the audit log, and a second start.
func TestReadme(t *testing.T) {
	tier.Journey(t)
	t.Parallel()
	s := site.New(t)
	s.Args = nil // exactly as a newcomer: http-01 on port 5002
	ports.Hold(t, 5002)
	// One in an office: its proxy knows nothing of this machine.
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.Errorf("the proxy is asked for %s", r.Host)
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	office := []string{"https_proxy=" + proxy.URL, "no_proxy=intranet.example"}
	s.Env = office
	s.Start()

	line := regexp.MustCompile(`(?m)^\s*(REQUESTS_CA_BUNDLE=.*)$`).FindStringSubmatch(s.Banner)
	if line == nil {
		t.Fatalf("no certbot line in the banner:\n%s", s.Banner)
	}
	program.Must(t, office, "sh", "-c", line[1])
	live := filepath.Join(s.Dir, "certbot", "config", "live", "demo.localhost")
	verify := func() string {
		t.Helper()
		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-purpose", "sslserver", "-CAfile", filepath.Join(s.Dir, "root.pem"),
			"-untrusted", filepath.Join(live, "chain.pem"), filepath.Join(live, "cert.pem"))
		return site.Certificate(t, filepath.Join(live, "cert.pem")).SerialNumber.Text(16)
	}
	first := verify()

	certbot := func(args ...string) {
		t.Helper()
		program.Must(t, []string{"REQUESTS_CA_BUNDLE=" + filepath.Join(s.Dir, "root.pem")}, "certbot", append(args, "--non-interactive",
			"--config-dir", filepath.Join(s.Dir, "certbot", "config"), "--work-dir", filepath.Join(s.Dir, "certbot", "work"),
			"--logs-dir", filepath.Join(s.Dir, "certbot", "logs"))...)
	}
	certbot("renew", "--force-renewal", "--no-random-sleep-on-renew", "--http-01-port", "5002")
	second := verify()
	if first == second {
		t.Error("renewal gave the same certificate")
	}
	certbot("revoke", "--server", s.URL("/acme/directory"),
		"--cert-name", "demo.localhost", "--reason", "superseded", "--no-delete-after-revoke")
	s.AwaitRevoked(second)
	if s.OnCRL("issuing", first) {
		t.Error("the first certificate is on the CRL, nobody revoked it")
	}

	why := program.Must(t, nil, program.Chancery, "audit", "why", filepath.Join(live, "cert.pem"), "--dir", s.Dir)
	for _, want := range []string{second, "demo.localhost", "acme:", "ACME order", "CSR SHA-256", "evidence", "superseded"} {
		if !strings.Contains(why, want) {
			t.Errorf("audit why lacks %q:\n%s", want, why)
		}
	}
	rep := s.Settled()
	if rep.Done != rep.Intents || rep.Certificates < 5 {
		t.Errorf("audit: %+v", rep)
	}
	root, size := s.Read("root.pem"), rep.Size
	s.Stop()
	s.Start()
	if s.Read("root.pem") != root {
		t.Error("the second start has another root")
	}
	if keys, err := s.Database().Cluster().Keys(context.Background()); err != nil || len(keys) != 8 {
		t.Errorf("%d keys after the second start (%v), want the 8 of the first", len(keys), err)
	}
	if rep := s.AuditVerify(); rep.Size < size || rep.Certificates < 5 {
		t.Errorf("audit after the second start: %+v", rep)
	}
	if resp, err := s.Client().Get(s.URL("/readyz")); err != nil || resp.StatusCode != http.StatusOK {
		t.Errorf("readyz: %v, %v", resp, err)
	}
}

// The README's first commands print what it shows.
func TestReadmeFirstSteps(t *testing.T) {
	tier.Journey(t)
	t.Parallel()

	s := site.New(t)
	s.Start()
	checkout := t.TempDir()
	for name, target := range map[string]string{"bin": filepath.Dir(program.Chancery), "data": s.Dir} {
		if err := os.Symlink(target, filepath.Join(checkout, name)); err != nil {
			t.Fatal(err)
		}
	}

	steps := manual.Steps(manual.Read(t, "README.md"))
	if len(steps) == 0 {
		t.Fatal("the README has no steps")
	}
	for _, step := range steps {
		out := program.Must(t, nil, "env", "-C", checkout, "sh", "-ec", step.Commands)
		if err := new(manual.Reader).Check(cmp.Or(step.Output, "…"), out); err != nil {
			t.Error(err)
		}
	}
}

func revoke(s *site.Site, serial string) {
	s.T.Helper()
	reason := map[string]string{"reason": "keyCompromise"}
	if _, err := s.API(s.Client(), s.Token(), "POST", "/api/v1/certificates/"+serial+"/revoke", reason, nil); err != nil {
		s.T.Fatal(err)
	}
}

// P4 allows ten seconds from a revocation to the CRL. An idle server stops as fast.
func TestRevocationAndStopAreInTime(t *testing.T) {
	tier.Alone(t)
	s := site.New(t)
	s.Start()
	c := must1(s.Issue(s.Client(), s.Token(), "www.example.lab"))
	revoke(s, c.Serial)
	began := time.Now()
	s.AwaitRevoked(c.Serial)
	await.Within(t, "publishing the revocation", time.Since(began), 10*time.Second)
	await.Within(t, "stopping", s.Stop(), 10*time.Second)
}

// TestForeignVerifiersAgree has GnuTLS and openssl look at leaf, chain and CRL.
func TestForeignVerifiersAgree(t *testing.T) {
	t.Parallel()
	s := site.New(t)
	s.Start()
	c, err := s.Issue(s.Client(), s.Token(), "www.example.lab")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) string {
		p := filepath.Join(dir, name)
		if err := os.WriteFile(p, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return p
	}
	root := filepath.Join(s.Dir, "root.pem")
	leaf, chain := write("leaf.pem", c.Certificate), write("chain.pem", c.Chain)
	program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", root, "-untrusted", chain, leaf)
	full := write("full.pem", c.Certificate+c.Chain)
	if out := program.Must(t, nil, "certtool", "--verify", "--load-ca-certificate", root, "--infile", full); !strings.Contains(out,
		"Verified") {
		t.Errorf("certtool: %s", out)
	}
	crl := write("issuing.crl", string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: s.CRL("issuing").Raw})))
	rootCRL := write("root.crl", string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: s.CRL("root").Raw})))
	program.Must(t, nil, "openssl", "verify", "-x509_strict", "-crl_check_all", "-CRLfile", crl, "-CRLfile", rootCRL, "-CAfile", root,
		"-untrusted", chain, leaf)

	// After the revocation openssl refuses it.
	revoke(s, c.Serial)
	s.AwaitRevoked(c.Serial)
	crl = write("issuing.crl", string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: s.CRL("issuing").Raw})))
	if out, code := program.Run(t, nil, "openssl", "verify", "-crl_check_all", "-CRLfile", crl, "-CRLfile", rootCRL, "-CAfile", root,
		"-untrusted", chain, leaf); code == 0 || !strings.Contains(out, "revoked") {
		t.Errorf("openssl accepts a revoked certificate: %s", out)
	}
}

// TestPrivateKeysAreSensitive asks pkcs11-tool about every private key on both tokens.
func TestPrivateKeysAreSensitive(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()

	for _, member := range []string{"alpha", "beta"} {
		pin := strings.TrimSpace(s.Read("hsm", member, "pin"))
		cmd := exec.Command("pkcs11-tool", "--module", "/usr/lib/softhsm/libsofthsm2.so", "--token-label", "chancery-dev-"+member,
			"--login", "--pin", "env:TEST_PIN", "--list-objects", "--type", "privkey")
		cmd.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(s.Dir, "hsm", member, "softhsm2.conf"), "TEST_PIN="+pin)
		b, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("listing the private keys of %s: %v\n%s", member, err, b)
		}

		out := string(b)
		keys, sensitive := strings.Count(out, "Private Key Object"),
			len(regexp.MustCompile(`(?m)^\s*Access:.*\bsensitive\b`).FindAllString(out, -1))
		if keys != 6 || sensitive != keys { // checkpoint, root, issuing, document, timestamp, probe
			t.Errorf("%s: %d private keys, %d of them sensitive; want 6 and 6\n%s", member, keys, sensitive, out)
		}
	}
}
