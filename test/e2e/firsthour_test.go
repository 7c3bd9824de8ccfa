package e2e

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"chancery/test/kit/await"
	"chancery/test/kit/expect"
	"chancery/test/kit/program"
	"chancery/test/kit/site"
	"chancery/test/kit/story"
	"chancery/test/kit/tier"
)

// TestFirstHour does what a newcomer does, without a file written by hand.
func TestFirstHour(whole *testing.T) {
	tier.Real(whole)
	whole.Parallel()
	t := story.Of(whole)
	s := site.New(t)
	s.Start()
	www := filepath.Join(t.TempDir(), "www")

	t.Step("ca create makes an intermediate CA, and asks only once", func() {
		create := []string{"ca", "create", "team", "--permit", "dns:team.example", "--permit", "ip:10.0.0.0/8"}
		id := s.Asked(create...)
		expect.Contains(t, "the second run", s.Command(5, create...), id)
		s.Approve(id)

		expect.Contains(t, "the third run", s.Command(1, create...), "exists already")
		s.Decided("key", "create", "spare", "--purpose", "issuer", "--algorithm", "P-256", "--subject", "CN=Spare")
		expect.Contains(t, "another algorithm", s.Command(1, "ca", "create", "spare", "--algorithm", "P-384"), "exists already, as P-256")
		expect.Contains(t, "ca list", s.Command(0, "ca", "list"), "CN=team,O=")
		expect.Contains(t, "its settings", s.Command(0, "policy", "show", "issuer", "team"), "{}")
	})
	t.Step("policy edit shows the change, and asks for it", func() {
		edit := func(editor string) (out string, code int) {
			return program.Run(t, []string{"VISUAL=" + editor}, program.Chancery, "policy", "edit", "issuer", "team", "--dir", s.Dir)
		}

		out, code := edit("true")
		expect.Equal(t, "the exit code without a change", code, 0)
		expect.Contains(t, "without a change", out, "Nothing was changed")

		out, code = edit("echo 'crl: {validity: 3d}' >>")
		expect.Equal(t, "the exit code", code, 5)
		expect.Contains(t, "the change", out, `crl: {"validity":"3d"} (new)`)
		s.Approve(regexp.MustCompile(`\b[0-9a-f]{16}\b`).FindString(out))
	})
	t.Step("ca ocsp turns OCSP on, and keeps the other settings", func() {
		s.Approve(s.Asked("ca", "ocsp", "team", "--wait=false"))
		s.Approve(s.Asked("ca", "ocsp", "team", "--wait=false"))
		expect.Contains(t, "the third run", s.Command(0, "ca", "ocsp", "team"), "already on")
		expect.Contains(t, "the settings", s.Command(0, "policy", "show", "issuer", "team"), `"validity": "3d"`)

		s.Command(0, "cert", "issue", "www.team.example", "10.0.0.5", "--issuer", "team", "--out", www)
		expect.Equal(t, "OCSP URLs in the certificate", len(site.Certificate(t, www+".pem").OCSPServer), 1)
	})
	t.Step("cert renew waits until it is due, and repeats a reload that failed", func() {
		first := site.Certificate(t, www+".pem")
		expect.Contains(t, "a new certificate", s.Command(0, "cert", "renew", www+".pem", "--reload", "false"), "is not due")

		expect.Contains(t, "a failed reload", s.Command(1, "cert", "renew", www+".pem", "--force", "--reload", "false"), "repeats it")
		second := site.Certificate(t, www+".pem")
		expect.Equal(t, "the serial is the same", second.SerialNumber.Cmp(first.SerialNumber) == 0, false)
		expect.Equal(t, "the names", fmt.Sprint(second.DNSNames, second.IPAddresses), "[www.team.example] [10.0.0.5]")

		expect.Contains(t, "the next run", s.Command(0, "cert", "renew", www+".pem", "--reload", "echo reloading"), "reloading")
		expect.Lacks(t, "the run after it", s.Command(0, "cert", "renew", www+".pem", "--reload", "echo reloading"), "reloading")
	})
	t.Step("cert renew obeys an early renewal once, updates PKCS #12, and reports a revocation", func() {
		app := filepath.Join(t.TempDir(), "app")
		password := site.SecretFile(t, t.TempDir(), "password", "correct horse")
		s.Command(0, "cert", "issue", "app.example.org", "--out", app, "--p12-password-file", password)
		expect.Contains(t, "without the password", s.Command(2, "cert", "renew", app+".pem"), "add --p12-password-file")

		renew := []string{"cert", "renew", app + ".pem", "--p12-password-file", password}
		s.Command(0, "acme", "renew-early", "--issuer", "issuing", "--within", "1h")
		expect.Contains(t, "after renew-early", s.Command(0, renew...), "Updated "+app+".p12")
		expect.Contains(t, "the next run", s.Command(0, renew...), "is not due")

		s.Command(0, "cert", "revoke", app+".pem", "--cause", "cessationOfOperation")
		expect.Contains(t, "after the revocation", s.Command(4, renew...), "revoked")
	})
	t.Step("a file and a name stand for a certificate", func() {
		serial := fmt.Sprintf("%x", site.Certificate(t, www+".pem").SerialNumber)
		expect.Contains(t, "cert show", s.Command(0, "cert", "show", www+".pem"), serial)
		await.Until(t, "audit why explains the newest certificate of the name", func() bool {
			out, code := s.Try("audit", "why", "www.team.example")
			return code == 0 && strings.Contains(out, serial)
		})
	})
	t.Step("a terminal gets colours, and a script gets JSON", func() {
		line := "stty cols 120; TERM=xterm NO_COLOR= " + program.Chancery + " cert show " + www + ".pem --dir " + s.Dir
		expect.Contains(t, "cert show", program.Must(t, nil, "script", "-qec", line, "/dev/null"), "\x1b[32mvalid")

		id := s.Asked("key", "create", "notes", "--purpose", "document")
		s.Command(0, "approve", "sign", id, "--officer", "officer-1")
		line = "stty cols 120; " + program.Chancery + " approve sign " + id + " --officer officer-2 --yes --wait --dir " + s.Dir
		expect.Contains(t, "a result", program.Must(t, nil, "script", "-qec", line, "/dev/null"), id+": done: ")

		expect.Contains(t, "key disable", s.Command(0, "key", "disable", "document", "--reason", "a test", "--json"), "{}\n")
		expect.Contains(t, "an error", s.Command(1, "key", "show", "nope", "--json"), `"exit_code":1,"type":"not-found"}`)
	})
}
