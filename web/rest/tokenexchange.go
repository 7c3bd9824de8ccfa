package rest

import (
	"errors"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"chancery/admin/oidc"
	"chancery/admin/workload"
	"chancery/api"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/problem"
)

// exchangeRate is how many tokens from anonymous clients are checked per second: each may cost a request to its issuer.
const exchangeRate = 50

// The names of RFC 8693 §2.1, §3.
const (
	tokenExchange = "urn:ietf:params:oauth:grant-type:token-exchange"
	tokenJWT      = "urn:ietf:params:oauth:token-type:jwt"
	tokenID       = "urn:ietf:params:oauth:token-type:id_token"
	tokenAccess   = "urn:ietf:params:oauth:token-type:access_token"
)

// token handles [api.ExchangeToken]: it exchanges the ID token of a build for a token of ours (RFC 8693).
func (s *AccessHandlers) token(c web.Context) error {
	var body api.TokenRequest
	if err := readTokenRequest(c, &body); err != nil {
		return err
	}

	switch {
	case body.GrantType != tokenExchange:
		return problem.New(problem.BadParameter, "grant_type must be %s", tokenExchange).At("/grant_type", "")
	case body.SubjectTokenType != tokenJWT && body.SubjectTokenType != tokenID:
		return problem.New(problem.BadParameter, "subject_token_type must be %s", tokenJWT).At("/subject_token_type", "")
	case body.SubjectToken == "":
		return problem.New(problem.BadParameter, "subject_token is missing: the ID token that the CI system gives your job").
			At("/subject_token", "")
	}

	if from, err := netip.ParseAddr(web.ClientAddress(c)); err == nil && !s.tokenExchanges.Take(from, time.Now(), exchangeRate) {
		return problem.New(problem.Busy, "too many tokens are waiting to be checked; try again later")
	}

	token, err := s.Workloads.Exchange(c.Request().Context(), body.SubjectToken, body.Login)
	if denied, ok := errors.AsType[*workload.Denial](err); ok {
		return s.refuseJob(c, denied)
	}

	var spoiled *oidc.TokenError
	switch {
	case errors.As(err, &spoiled):
		return problem.New(problem.TokenRefused, "%s", spoiled.Detail).At("/subject_token", "")
	case err != nil:
		return err
	}

	return web.WriteJSON(c, http.StatusOK,
		api.Token{AccessToken: token.Text, IssuedType: tokenAccess, Type: "Bearer", ExpiresIn: int64(token.TTL / time.Second)})
}

// refuseJob answers as a login does: the job is told what is wrong with its token, and administrators what was expected.
func (s *AccessHandlers) refuseJob(c web.Context, denied *workload.Denial) error {
	r := workload.Refusal{
		ID: web.RequestID(c), Path: c.Request().URL.Path, Address: web.ClientAddress(c),
		Requester: denied.Requester, Told: denied.Told, Cause: denied.Cause,
	}

	told := denied.Told
	if kept, _ := s.Workloads.Record(c.Request().Context(), r); kept { // the job is refused either way
		told += " (chancery workload refusals " + r.ID + ")"
	}
	return problem.New(problem.TokenRefused, "%s", told).At("/subject_token", "")
}

// readTokenRequest accepts a form, as the RFC specifies, or JSON, like the rest of the API.
func readTokenRequest(c web.Context, into *api.TokenRequest) error {
	r := c.Request()
	if r.Header.Get("Content-Type") != "application/x-www-form-urlencoded" {
		return web.ReadJSON(c, into)
	}

	text, err := bodies.ReadSmall(web.BaseWriter(c), r)
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return web.TooLong()
	}
	if err != nil {
		return problem.New(problem.MalformedRequest, "the body could not be read completely; send it again, with the right Content-Length")
	}

	form, err := url.ParseQuery(string(text))
	if err != nil {
		return problem.New(problem.MalformedRequest, "the body is not a form: application/x-www-form-urlencoded")
	}

	for name, field := range map[string]*string{
		"grant_type":         &into.GrantType,
		"subject_token":      &into.SubjectToken,
		"subject_token_type": &into.SubjectTokenType,
		"login":              &into.Login,
	} {
		if len(form[name]) > 1 { // RFC 6749 §3.2
			return problem.New(problem.BadParameter, "%s appears twice; send it once", name).At("/"+name, "")
		}
		*field = form.Get(name)
	}

	return nil // others are ignored, as RFC 6749 §3.2 demands
}
