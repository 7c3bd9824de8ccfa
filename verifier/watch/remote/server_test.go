package remote

import (
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/test/kit/expect"
)

const checkpoint = "log\n7\nAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n\n\u2014 log AAAAAAA=\n"

func TestAnswersThatProveNothing(t *testing.T) {
	for says, answer := range map[string]http.HandlerFunc{
		"not a signed note": func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "<html>Log in to the network") },
		"more than 65536":   func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, strings.Repeat(checkpoint, 1000)) },
		"not followed":      func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/elsewhere", http.StatusFound) },
		`503, "later\x1b"`: func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"detail": "later\u001b"}`, http.StatusServiceUnavailable)
		},
	} {
		server := httptest.NewTLSServer(answer)
		_, err := connect(t, server, server.Certificate()).Checkpoint(t.Context())
		server.Close()

		expect.Error(t, "Checkpoint", err, says)
		expect.Equal(t, "it is an Error", errors.As(err, new(*Error)), true)
	}
}

func connect(t *testing.T, server *httptest.Server, roots ...*x509.Certificate) *Server {
	base, err := ParseURL(server.URL + "/")
	expect.ErrorIs(t, "ParseURL", err, nil)
	return New(base, roots, func() (string, error) { return "token", nil })
}

func TestTokenGoesOnlyToATrustedServer(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the request was sent") }))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()

	_, err := connect(t, server).Checkpoint(t.Context())
	expect.Error(t, "Checkpoint", err, "--roots")
}

func TestTilePath(t *testing.T) {
	expect.Equal(t, "entries", tilePath(tlog.Tile{H: 8, L: -1, N: 1234067, W: 256}), "tile/entries/x001/x234/067")
	expect.Equal(t, "hashes", tilePath(tlog.Tile{H: 8, L: 1, N: 8, W: 8}), "tile/1/008.p/8")
}

func FuzzParseRecords(f *testing.F) {
	f.Add([]byte(`{"certificates":[{"entry":5,"value":"MAA="}],"checkpoints":["` + strings.ReplaceAll(checkpoint, "\n", `\n`) + `"]}`))
	f.Add([]byte(`{"checkpoints":[null]}`))
	f.Fuzz(func(t *testing.T, body []byte) {
		step, err := parseRecords(body, 4, 9)
		if err != nil {
			return
		}
		for _, c := range step.Checkpoints {
			if c.Size <= 4 || c.Size > 9 {
				t.Errorf("a checkpoint of %d entries, want 5 to 9", c.Size)
			}
		}
	})
}
