// Package logins serves the routes by which people log in at the command line, and list and revoke such logins.
package logins

import (
	"encoding/hex"
	"errors"
	"net/http"
	"net/netip"
	"time"

	"chancery/admin/logins"
	"chancery/api"
	"chancery/internal/ratelimit"
	"chancery/web"
	"chancery/web/problem"
)

// Face holds what these routes need.
type Face struct {
	Logins *logins.Service

	site   web.Site
	starts ratelimit.Budget
}

// Routes implements [web.Face].
func (s *Face) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Post("/api/v1/logins", web.Public, s.start),
		web.Post("/api/v1/logins/poll", web.Public, s.poll),
		web.Get("/api/v1/logins", web.Authenticated, s.list),
		web.Post("/api/v1/logins/{id}/revoke", web.Authenticated, s.revoke),
	}
}

// startRate is how many logins anonymous clients may start per second. With the life of a code, it bounds the table.
const startRate = 10

// start handles POST /api/v1/logins.
func (s *Face) start(c web.Context) error {
	var body api.LoginRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	digest, _ := hex.DecodeString(body.TokenSHA256)
	if len(digest) != len(logins.Digest{}) || len(body.TokenSHA256) != 2*len(digest) {
		return problem.New(problem.BadParameter, "token_sha256 must be 64 hex digits").At("/token_sha256", "")
	}

	from, _ := netip.ParseAddr(web.ClientAddress(c))
	if !s.starts.Take(from, time.Now(), startRate) {
		return problem.New(problem.Busy, "too many logins are being started; try again later")
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	one, err := s.Logins.Ask(ctx, logins.Digest(digest), body.Device, web.ClientAddress(c))
	if err != nil {
		return err
	}

	base := s.site.Base
	if s.site.Dev { // no browser trusts the root yet
		base = s.site.HTTPBase
	}

	code := api.LoginCode{URL: base + "/console/cli", Code: one.Code, ExpiresIn: int64(logins.CodeLife / time.Second)}
	return web.WriteJSON(c, http.StatusCreated, code)
}

// poll handles POST /api/v1/logins/poll.
func (s *Face) poll(c web.Context) error {
	var body api.LoginPoll
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	one, err := s.Logins.Find(c.Request().Context(), body.Token)
	state := "confirmed"
	switch {
	case errors.Is(err, logins.ErrUnknown):
		state = "ended"
	case err != nil:
		return err
	case one.Waits():
		state = "waiting"
	}

	return web.WriteJSON(c, http.StatusOK, api.LoginState{State: state})
}

// list handles GET /api/v1/logins.
func (s *Face) list(c web.Context) error {
	all, err := s.Logins.List(c.Request().Context(), web.Principal(c))
	if err != nil {
		return err
	}

	out := api.LoginList{Logins: []api.Login{}}
	for _, one := range all {
		out.Logins = append(out.Logins, api.Login{
			ID: one.ID, Requester: one.Requester, Device: one.Device, Address: one.Address, Created: one.Created, Expires: one.Expires,
			Current: one.ID == web.Principal(c).Login,
		})
	}

	return web.WriteJSON(c, http.StatusOK, out)
}

// revoke handles POST /api/v1/logins/{id}/revoke.
func (s *Face) revoke(c web.Context) error {
	if err := web.ReadJSON(c, &struct{}{}); err != nil {
		return err
	}
	ctx, cancel := web.Detach(c)
	defer cancel()
	if err := s.Logins.Revoke(ctx, web.Principal(c), web.Param(c, "id", "")); err != nil {
		return err
	}
	return web.WriteJSON(c, http.StatusOK, struct{}{})
}
