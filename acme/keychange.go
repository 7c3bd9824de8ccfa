package acme

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"

	"chancery/audit"
)

// keyChange implements RFC 8555 §7.3.5: the old key signs, as payload, the new key's signature over the account's URL and the
// old key.
func (s *Server) keyChange(ctx context.Context, q *request) (*reply, error) {
	inner, err := parseJWS(q.env.content)
	if err != nil {
		return nil, err
	}

	switch {
	case inner.header.JWK == nil:
		return nil, malformed("the inner JWS must contain the new key as jwk (RFC 8555 §7.3.5)")
	case inner.header.Nonce != "":
		return nil, malformed("the inner JWS must have no nonce (RFC 8555 §7.3.5)")
	case inner.header.URL != q.env.header.URL:
		return nil, malformed("url of the inner JWS must be that of the outer one (RFC 8555 §7.3.5)")
	}

	next, err := parseKey(inner.header.JWK)
	if err != nil {
		return nil, err
	}
	if err := inner.verify(next); err != nil {
		return nil, err
	}

	var in struct {
		Account string         `json:"account"`
		OldKey  jsontext.Value `json:"oldKey"`
	}
	if err := inner.object(&in); err != nil {
		return nil, err
	}
	if in.Account != *q.env.header.KID {
		return nil, malformed("account in the inner payload must be the kid of the outer JWS (RFC 8555 §7.3.5)")
	}

	old, err := parseKey(in.OldKey)
	if err != nil {
		return nil, err
	}
	if old.thumbprint != q.account.Thumbprint {
		return nil, malformed("oldKey in the inner payload must be the account's current key (RFC 8555 §7.3.5)")
	}

	if err := s.notBlocked(ctx, next); err != nil {
		return nil, err
	}
	if err := s.notCertified(ctx, next); err != nil {
		return nil, err
	}

	// Its entry stays forever, so it is limited like a new account.
	id := q.account.ID
	_, err = s.cfg.Ledger.Append(ctx, act("account key changed", requester(id), id, nil), Spend{Cost: s.limits.newAccountCost(q)},
		ChangeAccountKey{ID: id, Old: old.thumbprint, Thumbprint: next.thumbprint, JWK: next.json()})
	switch {
	case errors.Is(err, audit.ErrExists):
		return nil, s.keyInUse(ctx, q.at, next)
	case errors.Is(err, audit.ErrConflict):
		p := problem(http.StatusConflict, Malformed,
			"the account's key was changed, or the account deactivated, concurrently; nothing was changed by this request")
		p.location = q.at.account(q.account.ID)
		return nil, p
	case err != nil:
		return nil, fmt.Errorf("storing the new key: %w", err)
	}

	return accountReply(q.at, 0, q.account), nil
}

// keyInUse is the 409 of RFC 8555 §7.3.5.
func (s *Server) keyInUse(ctx context.Context, at directory, k *accountKey) error {
	p := problem(http.StatusConflict, Malformed, "the new key already has an account (see Location); use a fresh key")
	a, err := s.cfg.Storage.Accounts.ACMEAccountByKey(ctx, at.name, k.thumbprint)
	if err != nil {
		return fmt.Errorf("reading account: %w", err)
	}
	p.location = at.account(a.ID)
	return p
}
