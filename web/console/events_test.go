package console_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"chancery/test/kit/await"
	. "chancery/test/kit/consoletest"
	"chancery/web/console"
	"chancery/web/console/kit"
)

// follower reads the events of a stream.
type follower struct {
	t      *testing.T
	status int
	lines  chan string
	stop   context.CancelFunc
}

// follow opens a stream as a browser with this session does.
func follow(t *testing.T, srv *httptest.Server, v *Visitor, topics, last string) *follower {
	t.Helper()

	ctx, stop := context.WithCancel(t.Context())
	r, err := http.NewRequestWithContext(ctx, "GET", srv.URL+"/console/events?"+Form("on", topics), nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Cookie", kit.CookieName+"="+v.Cookies[kit.CookieName])
	if last != "" {
		r.Header.Set("Last-Event-ID", last)
	}

	res, err := srv.Client().Transport.RoundTrip(r) // A redirect to the sign-in page is not followed.
	if err != nil {
		t.Fatal(err)
	}

	f := &follower{t, res.StatusCode, make(chan string, 100), stop}
	go func() {
		defer close(f.lines)
		defer res.Body.Close()
		for sc := bufio.NewScanner(res.Body); sc.Scan(); {
			f.lines <- sc.Text()
		}
	}()

	return f
}

// next returns the next event with its id; "" when the stream has ended.
func (f *follower) next() (id, data string) {
	f.t.Helper()

	for {
		select {
		case line, ok := <-f.lines:
			if !ok {
				return "", ""
			}
			if rest, is := strings.CutPrefix(line, "id: "); is {
				id = rest
			}
			if rest, is := strings.CutPrefix(line, "data: "); is {
				return id, rest
			}

		case <-time.After(await.Patience):
			f.t.Fatal("no event")
		}
	}
}

// A page hears of what changes, and after a break only of what it missed.
func TestEvents(t *testing.T) {
	f := Filled(t)
	srv := httptest.NewServer(f.HTTP)
	defer srv.Close()
	defer f.End()

	v := f.As(t, "ada")
	first := follow(t, srv, v, "hsm keys ledger nothing", "")
	id, data := first.next()
	if data != "hsm keys ledger" {
		t.Errorf("a new page hears of %q", data)
	}

	_ = f.Cluster.Drain(t.Context(), "hsm-b", "x", false)
	f.Refresh()
	if again, data := first.next(); data != "hsm" || again == id {
		t.Errorf("after a member was drained: %q", data)
	}

	first.stop()
	_ = f.Cluster.Disable(t.Context(), "issuing", "x")
	f.Refresh()

	resumed := follow(t, srv, v, "hsm keys ledger", id)
	if _, data := resumed.next(); data != "hsm keys" {
		t.Errorf("after a break: %q", data)
	}
	if _, data := follow(t, srv, v, "ledger", "another-7").next(); data != "ledger" {
		t.Errorf("after a restart of the server: %q", data)
	}

	// Users get no events about what they may not see, and none more often than pages need.
	if s := follow(t, srv, f.As(t, "eve"), "hsm keys ledger", ""); s.status != http.StatusNoContent {
		t.Errorf("a signer follows the cluster: %d", s.status)
	}
	if s := follow(t, srv, f.NewVisitor(), "hsm", ""); s.status != http.StatusSeeOther {
		t.Errorf("a stream without a session: %d", s.status)
	}

	crowd := f.As(t, "ada")
	for i := range console.StreamsOfSession + 1 {
		if s := follow(t, srv, crowd, "hsm", ""); (s.status == http.StatusOK) != (i < console.StreamsOfSession) {
			t.Errorf("stream %d of a session: %d", i, s.status)
		}
	}

	f.End()
	if id, _ := resumed.next(); id != "" {
		t.Error("a server that stops leaves a stream open")
	}
}
