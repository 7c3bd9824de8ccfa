package e2e

import (
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/webauthn"

	"chancery/admin/adminapi"
	"chancery/test/kit/browse"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// setupSite is a CA on which provisioners of devices are set up.
type setupSite struct{ *site.KMS }

func newSetupSite(t *testing.T) setupSite {
	tier.Real(t)
	t.Parallel()
	return setupSite{site.NewKMS(t, "", "")}
}

// says runs a command, and expects its exit code and parts of its output.
func (s setupSite) says(code int, line string, parts ...string) string {
	s.T.Helper()
	out := s.Command(code, strings.Fields(line)...)
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.T.Errorf("%s does not say %q:\n%s", line, part, out)
		}
	}
	return out
}

func (s setupSite) ask(line string) (id string) {
	s.T.Helper()
	return s.Asked(strings.Fields("connect --for devices " + line)...)
}

// servesSCEP expects that a provisioner sends the certificate of its key.
func (s setupSite) servesSCEP(name string) {
	s.T.Helper()
	if status, body := s.Get(s.Client(), "/scep/"+name+"?operation=GetCACert"); status != 200 {
		s.T.Errorf("GetCACert of %s: %d %s", name, status, body)
	}
}

func TestDeviceSetupTakesOneVote(t *testing.T) {
	s := newSetupSite(t)
	const options = "network --domains net.example,10.0.0.0/8"
	id := s.ask(options)
	s.says(0, "approve show "+id, "by EST and SCEP for dns:**.net.example, ip:10.0.0.0/8", "key scep-ra is generated")

	s.Approve(id)
	s.says(0, "key show scep-ra", "envelope", "RSA-OAEP-2048")

	s.servesSCEP("network")
	s.says(0, "connect --request "+id, "enrol invite", "--provisioner network")
	s.says(0, "enrol show network", "/.well-known/est/network", "/scep/network")
	s.says(1, "connect --for devices "+options, "already")
	s.says(0, "enrol invite sw1.net.example 10.0.0.1 --provisioner network", "password")
	if out, code := s.Try("enrol", "invite", "www.example.org", "--provisioner", "network"); code == 0 {
		t.Errorf("a name beyond the rules was invited: %s", out)
	}
}

func TestDeviceSetupReplacesAProvisioner(t *testing.T) {
	s := newSetupSite(t)
	s.Approve(s.ask("network --file " + s.TempFile("est.yaml", "protocols: [est]\nnames: ['dns:**.net.example']\n")))
	if out, code := s.Try("key", "show", "scep-ra"); code == 0 {
		t.Errorf("EST alone got a key: %s", out)
	}
	older := s.ask("network --file " + s.TempFile("old.yaml", "protocols: [est]\nnames: ['dns:**.old.example']\n"))
	file := s.TempFile("network.yaml", "protocols: [scep]\nnames: ['dns:*.lan.example']\nscep: {allow_des: true}\n")
	id := s.ask("network --software-key --file " + file)
	s.says(0, "approve show "+id, "replaces provisioner network", "accepts single DES", "in the server's memory")
	s.Approve(id)
	s.says(0, "key show scep-ra", "secret", "HMAC-256")
	s.servesSCEP("network")
	s.says(0, "enrol list", "dns:*.lan.example")
	s.says(0, "approve show "+older, "can no longer work")

	second := s.ask("printers --domains print.example")
	if shown := s.says(0, "approve show "+second); strings.Contains(shown, "generate") {
		t.Errorf("a key that exists is generated again:\n%s", shown)
	}
	s.Approve(second)
	s.servesSCEP("printers")
}

func TestDeviceSetupRefusesBeforeTheVote(t *testing.T) {
	s := newSetupSite(t)
	file := func(text string) string { return "network --file " + s.TempFile("network.yaml", text) }
	for line, why := range map[string]string{
		"network":                                                    "--domains",
		"network --domains 10.0.0.0/33":                              "write a network",
		"cacerts --domains a.example":                                "operation of EST",
		"a/b --domains a.example":                                    "letters, digits",
		file("{names: ['*'], protocols: [cmp]}"):                     "est, scep or both",
		"network --domains a.example --profile none":                 "none",
		file("{names: ['*'], protocols: [est], issuer: none}"):       "none",
		"network --domains a.example --key issuing":                  "name another key",
		file("{names: ['*'], protocols: [est]}") + " --software-key": "only SCEP needs a key",
		"network --domains a.example --file x.yaml":                  "or only --file",
		"network --file " + filepath.Join(t.TempDir(), "none.yaml"):  "none.yaml",
		"network --file " + s.TempFile("empty.yaml", ""):             "is empty",
		"network --file " + s.TempFile("open.yaml", "names:\n"):      "has no value",
		"network --file " + s.TempFile("odd.json", `{"nmes": []}`):   "nmes",
	} {
		out, code := s.Try(strings.Fields("connect --for devices " + line)...)
		if code == 0 || code == 5 || !strings.Contains(out, why) {
			t.Errorf("%s: exit code %d, want %q: %s", line, code, why, out)
		}
	}

	var pending adminapi.ApprovalList
	_, err := s.API(s.Client(), s.Token(), "GET", "/api/v1/approvals?state=pending", nil, &pending)
	s.Check(err)
	if len(pending.Approvals) != 0 {
		t.Errorf("%d requests were made", len(pending.Approvals))
	}
}

func TestDeviceSetupInTheConsole(t *testing.T) {
	s := newSetupSite(t)
	d := &site.Desk{Browser: site.NewBrowser(t), S: s.Site, Base: site.ConsoleURL(s.Site)}
	d.Authenticator(webauthn.AuthenticatorTransportInternal)
	d.Admitted(d.Line(), site.LinkIn(t, s.Banner))
	d.SignIn(d.Base)
	d.StayConfirmed()

	d.Open("devices/setup")
	d.Do(site.Enter("#name", "default"), site.Enter("#names", "10.0.0.0/33"), browse.Click("#draft"), browse.Shown("#problem"))
	d.Contains(d.Text("#problem"), "write a network")
	d.JS(`document.getElementById('names').value = 'net.example'`)
	d.Do(browse.Click("#draft"), browse.Click("#ask"), browse.Until(`/\/[0-9a-f]{16}$/.test(location.pathname)`))
	id := path.Base(d.Script("location.pathname"))
	d.Open("devices") // the page of a request reloads when it is decided
	d.Contains(d.Fetch("approvals/"+id), "dns:**.net.example", "scep-ra", "RSA-OAEP-2048")
	s.Approve(id)
	d.Contains(d.Fetch("approvals/"+id), "Devices can now enrol with provisioner default")
	s.servesSCEP("default")

	d.Open("devices/invite")
	d.Do(site.Enter("#names", "www.example.org"), browse.Click("#invite"), browse.Shown("#names-error"))
	d.Contains(d.Text("#names-error"), "it allows dns:**.net.example")
	d.JS(`document.getElementById('names').value = 'sw1.net.example'`)
	d.Do(browse.Click("#invite"), browse.Shown("#password"))
	d.Open("devices/invitations")
	d.Do(browse.Click(`#invitations .menu summary`), browse.Click(`#invitations a.danger`))
	d.Do(browse.Click("#revoke"), browse.Shown("#invitations"))
	s.says(0, "enrol invitations", "sw1.net.example", "revoked")
}
