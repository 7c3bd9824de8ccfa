package acme_test

import (
	"net/http"
	"testing"

	"chancery/test/kit/await"
)

// A client that polls while a name is being validated learns when to ask again (RFC 8555 §7.5.1).
//
// Requirement (RFC 8555 §7.5.1, SHOULD): polling during a validation gets Retry-After, at the authorization and at the challenge.
func TestRetryAfterWhileValidating(t *testing.T) {
	t.Parallel()

	h := newHouse(t)
	c := h.member()
	asked, answer := make(chan struct{}, 10), make(chan struct{})
	h.web.with(func(w http.ResponseWriter, r *http.Request) {
		asked <- struct{}{}
		<-answer
		http.NotFound(w, r)
	})

	o := c.order("a.lab")
	h.dns.Set("a.lab", "127.0.0.1")
	var z authz
	if a := c.get(o.Authorizations[0], &z); a.header.Get("Retry-After") != "" {
		t.Error("Retry-After before the client has said that its answer is in place")
	}
	if a := c.post(z.Challenges[0].URL, header{}); a.header.Get("Retry-After") != "1" {
		t.Errorf("challenge: %v", a.header)
	}

	await.Receive(t, "the validation", asked)
	if a := c.get(o.Authorizations[0], &z); a.header.Get("Retry-After") != "1" || z.Status != "pending" {
		t.Errorf("authorization: %s, %v", z.Status, a.header)
	}

	close(answer)
	c.settle(o.Authorizations[0])
	if a := c.get(o.Authorizations[0], &z); a.header.Get("Retry-After") != "" {
		t.Errorf("Retry-After when it is over")
	}
}
