package kit_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"chancery/test/kit/await"
	"chancery/web/console/kit"
)

// A long answer has more time than the server gives others, and ends when its client is gone.
func TestListening(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		// The read timeout covers the handshake too, for which a busy machine needs a longer one.
		for timeout := 50 * time.Millisecond; !outlastsReadTimeout(t, http2, timeout); timeout *= 2 {
			if timeout > 10*time.Second {
				t.Fatalf("HTTP/2 %v: no request reaches the handler", http2)
			}
		}
	}
}

// outlastsReadTimeout is one attempt of [TestListening]. It reports whether the request got as far as the long answer.
func outlastsReadTimeout(t *testing.T, http2 bool, timeout time.Duration) bool {
	client, hangUp := context.WithCancel(t.Context())
	defer hangUp()

	ended, began := make(chan error, 1), time.Now()
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		short := &kit.Request{Request: r}
		cancel := short.LimitTime(10 * time.Millisecond)
		defer cancel()

		ctx, cancel := short.UntilDisconnect(w)
		defer cancel()

		if time.Since(began) > timeout {
			return
		}

		select {
		case <-ctx.Done():
		case <-time.After(3 * timeout):
		}

		first := ctx.Err()
		hangUp()
		<-ctx.Done()
		ended <- errors.Join(first, context.Cause(ctx))
	}))

	s.EnableHTTP2, s.Config.ReadTimeout = http2, timeout
	s.StartTLS()
	defer s.Close()

	r, err := http.NewRequestWithContext(client, "GET", s.URL, nil)
	if err != nil {
		t.Fatal(err)
	}
	if resp, err := s.Client().Do(r); err == nil {
		resp.Body.Close()
	}

	if client.Err() == nil {
		return false
	}
	if err := await.Receive(t, "the end of the handler", ended); err.Error() != context.Canceled.Error() {
		t.Errorf("with HTTP/2 %v the handler ended with %v, want it cancelled", http2, err)
	}

	return true
}
