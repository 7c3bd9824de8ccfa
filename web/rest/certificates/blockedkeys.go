package certificates

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/ca/revocation"
	"chancery/web"
	"chancery/web/problem"
)

// BlockedKeys manages the public keys that get no certificates.
type BlockedKeys struct {
	Blocklist Blocklist
	// OfOtherKinds lists the keys that were revoked for certificates that are not X.509, newest first. They are blocked too.
	OfOtherKinds func(context.Context) ([]api.BlockedKey, error)

	site web.Site
}

// Routes implements [web.Face].
func (s *BlockedKeys) Routes(site web.Site) []web.Route {
	s.site = site
	return []web.Route{
		web.Get("/api/v1/blocked-keys", rbac.ReadCertificates, s.blockedKeys),
		web.Post("/api/v1/blocked-keys", rbac.RevokeCertificates, s.blockKey),
		web.Post("/api/v1/blocked-keys/{key}/unblock", rbac.RevokeCertificates, s.unblockKey),
	}
}

// blockedKeys handles GET /api/v1/blocked-keys.
func (s *BlockedKeys) blockedKeys(c web.Context) error {
	if err := web.Require(c, rbac.ReadCertificates, rbac.Resource{}); err != nil {
		return err
	}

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
		return problem.New(problem.BadParameter, "the query may contain only the parameter before, as in the link to the next page").
			At("", "before")
	}

	list, err := s.Blocklist.BlockedKeys(c.Request().Context(), before, web.MaxLimit)
	if err != nil {
		return err
	}

	p := api.BlockedPage{Keys: []api.BlockedKey{}}
	for _, k := range list {
		p.Keys = append(p.Keys, api.BlockedKey{Key: hex.EncodeToString(k.SPKI[:]), Reason: k.Reason, At: k.At.UTC()})
	}

	if len(list) == web.MaxLimit {
		p.Next = fmt.Sprintf("%s/api/v1/blocked-keys?before=%d", s.site.Base, list[len(list)-1].Leaf)
	} else if p.OfOtherKinds, err = s.OfOtherKinds(c.Request().Context()); err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, p)
}

// blockKey handles POST /api/v1/blocked-keys. It is safe to repeat. It applies to all issuers and profiles, so a limited role
// does not suffice.
func (s *BlockedKeys) blockKey(c web.Context) error {
	if err := web.Require(c, rbac.RevokeCertificates, rbac.Resource{}); err != nil {
		return err
	}

	var body api.BlockRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	key, err := certsearch.KeyOf(body.Key)
	if err != nil {
		return err
	}

	return s.changeKey(c, key, body.Reason, s.Blocklist.BlockKey)
}

// unblockKey handles POST /api/v1/blocked-keys/{key}/unblock.
func (s *BlockedKeys) unblockKey(c web.Context) error {
	if err := web.Require(c, rbac.RevokeCertificates, rbac.Resource{}); err != nil {
		return err
	}

	var body api.ReasonRequest
	if err := web.ReadJSON(c, &body); err != nil {
		return err
	}

	key, err := hex.DecodeString(web.Param(c, "key", ""))
	if err != nil || len(key) != 32 {
		return problem.New(problem.NotFound, "a key is identified by the SHA-256 of its SubjectPublicKeyInfo, 64 hex digits").At("", "key")
	}

	return s.changeKey(c, [32]byte(key), body.Reason, s.Blocklist.UnblockKey)
}

// changeKey blocks or unblocks a key.
func (s *BlockedKeys) changeKey(
	c web.Context, key [32]byte, reason string, change func(context.Context, revocation.KeyChange) error,
) error {
	if strings.TrimSpace(reason) == "" || len(reason) > ca.MaxKeyReason {
		return problem.New(problem.BadParameter, "reason is recorded in the audit log and must be 1 to %d bytes", ca.MaxKeyReason).
			At("/reason", "")
	}

	ctx, cancel := web.Detach(c)
	defer cancel()

	ask := revocation.KeyChange{Key: key, Reason: reason, Requester: web.Requester(c), Client: web.ClientAddress(c)}
	if err := change(ctx, ask); err != nil {
		return err
	}

	return web.WriteJSON(c, http.StatusOK, api.ChangedKey{Key: hex.EncodeToString(key[:])})
}
