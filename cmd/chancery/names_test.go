package main

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/cmd/internal/cmdline"
	"chancery/internal/certfile"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// cannedAPI answers requests like "GET keys" with a text, and all others with a 404 that repeats the path.
type cannedAPI map[string]string

func (answers cannedAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	path := strings.TrimPrefix(r.URL.Path, "/api/v1/")
	body, known := answers[r.Method+" "+path]
	if !known {
		w.WriteHeader(http.StatusNotFound)
	}
	io.WriteString(w, cmp.Or(body, `{"type": "x/not-found", "title": "Not found", "detail": "there is no `+path+`"}`))
}

// run returns what a command line prints to both outputs, which are not terminals.
func (answers cannedAPI) run(t *testing.T, line string) (string, error) {
	t.Helper()

	s := httptest.NewTLSServer(answers)
	defer s.Close()

	token := filepath.Join(t.TempDir(), "token")
	roots := filepath.Join(t.TempDir(), "roots.pem")
	expect.Outcome(t, "writing the token", os.WriteFile(token, []byte("t"), 0o600), "")
	expect.Outcome(t, "writing the roots", os.WriteFile(roots, certfile.PEM(s.Certificate().Raw), 0o600), "")

	var out strings.Builder
	c := root()
	c.SetOut(&out)
	c.SetErr(&out)
	err := cmdline.Execute(t.Context(), c, append(strings.Fields(line), "--server", s.URL, "--token-file", token, "--roots", roots))
	return out.String(), err
}

func TestMisspeltNameGetsASuggestion(t *testing.T) {
	server := cannedAPI{
		"GET policies": `{"policies": [{"kind": "profile", "name": "week"}, {"kind": "sealing", "name": "weak"}]}`,
		"GET keys":     `{"keys": [{"name": "release"}]}`,
		"GET issuers":  `{"issuers": [{"name": "issuing"}]}`,
		"GET machines": `{"machines": [{"name": "shop"}]}`,
		"GET officers": `{"roster": {"officers": [{"name": "carla"}]}}`,
	}

	for line, want := range map[string]struct {
		meant string
		code  int
	}{
		"profile show wek":                       {"week", exit.Failure},
		"policy show encryption wek":             {"weak", exit.Failure},
		"policy show profilx week":               {"profile", exit.Failure},
		"key show releasx":                       {"release", exit.Failure},
		"ca show issuinx":                        {"issuing", exit.Failure},
		"service-account revoke shpo --reason x": {"shop", exit.Failure},
		"people remove Carla":                    {"carla", exit.Usage},
	} {
		_, err := server.run(t, line)
		expect.Error(t, line, err, "(did you mean "+want.meant+"?)")
		expect.Equal(t, "the exit code of "+line, exitCode(err), want.code)
	}

	for _, line := range []string{"profile show fortnight", "profile show week"} {
		_, err := server.run(t, line)
		expect.Error(t, line, err, "there is no")
		expect.Lacks(t, line, err.Error(), "did you mean")
	}
}

// certificatesOf returns a list in which each certificate is written as "SERIAL NAME YEAR", the year being that of its end.
func certificatesOf(lines ...string) string {
	var items []string
	for _, line := range lines {
		words := strings.Fields(line)
		items = append(items, fmt.Sprintf(`{"serial": %q, "names": [{"type": "dns", "value": %q}], "not_after": "%s-01-01T00:00:00Z"}`,
			words[0], words[1], words[2]))
	}
	return `{"certificates": [` + strings.Join(items, ",") + `]}`
}

func TestCertificateIsFoundByItsName(t *testing.T) {
	server := cannedAPI{
		"GET certificates": certificatesOf("0a web1.corp 2001", "0b web1.corp 2999", "0c old.web1.corp 2999",
			"0d web2.corp 2999", "0e web2.corp 2999", "0f gone.corp 2001"),
		"GET certificates/0b":                 `{"serial": "0b"}`,
		"GET certificates/0f":                 `{"serial": "0f"}`,
		"GET certificates/0b/certificate.pem": "the file",
	}

	for line, want := range map[string]string{
		"cert show WEB1.corp":                  "serial       0b\n",
		"cert show gone.corp":                  "serial       0f\n",
		"cert export web1.corp --format pem":   "the file",
		"cert revoke web1.corp --dry-run":      `"serials":["0b"]`,
		"cert hold web1.corp --dry-run":        `"serials":["0b"]`,
		"acme renew-early web1.corp --dry-run": `"serials":["0b"]`,
	} {
		out, err := server.run(t, line)
		expect.Outcome(t, line, err, "")
		expect.Contains(t, line, out, want)
	}

	for line, want := range map[string]string{
		"cert show web.corp":         "there is no certificate for web.corp",
		"cert revoke gone.corp":      "there is no unexpired certificate for gone.corp",
		"cert release web1.corp":     "there is no certificate on hold for web1.corp",
		"cert show 4f2a9c07d1e35b6g": `"g" is not a hexadecimal digit`,
	} {
		_, err := server.run(t, line)
		expect.Error(t, line, err, want)
	}

	out, err := server.run(t, "cert revoke web2.corp")
	expect.Error(t, "a name of two certificates", err, "web2.corp has 2 matches")
	expect.Contains(t, "the list of matches", out, " 0d\n")
	expect.Contains(t, "the list of matches", out, " 0e\n")
}

func TestNameStandsForAnID(t *testing.T) {
	server := cannedAPI{
		"GET acme/orders":                  `{"orders": [{"id": "o1"}]}`,
		"GET acme/orders/o1":               `{"order": {"id": "o1"}}`,
		"GET acme/accounts":                `{"accounts": [{"id": "a0"}, {"id": "a1", "contact": ["mailto:ops@corp"]}]}`,
		"GET acme/accounts/a1":             `{"account": {"id": "a1"}}`,
		"POST acme/accounts/a1/deactivate": "{}",
		"GET acme/eab":                     `{"bindings": [{"kid": "k0", "label": "mail"}, {"kid": "k1", "label": "web"}]}`,
		"POST acme/eab/k1/revoke":          "{}",
		"GET enrol/invitations":            `{"invitations": [{"id": "i1", "names": ["dns:sw.corp"], "state": "open"}]}`,
		"POST enrol/invitations/i1/revoke": "{}",
		"GET officers": `{"enrolments": [{"id": "e0", "name": "ada", "state": "done", "created": "2001-01-01T00:00:00Z"},
			{"id": "e1", "name": "ada", "state": "open", "created": "2999-01-01T00:00:00Z"}]}`,
		"POST enrolments/e1/withdraw": `{"id": "e1", "state": "withdrawn"}`,
	}

	for line, want := range map[string]string{
		"acme order show web1.corp":  " o1\n",
		"acme account show ops@corp": " a1\n",
		"acme account deactivate a1": "a1: deactivated\n",
		"acme eab revoke web":        "k1: revoked\n",
		"enrol revoke sw.corp":       "i1: revoked\n",
		"people withdraw ada":        "e1: withdrawn\n",
	} {
		out, err := server.run(t, line)
		expect.Outcome(t, line, err, "")
		expect.Contains(t, line, out, want)
	}
}

func TestANameDoesNotPickTheWrongThing(t *testing.T) {
	server := cannedAPI{
		"GET acme/accounts": `{"accounts": [{"id": "a1", "contact": ["mailto:ops@corp"]}]}`,
		"GET officers": `{"enrolments": [{"id": "e1", "name": "ada", "state": "done", "created": "2999-01-01T00:00:00Z"},
			{"id": "e2", "name": "ada", "state": "done", "created": "2999-01-02T00:00:00Z"}]}`,
		"GET acme/eab": `{"bindings": [{"kid": "k0", "label": "web", "revoked": "2001-01-01T00:00:00Z"},
			{"kid": "k1", "label": "web"}]}`,
		"GET enrol/invitations": `{"invitations": [{"id": "i0", "names": ["dns:sw.corp"], "state": "used"},
			{"id": "i1", "names": ["dns:sw.corp"], "state": "open"}]}`,
		"GET certificates": `{"certificates": [
			{"serial": "0a", "common_name": "www.corp", "not_after": "2999-01-01T00:00:00Z", "revoked": {"reason": "superseded"}},
			{"serial": "0b", "common_name": "www.corp", "not_after": "2999-01-01T00:00:00Z"},
			{"serial": "0c", "common_name": "vpn.corp", "not_after": "2001-01-01T00:00:00Z"},
			{"serial": "0d", "common_name": "vpn.corp", "not_after": "2999-01-01T00:00:00Z"}]}`,
	}

	for line, want := range map[string]string{
		"acme account deactivate ops@corp":           "clients choose their own",
		"people accept ada":                          "ada has 2 matches",
		"people withdraw ada":                        "ada has 2 matches",
		"acme eab revoke web":                        "web has 2 matches",
		"enrol revoke sw.corp":                       "sw.corp has 2 matches",
		"cert revoke vpn.corp --cause keycompromise": "vpn.corp has 2 matches",
		"cert revoke www.corp":                       "www.corp has 2 matches",
	} {
		_, err := server.run(t, line)
		expect.Error(t, line, err, want)
	}
}

func TestAFileNamedAfterAHostDoesNotHideItsCertificate(t *testing.T) {
	t.Chdir(t.TempDir())
	expect.Outcome(t, "writing the file", os.WriteFile("web1.corp", []byte("server {}"), 0o600), "")
	server := cannedAPI{
		"GET certificates":    certificatesOf("0b web1.corp 2999", "0c jan.van.der 2999"),
		"GET certificates/0b": `{"serial": "0b"}`, "GET certificates/0c": `{"serial": "0c"}`,
	}

	for line, want := range map[string]string{
		"cert show web1.corp": "", "cert show jan.van.der": "", "cert show www.pem": "no file www.pem",
	} {
		_, err := server.run(t, line)
		expect.Outcome(t, line, err, want)
	}
}
