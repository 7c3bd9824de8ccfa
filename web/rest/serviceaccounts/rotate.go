package serviceaccounts

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/web"
	"chancery/web/problem"
)

// rotate handles POST /api/v1/machines/{id}/rotate.
func (s *Face) rotate(c web.Context) error {
	var body adminapi.RotationRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	id := web.Param(c, "id", "")
	how := admin.Rotation{Overlap: overlapOf(body.OwnTokenRequest), TokenLife: seconds(body.TokenLifetime)}
	if body.Certificate == "" {
		token, m, err := s.Rotations.RotateToken(ctx, web.Principal(c), id, how)
		if err != nil {
			return err
		}
		return writeToken(c, m, token)
	}

	issuer, spki, err := s.clientKey(ctx, body.Certificate)
	if err != nil {
		return err
	}
	m, err := s.Rotations.RotateCertificate(ctx, web.Principal(c), id, issuer, spki, how)
	if err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusCreated, machineOf(m))
}

// renewOwnToken handles POST /api/v1/token/renew.
func (s *Face) renewOwnToken(c web.Context) error {
	var body adminapi.OwnTokenRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	_, presented, _ := strings.Cut(c.Request().Header.Get("Authorization"), " ")
	token, m, err := s.Rotations.RenewOwnToken(ctx, presented, overlapOf(body))
	if errors.Is(err, admin.ErrUnknownMachine) {
		return problem.New(problem.Forbidden, "only the API token of a service account can renew itself")
	}
	if err != nil {
		return err
	}

	return writeToken(c, m, token)
}

func writeToken(c web.Context, m admin.Machine, token string) error {
	out := machineOf(m)
	out.Token = token
	return web.WriteJSON(c, http.StatusCreated, out)
}

func overlapOf(body adminapi.OwnTokenRequest) time.Duration {
	if body.Overlap == nil {
		return admin.DefaultOverlap
	}
	return seconds(*body.Overlap)
}

// seconds keeps a number that is out of range from overflowing into one that is in range.
func seconds(n int64) time.Duration {
	return time.Duration(min(max(n, -1), web.MaxSeconds)) * time.Second
}
