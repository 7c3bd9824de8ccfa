package cert

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"chancery/ca/csr"
	"chancery/cmd/internal/cli/client"
	"chancery/internal/certfile"
)

// A new key stays whenever the server may have issued a certificate for it.
func TestIssueKeepsKeyOfLostAnswer(t *testing.T) {
	unavailable := func(kind string) func(http.ResponseWriter) {
		return func(w http.ResponseWriter) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintf(w, `{"type": "https://ca.example.lab/problems/%s", "title": "Later", "detail": "try again"}`, kind)
		}
	}

	for name, c := range map[string]struct {
		answer func(http.ResponseWriter) // nil: the server is not trusted
		kept   bool
	}{
		"connection cut":  {func(http.ResponseWriter) { panic(http.ErrAbortHandler) }, true},
		"half an answer":  {func(w http.ResponseWriter) { w.Header().Set("Content-Length", "99"); fmt.Fprint(w, "{") }, true},
		"proxy timed out": {func(w http.ResponseWriter) { w.WriteHeader(http.StatusGatewayTimeout) }, true},
		"refused":         {func(w http.ResponseWriter) { w.WriteHeader(http.StatusUnprocessableEntity) }, false},
		"timed out":       {unavailable("timed-out"), true},
		"busy":            {unavailable("busy"), false},
		"never sent":      {nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				c.answer(w)
			}))
			defer s.Close()

			dir := t.TempDir()
			is := issuance{out: dir + "/www"}
			is.API = client.Remote{Server: s.URL, TokenFile: dir + "/token", Roots: dir + "/roots.pem"}
			if c.answer == nil {
				is.API.Server = strings.Replace(s.URL, "127.0.0.1", "localhost", 1) // not a name in its certificate
			}

			key, err := csr.GenerateKey("P-256")
			if err := errors.Join(err, os.WriteFile(is.API.TokenFile, []byte("t"), 0o600),
				os.WriteFile(is.API.Roots, certfile.PEM(s.Certificate().Raw), 0o600)); err != nil {
				t.Fatal(err)
			}

			_, err = is.submit(t.Context(), []string{"www.example.lab"}, key, true)
			_, missing := os.Stat(is.out + ".key")
			if err == nil || (missing == nil) != c.kept || strings.Contains(err.Error(), "its key stays in") != c.kept {
				t.Errorf("submit = %v, and Stat of the key = %v; want an error, and the key kept and named in it: %t",
					err, missing, c.kept)
			}
		})
	}
}

func TestThePasswordIsTheFirstLine(t *testing.T) {
	for _, c := range []struct{ file, password, warning string }{
		{"two words \r\n\r\n", "two words ", ""},
		{"first\r\nsecond\r\n", "first", "several lines"},
		{"grün\n", "grün", "keytool"},
		{"\nsecond\n", "", ""},
	} {
		is := issuance{passwordFile: t.TempDir() + "/password"}
		if err := os.WriteFile(is.passwordFile, []byte(c.file), 0o600); err != nil {
			t.Fatal(err)
		}

		password, err := is.password()
		if password != c.password || (err != nil) != (c.password == "") {
			t.Errorf("the password in %q = %q, %v; want %q, or an error if that is empty", c.file, password, err, c.password)
		}
		if said := strings.Join(is.fileWarnings, "\n"); !strings.Contains(said, c.warning) || (said == "") != (c.warning == "") {
			t.Errorf("the warnings about %q are %q, want %q", c.file, said, c.warning)
		}
	}
}

func TestWarningsWhenNoPKCS12IsWritten(t *testing.T) {
	is := issuance{out: t.TempDir() + "/www"}
	is.warnOfNoPKCS12(false)
	if is.fileWarnings != nil {
		t.Errorf("without a reason: %q", is.fileWarnings)
	}
	if err := os.WriteFile(is.out+".p12", nil, 0o600); err != nil {
		t.Fatal(err)
	}

	is.warnOfNoPKCS12(true)
	if said := strings.Join(is.fileWarnings, "\n"); !strings.Contains(said, "no effect") || !strings.Contains(said, "was not updated") {
		t.Errorf("it warns %q", said)
	}
}
