package interop

import (
	"crypto/x509"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"chancery/api"
	"chancery/test/kit/site"
)

// deviceBlock finds the blocks of docs/clients that are named like "sh device:est". The colon keeps them from [TestClients].
var deviceBlock = regexp.MustCompile("(?ms)^```sh device:([a-z-]+)\n(.*?)^```$")

const wrongPassword = "AAAAAAAAAAAAAAAAAAAAAAAAAA"

// TestESTAndSCEPClients has real clients do what docs/clients tells their users.
func TestESTAndSCEPClients(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.OwnGenesis = true // strongSwan fetches the CRL, which in a copy's HTTPS certificate is at the template's port
	s.Start()

	clients := []struct {
		name, host, program, from string
		run                       func(*appliance)
	}{
		{"strongSwan by EST", "gw", "pki", "strongswan-pki", strongSwanByEST},
		{"strongSwan by SCEP", "gw", "pki", "strongswan-pki", strongSwanBySCEP},
		{"curl", "kiosk", "curl", "curl", curlByEST},
		{"scepclient", "kiosk", "scepclient", "scep", scepclient},
		{"certmonger", "kiosk", "getcert", "certmonger", certmonger},
	}

	var used sync.Map
	var finished atomic.Int64
	t.Run("clients", func(t *testing.T) {
		for _, c := range clients {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				installed(t, c.program, c.from)
				c.run(newAppliance(t, s, c.host+".example.internal", &used))
				finished.Add(1)
			})
		}
	})

	if int(finished.Load()) < len(clients) {
		return
	}

	for _, path := range must1(filepath.Glob(filepath.Join(clientPages, "*.md"))) {
		for _, m := range deviceBlock.FindAllStringSubmatch(s.ReadFile(path), -1) {
			if _, ran := used.Load(path + " " + m[1]); !ran {
				t.Errorf("no test runs the block %s of %s", m[1], path)
			}
		}
	}
}

// appliance is an invited device, with a folder in the place of /etc.
type appliance struct {
	*site.Site
	page, name, dir string
	invitation      api.Invitation
	used            *sync.Map // blocks of pages
}

func newAppliance(t *testing.T, s *site.Site, name string, used *sync.Map) *appliance {
	own := *s
	own.T = t
	a := &appliance{Site: &own, page: filepath.Join(clientPages, "devices.md"), name: name, dir: t.TempDir(), used: used}
	write(t, a.dir, "ssl/chancery-root.pem", []byte(s.Read("root.pem")))
	if err := json.Unmarshal([]byte(a.Command(0, "enrol", "invite", name, "--json")), &a.invitation); err != nil {
		t.Fatal(err)
	}
	return a
}

// block returns a block of the page, as it is on this device.
func (a *appliance) block(name string) string {
	a.T.Helper()
	for _, m := range deviceBlock.FindAllStringSubmatch(a.ReadFile(a.page), -1) {
		if m[1] == name {
			a.used.Store(a.page+" "+name, true)
			return strings.NewReplacer("https://ca.example.internal:8444", strings.TrimSuffix(a.invitation.ESTURL, "/.well-known/est"),
				"http://ca.example.internal/scep/default", a.invitation.SCEPURL, "/etc/", a.dir+"/").Replace(m[2])
		}
	}
	a.T.Fatalf("%s has no block %q", a.page, name)
	return ""
}

func (a *appliance) shell(password, script string) (string, error) {
	cmd := exec.CommandContext(a.T.Context(), "sh", "-ec", script)
	cmd.Dir = a.dir
	cmd.Env = append(os.Environ(), "PASSWORD="+password, "PATH="+os.Getenv("PATH")+":/usr/sbin")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// do runs a script with the password of the invitation.
func (a *appliance) do(script string) {
	a.T.Helper()
	if out, err := a.shell(a.invitation.Password, script); err != nil {
		a.T.Fatalf("%sfailed: %v\n%s\n%s", script, err, out, a.Command(0, "enrol", "refusals"))
	}
}

// refused runs a script with a wrong password. The client must fail with the words that the page quotes.
func (a *appliance) refused(script, words string) {
	a.T.Helper()
	out, err := a.shell(wrongPassword, script)
	if err == nil || !strings.Contains(out, words) || !strings.Contains(a.ReadFile(a.page), words) {
		a.T.Fatalf("%swant a failure with %q, here and in the page; got %v\n%s", script, words, err, out)
	}
}

// holds returns the certificate in a file, which must be for the device's name and come from a requester.
func (a *appliance) holds(file, requester string) *x509.Certificate {
	a.T.Helper()
	c := site.Certificate(a.T, filepath.Join(a.dir, file))
	if c.Subject.String() != "CN="+a.name || !slices.Equal(c.DNSNames, []string{a.name}) {
		a.T.Errorf("%s is for %s and %q", file, c.Subject, c.DNSNames)
	}
	if list := a.Command(0, "cert", "list", "acct:"+requester, "--json"); !strings.Contains(list, c.SerialNumber.Text(16)) {
		a.T.Errorf("%s did not request %x:\n%s", requester, c.SerialNumber, list)
	}
	return c
}

func strongSwanByEST(a *appliance) {
	a.do(a.block("estca"))
	a.refused(a.block("est"), "HTTP 401")
	a.do(a.block("est"))
	a.holds("gw.pem", "est:default/invitation")
	a.do(a.block("est-renew"))
	a.holds("gw.pem", "est:default/renewal")
}

func strongSwanBySCEP(a *appliance) {
	a.do(a.block("scepca"))
	a.refused(a.block("scep"), "badRequest")
	a.do(a.block("scep"))
	a.holds("gw.pem", "scep:default/invitation")
	a.do(a.block("scep-renew"))
	a.holds("gw.pem", "scep:default/renewal")
}

func curlByEST(a *appliance) {
	a.refused(a.block("curl"), "The requested URL returned error: 401")
	if answer := a.ReadFile(filepath.Join(a.dir, "answer")); !strings.Contains(answer, "not that of an invitation") {
		a.T.Errorf("the answer to a wrong password: %s", answer)
	}
	a.do(a.block("curl"))
	a.holds("kiosk.pem", "est:default/invitation")
	a.do(a.block("curl-renew"))
	a.holds("kiosk.pem", "est:default/renewal")
	a.do(a.block("curl-chain") + "openssl verify -CAfile ssl/chancery-root.pem -untrusted chain.pem kiosk.pem\n")
}

func scepclient(a *appliance) {
	a.refused(a.block("scepclient"), "failInfo: badRequest")
	a.do("rm csr.pem\n" + a.block("scepclient"))
	a.holds("kiosk.pem", "scep:default/invitation")
}

// certmonger runs for one script at a time, on a socket of its own in the place of D-Bus. It clears the script's environment.
func certmonger(a *appliance) {
	served := func(script string) string {
		write(a.T, a.dir, "script", []byte("cd \"$1\"\nPASSWORD=$2\n"+script+"touch succeeded\n"))
		return `mkdir -p requests cas local tmp
export CERTMONGER_REQUESTS_DIR="$PWD/requests" CERTMONGER_CAS_DIR="$PWD/cas" CERTMONGER_LOCAL_CA_DIR="$PWD/local"
export CERTMONGER_TMPDIR="$PWD/tmp" CERTMONGER_CONFIG_DIR="$PWD" CERTMONGER_SYSTEM_LOCK_FILE="$PWD/lock"
rm -f succeeded
certmonger -n -L -c "sh -e $PWD/script $PWD $PASSWORD"
test -e succeeded
`
	}

	request := a.block("certmonger")
	a.refused(served(a.block("certmonger-ca")+"trap 'getcert list; getcert stop-tracking -f \"$PWD/ssl/kiosk.pem\"' EXIT\n"+request),
		"status: CA_REJECTED")
	if list := a.Command(0, "enrol", "refusals"); strings.Contains(list, "no challenge password") {
		a.T.Errorf("the password did not arrive:\n%s", list)
	}

	a.do(served(request))
	a.holds("ssl/kiosk.pem", "scep:default/invitation")
	a.do(served(a.block("certmonger-renew")))
	a.holds("ssl/kiosk.pem", "scep:default/renewal")
}
