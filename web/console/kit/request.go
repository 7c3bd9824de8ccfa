package kit

import (
	"cmp"
	"context"
	"net/http"
	"net/netip"
	neturl "net/url"
	"time"

	"chancery/admin"
	"chancery/web/bodies"
)

const (
	// RequestTime is the time limit of an ordinary request, and of an operation that continues when the browser disconnects.
	RequestTime = 30 * time.Second
	// slowTime is for work that many keys, many certificates or a slow HSM can delay.
	slowTime = 10 * time.Minute
)

// Request is a request on its way to a handler.
type Request struct {
	*http.Request
	Site    *Site
	ID      string
	Lang    Lang
	Session *Session      // nil: not signed in
	Fields  neturl.Values // the form of a POST, checked against the route
	Content *bodies.Body  // the body of a POST, once its sender is authorized
	Partial bool          // htmx asks for a part of the page
	Off     error         // why the page's feature is off, for the few pages that stay then; nil: it is on

	unlimited *http.Request // as it was before LimitTime
}

// LimitTime gives the request's context a time limit.
func (r *Request) LimitTime(limit time.Duration) context.CancelFunc {
	ctx, cancel := context.WithTimeout(r.Context(), limit)
	r.unlimited, r.Request = r.Request, r.WithContext(ctx)
	return cancel
}

// Detach returns the context for an operation that must not stop halfway when the browser disconnects.
func (r *Request) Detach() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(r.Context()), RequestTime)
}

// DetachSlow is Detach for an operation that may take minutes.
func (r *Request) DetachSlow(w http.ResponseWriter) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(slowTime)) // on failure the server's deadline applies
	return context.WithTimeout(context.WithoutCancel(r.Context()), slowTime)
}

// UntilDisconnect returns the context for a slow response that changes nothing. It outlasts the request's time limit, but
// ends when the browser disconnects.
func (r *Request) UntilDisconnect(w http.ResponseWriter) (context.Context, context.CancelFunc) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(slowTime)) // on failure the server's deadline applies
	return context.WithTimeout(cmp.Or(r.unlimited, r.Request).Context(), slowTime)
}

// Addr is the address of the peer. No header can change it.
func (r *Request) Addr() netip.Addr {
	ap, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil {
		return netip.Addr{}
	}
	return ap.Addr().Unmap()
}

// ClientAddr is Addr as text, or "" if there is none.
func (r *Request) ClientAddr() string {
	if a := r.Addr(); a.IsValid() {
		return a.String()
	}
	return ""
}

// Caller returns the signed-in user with the browser's address, for a service.
func (r *Request) Caller() admin.Caller {
	return admin.Caller{Principal: r.Session.Principal, Address: r.ClientAddr()}
}
