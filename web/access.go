package web

import (
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/plaintext"
	"chancery/web/problem"
)

const keyPrincipal = "chancery.principal"

// Principal returns the requester; on public routes it is the zero value, which may do nothing.
func Principal(c Context) admin.Principal {
	p, _ := c.Get(keyPrincipal).(admin.Principal)
	return p
}

// Requester returns how the caller is recorded in the ledger. The admin token was written this way before there was anybody
// else.
func Requester(c Context) string {
	if p := Principal(c); p.Kind != admin.ByAdminToken {
		return p.Requester()
	}
	return "api:" + quorum.AdminToken
}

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

// authorized authenticates the caller and checks whether they have the permission on anything. A handler whose permission can
// be limited checks again, with [Require].
func (s *Server) authorized(op api.Operation, next Handler) Handler {
	needs := op.Permission
	return func(c Context) error {
		p, err := s.authenticate(c)
		if err != nil {
			return err
		}
		p = p.Following(s.cfg.Lineage)
		c.Set(keyPrincipal, p)
		if needs != api.Authenticated && !p.MaySome(needs) {
			return Forbidden(p, needs)
		}
		if op.Has(api.Unscoped) && !p.May(needs, rbac.Resource{}) {
			return Forbidden(p, needs)
		}

		open := s.cfg.Bodies.Open
		if needs == api.Authenticated {
			open = s.cfg.Bodies.OpenWithoutRole
		}
		body := open(c.Response().Writer, c.Request(), p)
		defer body.Close()
		c.Set(keyBody, body)

		return next(c)
	}
}

// Forbidden is the problem for an authenticated caller who lacks a permission.
func Forbidden(p admin.Principal, needs rbac.Permission) error {
	if p.NeedsPasskey(needs) {
		return problem.New(problem.Forbidden, "with single sign-on you cannot submit requests, vote or grant access, whatever your roles; "+
			"log in with a passkey, or ask an administrator to invite you: chancery people invite NAME")
	}

	atConsole := p
	atConsole.Login = ""
	atConsole.Stale = false

	if !p.MaySome(needs) && atConsole.MaySome(needs) {
		if needs == rbac.Vote {
			return problem.New(problem.Forbidden, "a command-line login cannot vote; vote in the console, or with a CLI key")
		}
		return problem.New(problem.Forbidden,
			"granting and revoking access needs a login from the last %.0f minutes; run chancery login", logins.FreshTime.Minutes())
	}

	var roles []string
	for _, r := range needs.Roles() {
		roles = append(roles, plaintext.Roles([]string{string(r)}))
	}

	return problem.New(problem.Forbidden, "%s lacks the permission %s here; roles that have it: %s",
		p.Requester(), needs, strings.Join(roles, ", "))
}

// Require checks the permission on one resource.
func Require(c Context, needs rbac.Permission, on rbac.Resource) error {
	if p := Principal(c); !p.May(needs, on) {
		return Forbidden(p, needs)
	}
	return nil
}

// RequireRequester guards the requests to officers that need no permission to submit them: a certificate, a signature, a large
// revocation. A user of single sign-on could be one of the officers who then vote.
func RequireRequester(c Context) error {
	if p := Principal(c); p.NeedsPasskey(rbac.Propose) {
		return Forbidden(p, rbac.Propose)
	}
	return nil
}

// ClientAddress returns the address that a request came from; no header can change it.
func ClientAddress(c Context) string { return c.RealIP() }
