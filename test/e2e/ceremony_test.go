package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
)

const labCeremony = `# reviewed by two people
ceremony: Lab hierarchy
steps:
- root: {name: lab-root, subject: {O: Lab, CN: Lab Root}}
- intermediate: {name: lab-issuing, issuer: lab-root, subject: {O: Lab, CN: Lab Issuing}, permit: ["dns:lab.internal"]}
- cross_certificate: {by: root, of: lab-root}
- default_issuer: {issuer: lab-issuing}
- ocsp_key: {name: lab-ocsp}
- ocsp_responder: {issuer: lab-issuing, key: lab-ocsp}
`

// A ceremony is planned, rehearsed, run with the officers through a crash in its middle, and leaves
// a transcript that verifies without the server and not after a change.
func TestCeremony(whole *testing.T) {
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	dir := t.TempDir()
	file, out := filepath.Join(dir, "lab.yaml"), filepath.Join(dir, "lab.json")
	if err := os.WriteFile(file, []byte(labCeremony), 0o600); err != nil {
		t.Fatal(err)
	}

	t.Step("a plan and a rehearsal change nothing", func() {
		if out := s.Command(0, "ceremony", "plan", file); strings.Count(out, "to do") != 6 || !strings.Contains(out, "sign-root lab-root") {
			t.Errorf("the plan must have 6 steps to do, with sign-root lab-root:\n%s", out)
		}
		kept := filepath.Join(dir, "new", "rehearsal")
		if out := program.Must(t, nil, program.Chancery, "ceremony", "rehearse", file, "--keep", kept); !strings.Contains(out,
			"OK: 6 steps rehearsed") {
			t.Errorf("the rehearsal must end with 6 steps OK:\n%s", out)
		}
	})

	t.Step("each step runs after its approval", func() {
		for i := range 6 {
			// Each call ends at the step that waits for the officers; the next one continues after it.
			id := s.Waiting("ceremony", "run", file, "--transcript", out)
			if i == 1 { // the server is killed between two steps
				s.Kill()
				s.Start()
			}
			s.Approve(id)
		}

		s.Command(0, "ceremony", "run", file, "--transcript", out)
	})

	t.Step("the transcript verifies, and a changed one does not", func() {
		text := program.Must(t, nil, program.Chancery, "audit", "verify", "--any-ledger", "--transcript", out)
		if strings.Count(text, "signed by     officer-2") != 6 || !strings.Contains(text, "Lab Root") {
			t.Errorf("the transcript must name Lab Root, and have 6 signatures of officer-2:\n%s", text)
		}

		b, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}

		for what, change := range map[string][2]string{
			"the file": {"reviewed by two", "reviewed by ten"}, "a name": {`"O": "Lab"`, `"O": "Bal"`},
			"an officer": {`"name": "officer-2"`, `"name": "officer-3"`},
		} {
			bad := filepath.Join(dir, "bad.json")
			if err := os.WriteFile(bad, []byte(strings.Replace(string(b), change[0], change[1], 1)), 0o600); err != nil {
				t.Fatal(err)
			}
			if strings.Contains(string(b), change[0]) == false {
				t.Errorf("%s is not in the transcript", what)
			}
			if text, code := program.Run(t, nil, program.Chancery, "audit", "verify", "--any-ledger", "--transcript", bad); code != 7 {
				t.Errorf("a transcript with %s changed: exit code %d\n%s", what, code, text)
			}
		}
	})

	t.Step("the new CAs are listed", func() {
		if out := s.Command(0, "ca", "list"); !strings.Contains(out, "lab-issuing") || !strings.Contains(out, "default") {
			t.Errorf("ca list:\n%s", out)
		}
		if out := s.Command(0, "ca", "show", "lab-issuing"); !strings.Contains(out, "CN=Lab Issuing") ||
			!strings.Contains(out, "BEGIN CERTIFICATE") {
			t.Errorf("ca show:\n%s", out)
		}
	})

	var (
		c     *http.Client
		token string
		got   site.Issued
		cert  *x509.Certificate
	)
	t.Step("the new issuer signs within its constraints", func() {
		// The new issuer signs by default, within its constraints, and two ways lead up from it.
		c, token = s.Client(), s.Token()
		var err error
		got, err = s.Issue(c, token, "www.lab.internal")
		if err != nil {
			t.Fatal(err)
		}

		block, _ := pem.Decode([]byte(got.Certificate))
		cert, err = x509.ParseCertificate(block.Bytes)
		if err != nil || cert.Issuer.CommonName != "Lab Issuing" {
			t.Fatalf("signed by %v: %v", cert.Issuer, err)
		}
		if _, err := s.Issue(c, token, "www.elsewhere.example"); err == nil || !strings.Contains(err.Error(), "name constraints") {
			t.Errorf("outside of the constraints: %v", err)
		}
	})

	t.Step("two paths lead up from it", func() {
		var issuers struct {
			Issuers []struct {
				Name, Certificate string
				Cross             []struct{ By, Certificate string } `json:"cross_certificates"`
			}
		}
		if _, err := s.API(c, token, "GET", "/api/v1/issuers", nil, &issuers); err != nil {
			t.Fatal(err)
		}

		var old, cross, lab string
		for _, i := range issuers.Issuers {
			switch i.Name {
			case "root":
				old = i.Certificate
			case "lab-issuing":
				lab = i.Certificate
			case "lab-root":
				cross = i.Cross[0].Certificate
			}
		}

		write := func(name, text string) string {
			path := filepath.Join(dir, name)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}

		program.Must(t, nil, "openssl", "verify", "-x509_strict", "-CAfile", write("old.pem", old), "-untrusted",
			write("between.pem", lab+cross),
			write("leaf.pem", got.Certificate))

		if text := program.Must(t, nil, "openssl", "ocsp", "-CAfile", write("old.pem", old), "-verify_other",
			write("between.pem", lab+cross),
			"-issuer", write("lab.pem", lab), "-cert", write("leaf.pem", got.Certificate), "-url",
			cert.OCSPServer[0]); !strings.Contains(text,
			"leaf.pem: good") {
			t.Errorf("the responder says:\n%s", text)
		}

		s.AuditVerify()
	})
}

// A crash between the generation of a root's key and the end of its certificate leaves one key and one root (CFG-07): the
// same bytes are signed again under the same intent, or the key is used.
//
// Threat CFG-07 (audit log and deployment): Interrupted ceremony yields two roots. Defence: resumes with the same key and bytes.
func TestAttack_CFG_07_CrashDuringRootCeremony(t *testing.T) {
	t.Parallel()

	s := site.New(t)
	s.Start()
	file := filepath.Join(t.TempDir(), "lab.yaml")
	for point, name := range map[string]string{"issuer-key": "first", "issuer-signed": "second"} {
		text := "ceremony: Lab\nsteps:\n- root: {name: " + name + ", subject: {CN: Root " + name + "}}\n"
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}

		s.Stop()
		s.Env = []string{"CHANCERY_FAILPOINT=" + point + ":1"}
		s.Start()
		id := s.Waiting("ceremony", "run", file)
		for _, officer := range []string{"officer-1", "officer-2"} { // the second signature begins the act, in which the server ends
			program.Run(t, nil, program.Chancery, "approve", "sign", id, "--officer", officer,
				"--officer-key", filepath.Join(s.Dir, "officers", officer+".pem"), "--dir", s.Dir)
		}

		s.Ended()
		s.Env = nil
		s.Start()

		if point == "issuer-key" {
			if out := s.Command(0, "ceremony", "plan", file); strings.Contains(out, "generate-key") ||
				!strings.Contains(out, "sign-root first") {
				t.Errorf("after the birth of the key:\n%s", out)
			}
			s.Approve(s.Waiting("ceremony", "run", file))
		}

		out := s.Command(0, "ceremony", "run", file,
			"--transcript", filepath.Join(t.TempDir(), "t.json"))
		expect.Contains(t, fmt.Sprintf("the ceremony after a crash at %v: output", point), out, "already done")
	}

	issuers, err := s.Database().CA().Issuers(t.Context())
	if err != nil || len(issuers) != 4 {
		t.Errorf("got %d issuers, %v; want 4", len(issuers), err)
	}
	if n := orphans(s); n != 0 {
		t.Errorf("%d signatures may exist that nobody has", n)
	}
	s.AuditVerify()
}
