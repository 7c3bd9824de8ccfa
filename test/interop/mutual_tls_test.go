package interop

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/ports"
	"chancery/test/kit/program"
	"chancery/test/kit/repo"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

// The clients of the tutorial's nginx renew across two rotations of the issuing CA. None is refused, not even before nginx has fetched the
// successor's CRL. A revoked client is refused with every certificate that it has held.
func TestMutualTLSAcrossRotations(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	policies := t.TempDir()
	partner := filepath.Join(policies, "profiles", "partner.yaml")
	expect.Outcome(t, "making the folder", os.Mkdir(filepath.Dir(partner), 0o700), "")
	expect.Outcome(t, "writing the profile", os.WriteFile(partner, []byte(tutorialFile(t, "policies/profiles/partner.yaml")), 0o600), "")
	s.Decided("apply", "-f", policies)

	api := startTutorialAPI(t, s)
	billing := newRenewingClient(api, "billing", "billing.svc.lab.internal", "service")
	shipping := newRenewingClient(api, "shipping", "shipping.partners.lab.internal", "partner")
	renewAndCall := func(issuer string) {
		for _, client := range []*renewingClient{billing, shipping} {
			expect.Equal(t, "the issuer of the renewal of "+client.name, client.renew(), issuer)
			client.expectAdmitted()
		}
	}

	t.Step("clients renew", func() { renewAndCall("issuing") })

	for _, rotation := range [][2]string{{"issuing", "issuing-2"}, {"issuing-2", "issuing-3"}} {
		old, next := rotation[0], rotation[1]

		t.Step("clients renew before nginx has the CRL of "+next, func() {
			s.Decided("ca", "rotate", old, "--one-vote")
			renewAndCall(old)
		})

		t.Step("clients move to "+next+" after the overlap", func() {
			await.Until(t, next+" has a CRL", func() bool {
				status, _ := api.get("http://"+s.HTTP+"/crl/"+next+".crl", nil)
				return status == http.StatusOK
			})
			api.refreshCRLs()

			// This stands for the day that passes.
			s.PutInForce(map[string]string{"issuers/" + old: fmt.Sprintf(`{"closed": true, "successor": %q}`, next)})
			renewAndCall(next)
		})
	}

	t.Step("a revoked client is refused with all its certificates", func() {
		s.Command(0, "cert", "revoke", shipping.firstFile, "--cause", "cessationOfOperation", "--yes")
		for _, held := range shipping.held {
			await.Until(t, "the revocation is published", func() bool {
				return s.OnCRL(issuerOf(held.Leaf), held.Leaf.SerialNumber.Text(16))
			})
		}
		api.refreshCRLs()

		for _, held := range shipping.held {
			_, body := api.get(api.url, &held)
			expect.Contains(t, "the answer to a revoked certificate of "+issuerOf(held.Leaf), body, "The SSL certificate error")
		}
		billing.expectAdmitted()
	})

	t.Step("its timer gets no new certificate", func() {
		out, code := program.Run(t, nil, program.Chancery, shipping.renewal()...)
		if code == 0 || !strings.Contains(out, "revoked") {
			t.Errorf("cert renew ends with %d, want a failure that names the revocation:\n%s", code, out)
		}
	})
}

// tutorialFile returns a file that the tutorial has its reader write.
func tutorialFile(t testing.TB, name string) string {
	t.Helper()

	page, err := os.ReadFile(repo.Path("docs", "tutorials", "mutual-tls.md"))
	expect.Outcome(t, "reading the tutorial", err, "")
	found := regexp.MustCompile(`(?s)cat >` + regexp.QuoteMeta(name) + " <<'END'\n(.*?\n)END\n").FindSubmatch(page)
	if found == nil {
		t.Fatalf("the tutorial does not write %s", name)
	}
	return string(found[1])
}

// tutorialAPI is a running nginx with the tutorial's configuration.
type tutorialAPI struct {
	t        testing.TB
	site     *site.Site
	dir, url string
	nginx    *exec.Cmd
}

func startTutorialAPI(t testing.TB, s *site.Site) *tutorialAPI {
	t.Helper()

	const nginx = "/usr/sbin/nginx"
	if _, err := os.Stat(nginx); err != nil {
		t.Skip("install nginx-light")
	}

	address := ports.Addr(t)
	api := &tutorialAPI{t: t, site: s, dir: t.TempDir(), url: "https://" + address}
	s.Command(0, "cert", "issue", "www.lab.internal", "--out", api.path("www"))

	// Only addresses and paths differ from the tutorial.
	paths := "http {\n  access_log off;\n"
	for _, kind := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		paths += fmt.Sprintf("  %s_temp_path %s;\n", kind, api.path(kind))
	}
	here := strings.NewReplacer("listen 8443", "listen "+address, "/run/tutorial-api.pid", api.path("nginx.pid"), "http {\n", paths,
		"http://ca.lab.internal", "http://"+s.HTTP, "nginx -c", nginx+" -e stderr -c")
	for name, text := range map[string]string{
		"api.conf":        here.Replace(tutorialFile(t, "api.conf")),
		"refresh-crls.sh": here.Replace(tutorialFile(t, "refresh-crls.sh")),
		"root.pem":        s.Read("root.pem"),
		"crls.pem":        string(s.Published("/crl/issuing/all.pem")),
	} {
		expect.Outcome(t, "writing "+name, os.WriteFile(api.path(name), []byte(text), 0o600), "")
	}

	api.nginx = exec.Command(nginx, "-e", "stderr", "-c", api.path("api.conf"), "-g", "daemon off;")
	api.nginx.Stderr = os.Stderr
	expect.Outcome(t, "starting nginx", api.nginx.Start(), "")
	t.Cleanup(func() {
		_ = api.nginx.Process.Signal(syscall.SIGTERM)
		_ = api.nginx.Wait()
	})

	await.Until(t, "nginx has a worker", func() bool { return len(api.workers()) > 0 })
	return api
}

func (api *tutorialAPI) path(name string) string { return filepath.Join(api.dir, name) }

func (api *tutorialAPI) workers() []string {
	return strings.Fields(api.site.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", api.nginx.Process.Pid)))
}

// refreshCRLs runs the tutorial's script, and waits until no worker has the previous CRLs.
func (api *tutorialAPI) refreshCRLs() {
	api.t.Helper()

	before := api.workers()
	program.Must(api.t, nil, "sh", api.path("refresh-crls.sh"))
	await.Until(api.t, "nginx has reloaded", func() bool {
		return !slices.ContainsFunc(api.workers(), func(pid string) bool { return slices.Contains(before, pid) })
	})
}

// get makes one request on a new connection, with a client certificate or nil.
func (api *tutorialAPI) get(url string, cert *tls.Certificate) (status int, body string) {
	api.t.Helper()

	config := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "www.lab.internal"}
	config.RootCAs.AppendCertsFromPEM([]byte(api.site.Read("root.pem")))
	if cert != nil {
		config.Certificates = []tls.Certificate{*cert}
	}

	client := &http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}}
	response, err := client.Get(url)
	if err != nil {
		api.t.Fatalf("GET %s: %v", url, err)
	}
	defer response.Body.Close()

	text, err := io.ReadAll(response.Body)
	expect.Outcome(api.t, "reading the answer", err, "")
	return response.StatusCode, string(text)
}

// renewingClient is a caller of the API that keeps every certificate that it has held.
type renewingClient struct {
	api       *tutorialAPI
	name      string
	firstFile string
	held      []tls.Certificate
}

func newRenewingClient(api *tutorialAPI, name, host, profile string) *renewingClient {
	api.t.Helper()

	c := &renewingClient{api: api, name: name, firstFile: api.path(name + "-first.pem")}
	api.site.Command(0, "cert", "issue", host, "--profile", profile, "--out", api.path(name))
	site.CopyFile(api.t, api.path(name+".pem"), c.firstFile)
	c.load()
	return c
}

func (c *renewingClient) load() *x509.Certificate {
	c.api.t.Helper()

	pair, err := tls.LoadX509KeyPair(c.api.path(c.name+".pem"), c.api.path(c.name+".key"))
	if err != nil {
		c.api.t.Fatalf("loading the certificate of %s: %v", c.name, err)
	}
	c.held = append(c.held, pair)
	return pair.Leaf
}

// renewal returns the arguments of the client's timer. --force stands for the time that passes until a renewal is due.
func (c *renewingClient) renewal() []string {
	file := c.api.path(c.name + ".pem")
	return []string{"cert", "renew", file, "--server", c.api.site.URL(""), "--roots", c.api.path("root.pem"), "--force"}
}

// renew returns the issuer of the new certificate.
func (c *renewingClient) renew() string {
	c.api.t.Helper()
	program.Must(c.api.t, nil, program.Chancery, c.renewal()...)
	return issuerOf(c.load())
}

// expectAdmitted calls the API with every certificate that the client has held.
func (c *renewingClient) expectAdmitted() {
	c.api.t.Helper()
	for _, held := range c.held {
		_, body := c.api.get(c.api.url, &held)
		expect.Equal(c.api.t, "the answer to a certificate of "+issuerOf(held.Leaf), body, "Hello, "+c.name+"\n")
	}
}

// issuerOf returns the name of a certificate's issuer, from the URL of its CRL.
func issuerOf(cert *x509.Certificate) string {
	return strings.TrimSuffix(filepath.Base(cert.CRLDistributionPoints[0]), ".crl")
}
