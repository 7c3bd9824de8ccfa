package web

import (
	"fmt"

	"chancery/admin"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/sharedread"
	"chancery/web/problem"
)

const keyPrincipal = "chancery.principal"

// Principal returns the requester; on public routes it is the zero value, which may do nothing.
func Principal(c Context) admin.Principal {
	p, _ := c.Get(keyPrincipal).(admin.Principal)
	return p
}

// Caller returns the requester with its address, for a service.
func Caller(c Context) admin.Caller {
	return admin.Caller{Principal: Principal(c), Address: ClientAddress(c)}
}

// Requester returns how the audit log names the caller.
func Requester(c Context) string { return Principal(c).Actor() }

// allow wraps a route's handler in its permission check.
func (s *Server) allow(r Route) (Handler, error) {
	if off := s.refusalOf(r); off != nil {
		return func(Context) error { return off }, nil
	}

	switch {
	case r.op.Permission == api.Public:
		return r.handle, nil
	case r.basic && r.op.Permission.Known():
		return basicAsBearer(s.authorized(r.op, r.handle)), nil
	case r.op.Permission == api.Authenticated || r.op.Permission.Known():
		return s.authorized(r.op, r.handle), nil
	}
	return nil, fmt.Errorf("web: route %s %s does not say which permission it needs", r.op.Method, r.op.Path)
}

// basicAsBearer passes the password of Basic authentication on as a bearer token. Some clients send it only after a challenge.
func basicAsBearer(next Handler) Handler {
	return func(c Context) error {
		r := c.Request()
		if _, token, ok := r.BasicAuth(); ok && len(r.Header.Values("Authorization")) == 1 {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		err := next(c)
		if err != nil && problem.For(err).Slug == problem.Unauthorized {
			c.Response().Header().Add("WWW-Authenticate", `Basic realm="chancery"`)
		}
		return err
	}
}

// authorized authenticates the caller and checks whether they have the permission on anything. If the permission can be
// limited, the service checks it again on the resource.
func (s *Server) authorized(op api.Operation, next Handler) Handler {
	needs := op.Permission
	return func(c Context) error {
		if op.Has(api.Frequent) {
			c.SetRequest(c.Request().WithContext(sharedread.AsOfNow(c.Request().Context())))
		}

		p, err := s.authenticate(c)
		if err != nil {
			return err
		}
		p = p.Following(s.cfg.Lineage)
		c.Set(keyPrincipal, p)
		if needs != api.Authenticated && !p.MaySome(needs) {
			return &admin.PermissionError{Principal: p, Needs: needs}
		}
		if op.Has(api.Unscoped) && !p.May(needs, rbac.Resource{}) {
			return &admin.PermissionError{Principal: p, Needs: needs}
		}

		open := s.cfg.Bodies.Open
		if needs == api.Authenticated {
			open = s.cfg.Bodies.OpenWithoutRole
		}
		body := open(BaseWriter(c), c.Request(), p)
		defer body.Close()
		c.Set(keyBody, body)

		return next(c)
	}
}

// RequireRequester is [admin.Principal.RequireRequester] for the caller.
func RequireRequester(c Context) error { return Principal(c).RequireRequester() }

// ClientAddress returns the address that a request came from; no header can change it.
func ClientAddress(c Context) string { return c.RealIP() }
