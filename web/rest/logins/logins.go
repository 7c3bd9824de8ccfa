// Package logins serves the routes by which people log in at the command line, and list and revoke such logins.
package logins

import (
	"context"
	"encoding/hex"
	"errors"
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
		web.Action(api.StartLogin, s.start),
		web.Action(api.PollLogin, s.poll),
		web.Query(api.ListLogins, s.list),
		web.Command(api.RevokeLogin, s.revoke),
	}
}

// startRate is how many logins anonymous clients may start per second. With the life of a code, it bounds the table.
const startRate = 10

func (s *Face) start(ctx context.Context, c web.Context, body api.LoginRequest) (none api.LoginCode, _ error) {
	digest, _ := hex.DecodeString(body.TokenSHA256)
	if len(digest) != len(logins.Digest{}) || len(body.TokenSHA256) != 2*len(digest) {
		return none, problem.New(problem.BadParameter, "token_sha256 must be 64 hex digits").At("/token_sha256", "")
	}

	from, _ := netip.ParseAddr(web.ClientAddress(c))
	if !s.starts.Take(from, time.Now(), startRate) {
		return none, problem.New(problem.Busy, "too many logins are being started; try again later")
	}

	one, err := s.Logins.Ask(ctx, logins.Digest(digest), body.Device, web.ClientAddress(c))
	if err != nil {
		return none, err
	}

	base := s.site.Base
	if s.site.Dev { // no browser trusts the root yet
		base = s.site.HTTPBase
	}

	code := api.LoginCode{URL: base + "/console/cli", Code: one.Code, ExpiresIn: int64(logins.CodeLife / time.Second)}
	return code, nil
}

func (s *Face) poll(ctx context.Context, _ web.Context, body api.LoginPoll) (api.LoginState, error) {
	one, err := s.Logins.Find(ctx, body.Token)
	state := "confirmed"
	switch {
	case errors.Is(err, logins.ErrUnknown):
		state = "ended"
	case err != nil:
		return api.LoginState{}, err
	case one.Waits():
		state = "waiting"
	}

	return api.LoginState{State: state}, nil
}

func (s *Face) list(ctx context.Context, c web.Context) (api.LoginList, error) {
	all, err := s.Logins.List(ctx, web.Principal(c))
	if err != nil {
		return api.LoginList{}, err
	}

	out := api.LoginList{Logins: []api.Login{}}
	for _, one := range all {
		out.Logins = append(out.Logins, api.Login{
			ID: one.ID, Requester: one.Requester, Device: one.Device, Address: one.Address, Created: one.Created, Expires: one.Expires,
			Current: one.ID == web.Principal(c).Login,
		})
	}

	return out, nil
}

func (s *Face) revoke(ctx context.Context, c web.Context, _ api.Empty) error {
	return s.Logins.Revoke(ctx, web.Principal(c), c.Param("id"))
}
