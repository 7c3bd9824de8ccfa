package kmsplugin_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"chancery/kms/kmsplugin"
)

// marking stands in for the server.
type marking struct{}

func (marking) Status(context.Context) (string, error) { return "k1", nil }

func (marking) Encrypt(_ context.Context, b []byte) ([]byte, string, error) {
	return append([]byte("!"), b...), "k1", nil
}

func (marking) Decrypt(_ context.Context, b []byte) ([]byte, error) {
	if plaintext, ok := bytes.CutPrefix(b, []byte("!")); ok {
		return plaintext, nil
	}
	return nil, errors.New("not ours")
}

func call(method, body string) (status, answer string) {
	w, p := httptest.NewRecorder(), kmsplugin.Plugin{Keys: marking{}, Log: slog.New(slog.DiscardHandler)}
	p.ServeHTTP(w, httptest.NewRequest("POST", "/v2.KeyManagementService/"+method, strings.NewReader(body)))
	return w.Header().Get("Grpc-Status") + w.Header().Get(http.TrailerPrefix+"Grpc-Status"), w.Body.String()
}

func frame(message string) string { return string([]byte{0, 0, 0, 0, byte(len(message))}) + message }

func TestCalls(t *testing.T) {
	for _, c := range []struct{ method, body, status, answer string }{
		{"Status", frame(""), "0", frame("\x0a\x02v2\x12\x02ok\x1a\x02k1")},
		{"Encrypt", frame("\x0a\x01x\x12\x01u\x48\x07"), "0", frame("\x0a\x02!x\x12\x02k1")},
		{"Decrypt", frame("\x0a\x02!x\x1a\x02k1"), "0", frame("\x0a\x01x")},
		{"Decrypt", frame("\x0a\x01x"), "14", ""},
		{"Decrypt", frame("\x0a\x09x"), "3", ""},
		{"Version", frame(""), "12", ""},
	} {
		if status, answer := call(c.method, c.body); status != c.status || answer != c.answer {
			t.Errorf("%s(%q) = status %s, %q; want status %s, %q", c.method, c.body, status, answer, c.status, c.answer)
		}
	}
}

func FuzzRequest(f *testing.F) {
	f.Add("\x0a\x01x\x12\x01u")
	f.Fuzz(func(t *testing.T, message string) {
		if status, _ := call("Encrypt", frame(message)); status != "0" && status != "3" {
			t.Errorf("status %q, want 0 or 3", status)
		}
	})
}
