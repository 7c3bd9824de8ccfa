package console_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/ca"
	"chancery/test/kit/await"
	"chancery/web/console/kit"
)

// endless has more certificates to look at than anyone waits for, and none that fits.
type endless struct {
	*fakeCA
	looked int
	onLook func(looked int)
}

var errTired = errors.New("nobody stopped the search")

func (e *endless) Certificates(ctx context.Context, _ ca.Query) (ca.Page, error) {
	if e.looked++; e.looked > 1000 {
		return ca.Page{}, errTired
	}
	e.onLook(e.looked)
	return ca.Page{Next: 1 << 40}, ctx.Err()
}

// An export that nobody waits for any more ends, even if it finds nothing to write.
func TestAttack_ExportWithoutReader(t *testing.T) {
	e := &endless{}
	f := filled(t, func(f *fixture, c *backend) { e.fakeCA, c.Certificates = f.ca, e })
	v := f.as(t, "ada")
	ctx, hangUp := context.WithCancel(t.Context())
	e.onLook = func(n int) {
		if n == 3 {
			hangUp()
		}
	}
	func() {
		defer func() { _ = recover() }() // that is how the connection is cut
		v.get("/console/certificates/certificates.csv?q=nothing", func(r *http.Request) { *r = *r.WithContext(ctx) })
	}()
	if e.looked > 5 {
		t.Errorf("ATTACK WORKED: %d looks after the browser hung up", e.looked)
	}
	// HEAD asks for no certificate.
	e.looked, e.onLook = 0, func(int) {}
	func() {
		defer func() { _ = recover() }()
		v.do("HEAD", "/console/certificates/certificates.csv?q=nothing", "")
	}()
	if e.looked > 1 {
		t.Errorf("ATTACK WORKED: HEAD looks %d times", e.looked)
	}
}

// A search that continues on its own does not keep an absent person signed in.
func TestAttack_SearchKeepsSession(t *testing.T) {
	f := filled(t)
	v := f.as(t, "ada")
	for range 3 {
		f.pass(sessions.IdleTimeout / 2)
		v.get("/console/ledger/find?before=90&actor=nobody", header("HX-Request", "true"), header("HX-Request-Type", "partial"))
	}
	if w := v.get("/console/keys"); w.Code != 303 {
		t.Errorf("ATTACK WORKED: %d after %v without a person", w.Code, sessions.IdleTimeout*3/2)
	}
}

// Someone who signed in without a passkey cannot ask officers, and is told so in advance: the same person may be one of them,
// and would approve what they ask for.
func TestRevokerWithoutPasskey(t *testing.T) {
	f := filled(t, func(f *fixture, c *backend) { vouching(f, c); c.RevokeAlone = 5 })
	v := f.visitor()
	v.get("/console/oidc/start")
	v.get("/console/oidc/callback?state=state&code=good")
	const path = "/console/certificates/revoke"
	page := has(t, v.get(path+"?q=ldap"), 200, `id="officers"`, "without a passkey")
	if strings.Contains(page, `id="draft"`) || strings.Contains(page, `id="do-bulk"`) {
		t.Error("there is a button all the same")
	}
	shown := fields(f.as(t, "ada").get(path + "?q=ldap").Body.String())["shown"]
	has(t, v.post(path, "form_token", fields(page)["form_token"], "q", "ldap", "shown", shown, "reason", "superseded"), 403,
		"Your roles do not allow this")
	if len(f.ca.revocations())+len(f.board.proposals) != 0 {
		t.Error("ATTACK WORKED: something was revoked, or asked for")
	}
}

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
		t.Errorf("HTTP/2 %v: %v", http2, err)
	}
	return true
}

// A search that continues on its own asks a few times a second at most: browsers stop a page that changes its address more
// often (100 times in 30 s).
func TestSearchGoesOnCalmly(t *testing.T) {
	f := filled(t, func(_ *fixture, c *backend) {
		c.Ledger.Find = func(_ context.Context, below uint64, _ audit.Filter, _ int) (audit.FoundPage, error) {
			return audit.FoundPage{Looked: 10, Next: below - 10}, nil
		}
	})
	v := f.as(t, "ada")
	has(t, v.get("/console/ledger/find?before=90&actor=nobody"), 200, "before=80") // a page is there at once
	part := v.get("/console/ledger/find?before=90&actor=nobody", header("HX-Request", "true"), header("HX-Request-Type", "partial"))
	if body := part.Body.String(); part.Code != 200 || strings.Contains(body, "hx-get") || !strings.Contains(body, "searched: 90<") {
		t.Errorf("%d %s", part.Code, body)
	}
}
