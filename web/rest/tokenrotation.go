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

func (s *AccessHandlers) rotate(ctx context.Context, c web.Context, body adminapi.RotationRequest) (none adminapi.ServiceAccount, _ error) {
	id := c.Param("id")
	how := admin.Rotation{Overlap: overlapOf(body.OwnTokenRequest), TokenLifetime: seconds(body.TokenLifetime)}
	if body.Certificate == "" {
		token, m, err := s.ServiceAccounts.RotateToken(ctx, web.Principal(c), id, how)
		if err != nil {
			return none, err
		}
		return withToken(m, token), nil
	}

	issuer, spki, err := s.clientKey(ctx, body.Certificate)
	if err != nil {
		return none, err
	}
	m, err := s.ServiceAccounts.RotateCertificate(ctx, web.Principal(c), id, issuer, spki, how)
	if err != nil {
		return none, err
	}

	return serviceAccountOf(m), nil
}

func (s *AccessHandlers) renewOwnToken(
	ctx context.Context, c web.Context, body adminapi.OwnTokenRequest,
) (none adminapi.ServiceAccount, _ error) {
	_, presented, _ := strings.Cut(c.Request().Header.Get("Authorization"), " ")
	token, m, err := s.ServiceAccounts.RenewOwnToken(ctx, presented, overlapOf(body))
	if errors.Is(err, admin.ErrUnknownServiceAccount) {
		return none, problem.New(problem.Forbidden, "only the API token of a service account can renew itself")
	}
	if err != nil {
		return none, err
	}

	return withToken(m, token), nil
}

func withToken(m admin.ServiceAccount, token string) adminapi.ServiceAccount {
	out := serviceAccountOf(m)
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
