package e2e

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/softhsm"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestHSMLife takes HSM members and keys through their lives from the command line,
// while certificates are issued.
func TestHSMLife(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	monitor := ports.Addr(t)
	s.Overlay("listen:\n  metrics: " + monitor + "\n")
	s.Start()
	cli := site.CommandLine{T: t, S: s}
	client, token := s.Client(), s.Token()
	n := 0
	issue := func() {
		t.Helper()
		n++
		if _, err := s.Issue(client, token, fmt.Sprintf("n%d.example.org", n)); err != nil {
			t.Fatal(err)
		}
	}
	issue()
	if out := cli.Run(0, "hsm", "list"); !strings.Contains(out, "alpha") || !strings.Contains(out, "beta") {
		t.Errorf("hsm list must have alpha and beta:\n%s", out)
	}

	var (
		m      hsmconfig.HSM
		config string
		text   string
	)
	t.Step("a third member is added", func() {
		// A third member: into the configuration, then the officers.
		if out := cli.Run(1, "hsm", "add", "gamma"); !strings.Contains(out, "hsm.members") {
			t.Errorf("a member that is not configured:\n%s", out)
		}

		var err error
		m, err = softhsm.WriteConfig(s.Dir, "gamma")
		if err != nil {
			t.Fatal(err)
		}

		home := filepath.Join(s.Dir, "hsm", "gamma")
		pin, so := strings.TrimSpace(s.Read("hsm", "gamma", "pin")), strings.TrimSpace(s.Read("hsm", "gamma", "so-pin"))
		init := exec.Command("softhsm2-util", "--init-token", "--free", "--label", m.TokenLabel, "--pin", pin, "--so-pin", so)
		init.Env = append(os.Environ(), m.Env...)
		if out, err := init.CombinedOutput(); err != nil {
			t.Fatalf("creating a token with softhsm2-util: %v\n%s", err, out)
		}

		config = filepath.Join(s.Dir, "chancery.yaml")
		text = s.Read("chancery.yaml")
		member := fmt.Sprintf(
			"  - name: gamma\n    module: %s\n    token: %s\n    pin: file:%s/pin\n    so_pin: file:%s/so-pin\n    env:\n"+
				"      SOFTHSM2_CONF: %s/softhsm2.conf\nacme:", m.Module, m.TokenLabel, home, home, home)
		if err := os.WriteFile(config, []byte(strings.Replace(text, "acme:", member, 1)), 0o600); err != nil {
			t.Fatal(err)
		}

		if out := cli.Approve(issue, "hsm", "add", "gamma"); !strings.Contains(out, "passed its key proof") {
			t.Errorf("result of adding: %s", out)
		}
		if out := cli.Run(0, "hsm", "show", "gamma"); !strings.Contains(out, "up") || !strings.Contains(out, m.TokenLabel) {
			t.Errorf("hsm show must show gamma as up, with its label:\n%s", out)
		}
		cli.Run(1, "hsm", "add", "gamma") // it is there
	})

	t.Step("members are drained, fenced, admitted and removed", func() {
		cli.Run(0, "hsm", "drain", "alpha", "--reason", "maintenance")
		issue()
		cli.Run(0, "hsm", "admit", "alpha", "--reason", "back")
		cli.Run(0, "hsm", "fence", "beta", "--reason", "looks odd")
		cli.Run(1, "hsm", "admit", "nobody")
		issue()
		cli.Run(0, "hsm", "check")
		cli.Run(0, "hsm", "admit", "beta")
		cli.Run(2, "hsm", "remove", "gamma", "extra")
		if out := cli.Run(1, "hsm", "remove", "gamma"); !strings.Contains(out, "drain or fence it first") {
			t.Errorf("removing a member that is up:\n%s", out)
		}

		cli.Run(0, "hsm", "drain", "gamma")
		cli.Approve(issue, "hsm", "remove", "gamma")
		if out := cli.Run(0, "hsm", "list"); strings.Contains(out, "gamma") {
			t.Errorf("a member that left:\n%s", out)
		}
	})

	var doc string
	t.Step("a key of another tool is adopted and destroyed", func() {
		// A key that another tool made is adopted where it is, used, and destroyed.
		alpha := filepath.Join(s.Dir, "hsm", "alpha")
		gen := exec.Command("pkcs11-tool", "--module", m.Module,
			"--token-label", "chancery-dev-alpha", "--login", "--pin", strings.TrimSpace(s.Read("hsm", "alpha", "pin")),
			"--keypairgen", "--key-type", "EC:prime256v1", "--label", "old key", "--id", "0badc0de", "--usage-sign")
		gen.Env = append(os.Environ(), "SOFTHSM2_CONF="+filepath.Join(alpha, "softhsm2.conf"))
		if out, err := gen.CombinedOutput(); err != nil {
			t.Fatalf("generating a key with pkcs11-tool: %v\n%s", err, out)
		}

		adopt := []string{"key", "adopt", "old", "--hsm", "alpha", "--cka-id", "0badc0de", "--purpose", "document", "--algorithm",
			"P-256"}
		var report struct{ Weak []string }
		if err := json.Unmarshal([]byte(cli.Run(0, append(adopt, "--dry-run")...)), &report); err != nil || len(report.Weak) == 0 {
			t.Fatalf("the dry run = %+v, %v; want weak attributes reported", report, err)
		}

		cli.Run(1, adopt...) // its weaknesses are not accepted
		cli.Approve(nil, append(adopt, "--accept", strings.Join(report.Weak, ","), "--reason", "ticket 4711")...)
		doc = filepath.Join(t.TempDir(), "contract.txt")
		if err := os.WriteFile(doc, []byte("a contract"), 0o600); err != nil {
			t.Fatal(err)
		}

		cli.Run(0, "sign", doc, "--key", "old", "--out", doc+".p7s")
		cli.Run(0, "key", "disable", "old", "--reason", "to be replaced")
		cli.Run(1, "sign", doc, "--key", "old", "--out", doc+".2")
		if out := cli.Run(0, "key", "show", "old"); !strings.Contains(out, "disabled") || !strings.Contains(out, "MODIFIABLE=true") {
			t.Errorf("key show must say disabled and MODIFIABLE=true:\n%s", out)
		}

		cli.Run(0, "key", "describe", "old", "--reason", "from the old CA")
		cli.Run(1, "key", "destroy", "issuing")
		cli.Approve(nil, "key", "destroy", "old")
		expect.Contains(t, "key list: output", cli.Run(0, "key", "list"), "destroyed")
	})

	t.Step("a key wrapped by openssl is imported", func() {
		wrapped := wrapForImport(s)
		importing := func(name, mechanism string) string { // refused before the officers are asked; the session stays
			return cli.Run(1, append([]string{"key", "import", name, "--mechanism", mechanism}, wrapped...)...)
		}
		if out := importing("issuing", "RSA-AES"); !strings.Contains(out, "is already in the cluster") {
			t.Errorf("import under a name that is taken:\n%s", out)
		}
		if out := importing("from-outside", "RSA-OAEP"); !strings.Contains(out, "bytes") {
			t.Errorf("import by the wrong mechanism:\n%s", out)
		}

		cli.Approve(nil, append([]string{"key", "import", "from-outside", "--reason", "ticket 4711"}, wrapped...)...)
		cli.Run(0, "sign", doc, "--key", "from-outside", "--out", doc+".4")
	})

	t.Step("SO PINs are split into shares", func() {
		for _, name := range []string{"alpha", "beta"} {
			cli.Approve(nil, "hsm", "split-so-pin", name)
			if err := os.Remove(filepath.Join(s.Dir, "hsm", name, "so-pin")); err != nil {
				t.Fatal(err)
			}
		}

		text = s.Read("chancery.yaml")
		for _, name := range []string{"alpha", "beta"} {
			text = strings.Replace(text, "so_pin: file:"+filepath.Join(s.Dir, "hsm", name, "so-pin"), `so_pin: "shares:"`, 1)
		}
		if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		s.Stop()
		s.Start()

		cli.Approve(func() {
			for _, name := range []string{"alpha", "beta"} {
				await.Until(t, "the member waits for shares", func() bool {
					var list struct{ Ceremonies []struct{ Member string } }
					if _, err := s.API(client, token, "GET", "/api/v1/hsm/ceremonies", nil, &list); err != nil {
						t.Fatal(err)
					}

					for _, one := range list.Ceremonies {
						if one.Member == name {
							return true
						}
					}

					return false
				})

				for _, officer := range []string{"officer-1", "officer-2"} {
					cli.Run(0, append([]string{"hsm", "share", name}, cli.Officer(officer)...)...)
				}
			}
		}, "key", "create", "shared")

		cli.Run(0, "sign", doc, "--key", "shared", "--out", doc+".3")
	})

	t.Step("service resumes when lost tokens return", func() {
		// Every token gone: 503 with Retry-After before any intent, and back without a restart.
		for _, name := range []string{"alpha", "beta"} {
			if err := os.Rename(filepath.Join(s.Dir, "hsm", name, "tokens"), filepath.Join(s.Dir, "hsm", name, "pocket")); err != nil {
				t.Fatal(err)
			}
		}
		var p struct{ Status int }
		csr, err := site.NewCSR("away.example.org")
		if err != nil {
			t.Fatal(err)
		}
		body := map[string]string{"csr": csr, "profile": "tls-server"}
		await.Until(t, "requests are refused with 503", func() bool {
			resp := rawRequest(s, client, token, "/api/v1/certificates", body)
			defer resp.Body.Close()
			if resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Retry-After") == "" {
				t.Error("503 without Retry-After")
			}
			return resp.StatusCode == http.StatusServiceUnavailable && json.NewDecoder(resp.Body).Decode(&p) == nil && p.Status == 503
		})

		var down struct{ Members []struct{ State string } }
		await.Until(t, "both members are down", func() bool {
			if _, err := s.API(client, token, "GET", "/api/v1/hsm/members", nil, &down); err != nil {
				t.Fatal(err)
			}
			return down.Members[0].State != "up" && down.Members[1].State != "up"
		})
		before := leavesOf(t, s, audit.OpCertificate)
		for range 20 {
			resp := rawRequest(s, client, token, "/api/v1/certificates", body)
			resp.Body.Close()
			if resp.StatusCode != http.StatusServiceUnavailable {
				t.Errorf("status %d without an HSM", resp.StatusCode)
			}
		}
		if after := leavesOf(t, s, audit.OpCertificate); after != before {
			t.Errorf("%d entries were written for requests that could not be served", after-before)
		}
		for _, name := range []string{"alpha", "beta"} {
			if err := os.Rename(filepath.Join(s.Dir, "hsm", name, "pocket"), filepath.Join(s.Dir, "hsm", name, "tokens")); err != nil {
				t.Fatal(err)
			}
		}
		await.Until(t, "a certificate is issued again", func() bool {
			n++
			_, err := s.Issue(client, token, fmt.Sprintf("n%d.example.org", n))
			return err == nil
		})
		await.Until(t, "both members are up", func() bool { // the first that is back serves; the other follows
			return scrape(t, monitor).total("chancery_hsm_member_state", "state", "up") == 2
		})
		s.AuditVerify()
	})

	t.Step("metrics count it all", func() {
		m1 := scrape(t, monitor)
		if m1.total("chancery_build_info", "version", "unknown") != 1 { // tests build without the Makefile and without git
			t.Error("the metrics do not name the version")
		}

		before2, up := m1.total("chancery_hsm_signatures_total", "purpose", "issuer"), m1.total("chancery_hsm_member_state", "state", "up")
		issue()
		m2 := scrape(t, monitor)
		if after := m2.total("chancery_hsm_signatures_total", "purpose", "issuer"); after <= before2 || up != 2 {
			t.Errorf("issuer signatures %v, then %v; %v members up", before2, after, up)
		}
		if m2.total("chancery_hsm_worker_starts_total", "", "") < 4 || m2.count("chancery_hsm_sign_seconds") == 0 ||
			m2["chancery_hsm_queue_waiting"] == nil || m2["chancery_hsm_failovers_total"] == nil {
			t.Errorf("want at least 4 starts of workers, and metrics of signing, the queue and failovers, got: %v", m2)
		}
	})
}

// metrics is one scrape.
type metrics map[string]*dto.MetricFamily

func scrape(t testing.TB, addr string) metrics {
	t.Helper()

	resp, err := await.Client.Get("http://" + addr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	parser := expfmt.NewTextParser(model.LegacyValidation)
	m, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		t.Fatal(err)
	}

	return m
}

// total sums a family over the series with that label; "" is any.
func (m metrics) total(name, label, value string) (sum float64) {
	f := m[name]
	if f == nil {
		return 0
	}

	for _, one := range f.Metric {
		match := label == ""
		for _, l := range one.Label {
			match = match || l.GetName() == label && l.GetValue() == value
		}
		if match {
			sum += one.GetCounter().GetValue() + one.GetGauge().GetValue()
		}
	}

	return sum
}

func (m metrics) count(name string) (n uint64) {
	if f := m[name]; f != nil {
		for _, one := range f.Metric {
			n += one.GetHistogram().GetSampleCount()
		}
	}
	return n
}

// rawRequest posts JSON and gives the answer as it is.
func rawRequest(s *site.Site, c *http.Client, token, path string, body any) *http.Response {
	s.T.Helper()

	b, err := json.Marshal(body)
	if err != nil {
		s.T.Fatal(err)
	}
	req, err := http.NewRequest("POST", s.URL(path), bytes.NewReader(b))
	if err != nil {
		s.T.Fatal(err)
	}

	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := c.Do(req)
	if err != nil {
		s.T.Fatal(err)
	}

	return resp
}

// wrapForImport has openssl make a key and wrap it to member alpha, and returns the flags that import it.
func wrapForImport(s *site.Site) []string {
	t := s.T
	dir := t.TempDir()
	in := func(name string) string { return filepath.Join(dir, name) }
	session := s.Command(0, "key", "import-session", "--hsm", "alpha", "--out", in("wrap.pem"))
	id, _, _ := strings.Cut(strings.TrimPrefix(session, "session "), " ")

	openssl := func(args ...string) {
		t.Helper()
		if out, code := program.Run(t, nil, "openssl", args...); code != 0 {
			t.Fatalf("openssl %s exits with %d, want 0:\n%s", strings.Join(args, " "), code, out)
		}
	}

	openssl("genpkey", "-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-256", "-out", in("key.pem"))
	openssl("pkey", "-in", in("key.pem"), "-pubout", "-out", in("public.pem"))
	openssl("pkcs8", "-topk8", "-nocrypt", "-in", in("key.pem"), "-outform", "DER", "-out", in("key.der"))
	openssl("rand", "-out", in("aes"), "32")
	aes, err := os.ReadFile(in("aes"))
	if err != nil {
		t.Fatal(err)
	}

	openssl("pkeyutl", "-encrypt", "-pubin", "-inkey", in("wrap.pem"), "-in", in("aes"), "-out", in("first"),
		"-pkeyopt", "rsa_padding_mode:oaep", "-pkeyopt", "rsa_oaep_md:sha1", "-pkeyopt", "rsa_mgf1_md:sha1")
	openssl("enc", "-id-aes256-wrap-pad", "-K", fmt.Sprintf("%x", aes), "-iv", "A65959A6", "-in", in("key.der"), "-out", in("second"))
	first, err1 := os.ReadFile(in("first"))
	second, err2 := os.ReadFile(in("second"))
	if err := errors.Join(err1, err2, os.WriteFile(in("blob"), append(first, second...), 0o600)); err != nil {
		t.Fatal(err)
	}

	return []string{"--session", id, "--blob", in("blob"), "--public-key", in("public.pem")}
}
