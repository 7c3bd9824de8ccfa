package client

import (
	"bytes"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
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
	var answer string
	if err := r.Get(t.Context(), "/", &answer); err == nil || !strings.Contains(err.Error(), "longer than 4 MiB") {
		t.Errorf("%v", err)
	}
	r.Slow = true
	if err := r.Post(t.Context(), "/", nil, &answer); err != nil || len(answer) != maxAnswer {
		t.Errorf("%d octets: %v", len(answer), err)
	}
}
