package main

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"chancery/signing/signapi"
	"chancery/test/kit/expect"
)

// A redirect target does not get the token: it may be anyone's, or be read in transit.
func TestAttack_RedirectGetsToken(t *testing.T) {
	asked := false
	plain := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = true
		w.Write([]byte("{}"))
	}))
	defer plain.Close()

	front := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, plain.URL+r.URL.Path, http.StatusTemporaryRedirect)
	}))
	defer front.Close()

	root := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(root, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: front.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}

	s := &server{Server: front.URL, Token: "secret", Roots: root}
	_, err := s.Send(t.Context(), signapi.SignStatement.Operation, "x", []byte("{}"))
	if asked {
		t.Error("ATTACK WORKED: the request went on to another server, without TLS")
	}
	expect.Error(t, "Send", err, "307")
}
