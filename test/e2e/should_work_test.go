package e2e

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/api"
	"chancery/internal/certfile"
	"chancery/test/fake/device"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/pgcluster"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/tier"
)

// awaitSeverity waits until the status has a finding of a check with a severity, or none if that is "".
func awaitSeverity(s *site.KMS, check, want string) {
	s.T.Helper()
	await.Until(s.T, fmt.Sprintf("the check %s is %q", check, want), func() bool {
		out, _ := s.Try("status", "--json")
		var status api.Status
		s.Check(json.Unmarshal([]byte(site.LastObject(out)), &status))

		at := slices.IndexFunc(status.Findings, func(f api.Finding) bool { return f.Check == check })
		if at < 0 {
			return want == ""
		}
		return status.Findings[at].Severity == want
	})
}

func TestLockedOutStaysBrokenUntilItWorksOrIsRevoked(t *testing.T) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { lockedOut(t, "") })
	t.Run("postgres", func(t *testing.T) { lockedOut(t, pgcluster.New(t).Database()) })
}

func lockedOut(t *testing.T, database string) {
	tier.Slow(t)
	s := &site.KMS{Site: site.NewOn(t, database)}
	s.UseMovableClock()
	s.Start()
	travel := func(d time.Duration) {
		at := s.Now().Add(d)
		s.Stop()
		s.SetClock(at)
		s.Start()
	}

	s.Decided("connect", "lab", "--for", "ssh", "--domains", "lab.example")
	must1(sshAt(s).enrolled("lab", "back.lab.example", newSSHKey()))
	goneHost := must1(sshAt(s).enrolled("lab", "gone.lab.example", newSSHKey()))
	newFleet(s).enrolled("scep", "default", "back.lab.example")
	goneDevice := newFleet(s).enrolled("scep", "default", "gone.lab.example")

	token := filepath.Join(t.TempDir(), "token")
	s.Command(0, "service-account", "create", "app", "--role", "auditor", "--valid-for", "240h", "--out", token)
	s.Command(0, "cert", "list", "--token-file", token)

	travel(25 * day)
	awaitSeverity(s, "ssh-host-ends", "warning")
	awaitSeverity(s, "device-lapsed", "")

	travel(350 * day)
	for _, check := range []string{"ssh-host-ends", "device-lapsed", "credential-ends"} {
		awaitSeverity(s, check, "broken")
	}

	must1(sshAt(s).enrolled("lab", "back.lab.example", newSSHKey()))
	newFleet(s).enrolled("scep", "default", "back.lab.example")
	await.Until(t, "only the host and the device that are gone are named", func() bool {
		out, _ := s.Try("status")
		return strings.Count(out, "1, among them gone.lab.example") == 2
	})

	s.Command(0, "ssh", "revoke", fmt.Sprint(goneHost.Serial))
	s.Command(0, "cert", "revoke", "0x"+hexSerial(goneDevice))
	s.Command(0, "service-account", "revoke", "app", "--reason", "retired")
	for _, check := range []string{"ssh-host-ends", "device-lapsed", "credential-ends"} {
		awaitSeverity(s, check, "")
	}
}

func TestDevicesRenewWithoutTheArchive(t *testing.T) {
	t.Parallel()
	a := newArchiving(t, "")
	f := newFleet(a.KMS)
	old := f.enrolled("scep", "default", "switch.lab.example")
	a.archiveAll(a.app())

	a.Stop()
	a.Check(os.Rename(a.folder, a.folder+".away"))
	a.Start()

	for _, protocol := range []string{"est", "scep"} {
		if _, err := f.enrol(protocol, "default", "", old, device.Named("switch.lab.example")); err != nil {
			t.Errorf("a renewal by %s without the archive: %v", protocol, err)
		}
	}
	expect.Contains(t, "the log", a.Log.String(), "used unchecked")
}

func TestEveryChainLeadsToBothRoots(t *testing.T) {
	t.Parallel()
	s := &site.KMS{Site: site.New(t)}
	s.Start()
	s.Decided("ca", "rotate", "root")
	s.Approve(s.Waiting("ceremony", "run", s.TempFile("lab.yaml",
		"ceremony: Lab\nsteps:\n- intermediate: {name: lab, issuer: root-2, subject: {CN: Lab}}\n")))
	s.PutInForce(map[string]string{"server/server": `{"issuer": "lab"}`})

	f := newFleet(s)
	leaf := f.enrolled("est", "default", "switch.lab.example")
	_, ofMount := s.Get(s.Client(), "/v1/pki/ca_chain")
	ofEST := must1(base64.StdEncoding.DecodeString(string(f.fetch(f.estURL("default") + "/cacerts"))))
	ofSCEP := f.fetch(f.scepURL("default") + "?operation=GetCACert")

	for name, set := range map[string][]byte{"a mount": []byte(ofMount), "EST": ofEST, "SCEP": ofSCEP} {
		for _, root := range []string{"root", "root-2"} {
			options := x509.VerifyOptions{
				Roots:         certfile.Pool(s.Published("/ca/" + root + ".cer")),
				Intermediates: certfile.Pool(set),
				KeyUsages:     []x509.ExtKeyUsage{x509.ExtKeyUsageAny},
			}
			if _, err := leaf.Verify(options); err != nil {
				t.Errorf("the certificates of %s do not lead to %s: %v", name, root, err)
			}
		}
	}
}

// fetch returns the body of a URL.
func (f *fleet) fetch(url string) []byte {
	answer := must1(f.web.Get(url))
	defer answer.Body.Close()
	return must1(io.ReadAll(answer.Body))
}

func TestWhatWouldStopTheNextStartIsFound(t *testing.T) {
	t.Parallel()
	s := &site.KMS{Site: site.New(t)}
	s.Start()

	settings := s.ReadFile(s.OverlayFile)
	s.Check(os.WriteFile(s.OverlayFile, []byte(settings+"no_such_key: 1\n"), 0o600))
	awaitSeverity(s, "settings", "warning")
	s.Check(os.WriteFile(s.OverlayFile, []byte(settings), 0o600))
	awaitSeverity(s, "settings", "")

	pinFile := filepath.Join(s.Dir, "hsm", "alpha", "pin")
	changePIN := func(pin string) {
		program.Must(t, []string{"SOFTHSM2_CONF=" + filepath.Join(s.Dir, "hsm", "alpha", "softhsm2.conf")}, "pkcs11-tool",
			"--module", site.SoftHSMModule, "--token-label", "chancery-dev-alpha", "--login", "--change-pin",
			"--pin", strings.TrimSpace(s.ReadFile(pinFile)), "--new-pin", pin)
	}

	changePIN("second-pin")
	out, code := s.Try("hsm", "check")
	if code == 0 || !strings.Contains(out, "user PIN of alpha") {
		t.Errorf("hsm check exits with %d, want a failure that names the PIN of alpha:\n%s", code, out)
	}
	awaitSeverity(s, "hsm-pin", "warning")

	s.Check(os.WriteFile(pinFile, []byte("second-pin"), 0o600))
	s.Command(0, "hsm", "check")
	awaitSeverity(s, "hsm-pin", "")

	// This is the procedure of the manual.
	s.Command(0, "hsm", "drain", "alpha", "--reason", "new PIN")
	changePIN("third-pin")
	s.Check(os.WriteFile(pinFile, []byte("third-pin"), 0o600))
	s.Command(0, "hsm", "admit", "alpha")
	s.Command(0, "hsm", "check")
}
