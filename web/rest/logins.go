package rest

import (
	"context"
	"encoding/hex"
	"errors"
	"net/netip"
	"time"

	"chancery/admin/logins"
	"chancery/api"
	"chancery/web"
	"chancery/web/problem"
)

func (s *AccessHandlers) loginRoutes() []web.Route {
	return []web.Route{
		web.Action(api.StartLogin, s.startLogin),
		web.Action(api.PollLogin, s.pollLogin),
		web.Query(api.ListLogins, s.listLogins),
		web.Command(api.RevokeLogin, s.revokeLogin),
	}
}

// startRate is how many logins anonymous clients may start per second. With the lifetime of a code, it bounds the table.
const startRate = 10

func (s *AccessHandlers) startLogin(ctx context.Context, c web.Context, body api.LoginRequest) (none api.LoginCode, _ error) {
	digest, _ := hex.DecodeString(body.TokenSHA256)
	if len(digest) != len(logins.Digest{}) || len(body.TokenSHA256) != 2*len(digest) {
		return none, problem.New(problem.BadParameter, "token_sha256 must be 64 hex digits").At("/token_sha256", "")
	}

	from, _ := netip.ParseAddr(web.ClientAddress(c))
	if !s.loginStarts.Take(from, time.Now(), startRate) {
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

	code := api.LoginCode{URL: base + "/console/cli", Code: one.Code, ExpiresIn: int64(logins.CodeLifetime / time.Second)}
	return code, nil
}

func (s *AccessHandlers) pollLogin(ctx context.Context, _ web.Context, body api.LoginPoll) (api.LoginState, error) {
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

func (s *AccessHandlers) listLogins(ctx context.Context, c web.Context) (api.LoginList, error) {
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

func (s *AccessHandlers) revokeLogin(ctx context.Context, c web.Context, body api.ReasonRequest) error {
	if err := web.CheckReason("reason", body.Reason); err != nil {
		return err
	}
	return s.Logins.Revoke(ctx, web.Principal(c), c.Param("id"), body.Reason)
}
