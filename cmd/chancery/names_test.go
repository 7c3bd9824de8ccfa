package main

import (
	"cmp"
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
		"policy show profil week":                {"profile", exit.Failure},
		"key show relaese":                       {"release", exit.Failure},
		"ca show isuing":                         {"issuing", exit.Failure},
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
