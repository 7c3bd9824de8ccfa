package rest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"chancery/api"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/revocation"
	"chancery/web"
	"chancery/web/problem"
)

// SSHRevocations lists the keys that were revoked for SSH, newest first. They are blocked for X.509 too.
type SSHRevocations interface {
	BlockedKeys(ctx context.Context) ([]api.BlockedKey, error)
}

func (s *CertificateHandlers) blockedKeyRoutes() []web.Route {
	return []web.Route{
		web.Query(api.ListBlockedKeys, s.blockedKeys),
		web.Action(api.BlockKey, s.blockKey),
		web.Action(api.UnblockKey, s.unblockKey),
	}
}

func (s *CertificateHandlers) blockedKeys(ctx context.Context, c web.Context) (api.BlockedPage, error) {
	var before uint64
	values, err := url.ParseQuery(c.Request().URL.RawQuery)
	for name := range values {
		if name != "before" {
			err = errors.New("another")
		}
	}
	if err == nil && values.Has("before") {
		text := values.Get("before")
		if before, err = strconv.ParseUint(text, 10, 63); before == 0 {
			err = errors.New("zero")
		}
	}
	if err != nil {
		return api.BlockedPage{}, problem.New(problem.BadParameter,
			"the query may contain only the parameter before, as in the link to the next page").
			At("", "before")
	}

	list, err := s.Revoker.BlockedKeys(ctx, before, web.MaxLimit)
	if err != nil {
		return api.BlockedPage{}, err
	}

	p := api.BlockedPage{Keys: []api.BlockedKey{}}
	for _, k := range list {
		p.Keys = append(p.Keys, api.BlockedKey{Key: hex.EncodeToString(k.SPKI[:]), Reason: k.Reason, At: k.At.UTC()})
	}

	if len(list) == web.MaxLimit {
		p.Next = fmt.Sprintf("%s%s?before=%d", s.site.Base, api.ListBlockedKeys.Path, list[len(list)-1].Leaf)
	} else if p.OfOtherKinds, err = s.SSHRevocations.BlockedKeys(ctx); err != nil {
		return api.BlockedPage{}, err
	}

	return p, nil
}

// blockKey handles [api.BlockKey]. It is safe to repeat.
func (s *CertificateHandlers) blockKey(ctx context.Context, c web.Context, body api.BlockRequest) (api.ChangedKey, error) {
	key, err := certsearch.KeyOf(body.Key)
	if err != nil {
		return api.ChangedKey{}, err
	}

	return s.changeKey(ctx, c, key, body.Reason, s.Revoker.BlockKey)
}

func (s *CertificateHandlers) unblockKey(ctx context.Context, c web.Context, body api.ReasonRequest) (api.ChangedKey, error) {
	key, err := hex.DecodeString(c.Param("key"))
	if err != nil || len(key) != 32 {
		return api.ChangedKey{}, problem.New(problem.NotFound,
			"a key is identified by the SHA-256 of its SubjectPublicKeyInfo, 64 hex digits").At("", "key")
	}

	return s.changeKey(ctx, c, [32]byte(key), body.Reason, s.Revoker.UnblockKey)
}

// changeKey blocks or unblocks a key.
func (s *CertificateHandlers) changeKey(
	ctx context.Context, c web.Context, key [32]byte, reason string, change func(context.Context, revocation.KeyChange) error,
) (api.ChangedKey, error) {
	if strings.TrimSpace(reason) == "" || len(reason) > ca.MaxKeyReason {
		return api.ChangedKey{}, problem.New(problem.BadParameter, "reason is recorded in the audit log and must be 1 to %d bytes",
			ca.MaxKeyReason).
			At("/reason", "")
	}

	ask := revocation.KeyChange{Key: key, Reason: reason, Requester: web.Requester(c), Client: web.ClientAddress(c)}
	if err := change(ctx, ask); err != nil {
		return api.ChangedKey{}, err
	}

	return api.ChangedKey{Key: hex.EncodeToString(key[:])}, nil
}
