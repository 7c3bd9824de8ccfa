package rest

import (
	"context"
	"errors"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/web"
	"chancery/web/problem"
)

func (s *API) rotate(ctx context.Context, c web.Context, body adminapi.RotationRequest) (none adminapi.Machine, _ error) {
	id := c.Param("id")
	how := admin.Rotation{Overlap: overlapOf(body.OwnTokenRequest), TokenLife: seconds(body.TokenLifetime)}
	if body.Certificate == "" {
		token, m, err := s.Machines.RotateToken(ctx, web.Principal(c), id, how)
		if err != nil {
			return none, err
		}
		return withToken(m, token), nil
	}

	issuer, spki, err := s.clientKey(ctx, body.Certificate)
	if err != nil {
		return none, err
	}
	m, err := s.Machines.RotateCertificate(ctx, web.Principal(c), id, issuer, spki, how)
	if err != nil {
		return none, err
	}

	return machineOf(m), nil
}

func (s *API) renewOwnToken(ctx context.Context, c web.Context, body adminapi.OwnTokenRequest) (none adminapi.Machine, _ error) {
	_, presented, _ := strings.Cut(c.Request().Header.Get("Authorization"), " ")
	token, m, err := s.Machines.RenewOwnToken(ctx, presented, overlapOf(body))
	if errors.Is(err, admin.ErrUnknownMachine) {
		return none, problem.New(problem.Forbidden, "only the API token of a service account can renew itself")
	}
	if err != nil {
		return none, err
	}

	return withToken(m, token), nil
}

func withToken(m admin.Machine, token string) adminapi.Machine {
	out := machineOf(m)
	out.Token = token
	return out
}

func overlapOf(body adminapi.OwnTokenRequest) time.Duration {
	if body.Overlap == nil {
		return admin.DefaultOverlap
	}
	return seconds(*body.Overlap)
}

// seconds keeps a number that is out of range from overflowing into a number that is in range.
func seconds(n int64) time.Duration {
	return time.Duration(min(max(n, -1), web.MaxSeconds)) * time.Second
}
