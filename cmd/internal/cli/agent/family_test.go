package agent

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"chancery/cmd/internal/cli/client"
	"chancery/internal/p11object"
	"chancery/signing/agent"
	_ "chancery/test/kit/nocloud"
	"chancery/web/problem"
)

// Only the server refuses. A proxy without a backend may answer anything, and must not close a database's keystore.
func TestOnlyTheServerHasTheLastWord(t *testing.T) {
	for _, x := range []struct {
		status int
		kind   problem.Slug // if it is not one of the server's, the answer is a proxy's
		want   error        // nil: the second attempt succeeds
	}{
		{403, "", nil}, {403, "about:blank", nil}, {404, "", nil}, {429, "", nil}, {502, "", nil}, {503, problem.Unavailable, nil},
		{403, problem.Forbidden, agent.ErrRefused}, {404, problem.NotFound, agent.ErrRefused}, {409, problem.HSMConflict, agent.ErrRefused},
		{400, problem.BadCiphertext, agent.ErrCiphertext},
	} {
		t.Run(fmt.Sprint(x.status, x.kind), func(t *testing.T) {
			t.Parallel()

			failures := make(chan int, 1)
			failures <- x.status

			front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				select {
				case status := <-failures:
					w.WriteHeader(status)
					if x.kind != "" {
						fmt.Fprintf(w, `{"type": "/problems/%s", "title": "No"}`, x.kind)
					}
				default:
					fmt.Fprint(w, "{}")
				}
			}))
			defer front.Close()

			remote := &client.Remote{Server: front.URL, Anonymous: true}
			server := &familyServer{server: remote, patience: time.Minute}
			if _, err := server.Use(t.Context(), p11object.Use{}); !errors.Is(err, x.want) || errors.Is(err, agent.ErrRepeated) {
				t.Errorf("got %v, want %v", err, x.want)
			}
		})
	}
}

func TestARefusalAfterALostAnswerIsMarked(t *testing.T) {
	var requests atomic.Int32
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if requests.Add(1) == 1 {
			w.WriteHeader(http.StatusGatewayTimeout)
			return
		}
		w.WriteHeader(http.StatusConflict)
		fmt.Fprintf(w, `{"type": "/problems/%s", "title": "No"}`, problem.HSMConflict)
	}))
	defer front.Close()

	server := &familyServer{server: &client.Remote{Server: front.URL, Anonymous: true}, patience: time.Minute}
	if err := server.Destroy(t.Context(), "k"); !errors.Is(err, agent.ErrRefused) || !errors.Is(err, agent.ErrRepeated) {
		t.Errorf("Destroy = %v, want ErrRefused and ErrRepeated", err)
	}
}

func TestTheAgentWarnsAtItsStart(t *testing.T) {
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"objects": [], "warnings": ["AES will fail"]}`)
	}))
	defer front.Close()

	access, err := agent.ParseAccess([]string{"4000=orders"})
	if err != nil {
		t.Fatal(err)
	}

	var log strings.Builder
	remote := &client.Remote{Server: front.URL, Anonymous: true}
	_, err = (&agentFlags{family: "orders"}).loadFamily(t.Context(), remote, access, slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil || !strings.Contains(log.String(), "AES will fail") {
		t.Errorf("%v; the log: %s", err, log.String())
	}
}
