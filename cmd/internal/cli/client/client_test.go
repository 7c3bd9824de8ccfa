package client

import (
	"bytes"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"chancery/api"
	"chancery/internal/exit"
	"chancery/test/kit/expect"
)

// A manifest with big CRLs comes through; a response that is too long is reported as such.
func TestLongAnswers(t *testing.T) {
	long := append(append([]byte(`"`), bytes.Repeat([]byte("x"), maxAnswer)...), '"')
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(long) }))
	defer s.Close()

	dir := t.TempDir()
	r := &Remote{Server: s.URL, TokenFile: filepath.Join(dir, "token"), Roots: filepath.Join(dir, "roots.pem")}
	for file, text := range map[string][]byte{
		r.TokenFile: []byte("t"), r.Roots: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}),
	} {
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	_, err := r.Get(t.Context(), api.Get[string]("/", api.Public))
	expect.Error(t, "Get", err, "longer than 64 MiB")

	if answer, err := r.Get(t.Context(), api.Get[string]("/", api.Public, api.Slow)); err != nil || len(answer) != maxAnswer {
		t.Errorf("a slow call gives %d bytes, %v; want %d", len(answer), err, maxAnswer)
	}
}

func TestExitCodesOfProblems(t *testing.T) {
	for name, c := range map[string]struct {
		status int
		body   string
		want   int
	}{
		"no problem document":   {502, `<html>`, exit.Failure},
		"no credential":         {401, `{"type": "https://ca.example/help/unauthorized", "title": "t"}`, exit.Auth},
		"forbidden by a proxy":  {403, `<html>`, exit.Auth},
		"a bad ciphertext":      {400, `{"type": "https://ca.example/help/bad-ciphertext", "title": "t"}`, exit.Verify},
		"a fault of an HSM":     {409, `{"type": "https://ca.example/help/hsm-fault", "title": "t"}`, exit.HSM},
		"a wrong algorithm":     {400, `{"title": "t", "field": "/parameters/algorithm"}`, exit.Usage},
		"a type in the details": {400, `{"type": "https://ca.example/help/conflict", "title": "t", "detail": "/hsm-fault"}`, exit.Failure},
	} {
		if got := exit.Code(errorOf(&http.Response{StatusCode: c.status}, []byte(c.body))); got != c.want {
			t.Errorf("%s: exit code %d, want %d", name, got, c.want)
		}
	}
}

func TestRequestIDAsPeoplePasteIt(t *testing.T) {
	const id = "be0d099b027a894e"
	for _, word := range []string{
		id, " BE0D099B027A894E\r\n", id + ".", "https://ca.corp/console/approvals/" + id, "ca.corp:8443/console/connect/" + id + "?lang=ja",
		"https://ca.corp/console/approvals/" + id + "/files", "https://ca.corp/api/v1/approvals/" + id,
		"https://ca.corp/api/v1/certificate-requests/" + id,
	} {
		if got := RequestID(word); got != id {
			t.Errorf("RequestID(%q) = %q, want %q", word, got, id)
		}
	}
}
