package web_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
	. "chancery/test/kit/webtest"
)

// A client that waits for a database that hangs is told so, and the handler that continues cannot spoil that answer. While
// the database answers, a slow handler has all its time.
func TestStalled(t *testing.T) {
	tier.Slow(t)

	var hangs atomic.Bool
	release, wrote := make(chan struct{}), make(chan error, 1)
	f := NewFixture(t, func(c *Parts) {
		c.Ready = func(context.Context) error {
			if hangs.Load() {
				return fmt.Errorf("ledger: %w", audit.ErrUnavailable)
			}
			return nil
		}

		c.Console = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Handler", "begun")
			<-release
			w.Header().Set("X-Handler", "late")
			_, err := io.WriteString(w, "late")
			wrote <- err
		})
	})

	srv := httptest.NewServer(f.HTTPS())
	defer srv.Close()

	get := func() (*http.Response, string) {
		t.Helper()

		resp, err := srv.Client().Get(srv.URL + "/console/")
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()

		b, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}

		return resp, string(b)
	}

	hangs.Store(true)
	resp, text := get()
	release <- struct{}{}
	expect.Equal(t, "the answer while the ledger hangs: status", resp.StatusCode, 503)
	expect.Equal(t, "the answer while the ledger hangs: X-Handler", resp.Header.Get("X-Handler"), "")
	expect.Contains(t, "the answer while the ledger hangs: body", text, "does not answer")

	expect.ErrorIs(t, "the late handler's write", <-wrote, http.ErrHandlerTimeout)

	hangs.Store(false)
	time.AfterFunc(2500*time.Millisecond, func() { release <- struct{}{} })
	resp, text = get()
	expect.Equal(t, "the answer of a slow handler: status", resp.StatusCode, 200)
	expect.Equal(t, "the answer of a slow handler: X-Handler", resp.Header.Get("X-Handler"), "late")
	expect.Equal(t, "the answer of a slow handler: body", text, "late")
}

// A client that was just refused for lack of the ledger or an HSM is not told "ready" from the cache.
func TestFailedRequestEndsCachedReadiness(t *testing.T) {
	for _, cause := range []error{audit.ErrUnavailable, hsmstore.ErrUnavailable} {
		var f *Fixture
		f = NewFixture(t, func(p *Parts) { p.Ready = func(context.Context) error { return f.CA.Fail } })
		before := f.Do(Call{Path: "/readyz"}).Code
		f.CA.Fail = cause
		refused := f.Do(Call{Method: "POST", Path: "/api/v1/certificates", Body: f.IssueBody()}).Code
		if after := f.Do(Call{Path: "/readyz"}).Code; before != 200 || refused != 503 || after != 503 {
			t.Errorf("%v: ready %d, request %d, ready %d", cause, before, refused, after)
		}
	}
}
