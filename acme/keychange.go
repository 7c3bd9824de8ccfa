package acme

import (
	"context"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"net/http"

	"chancery/audit"
)

// keyChange implements RFC 8555 §7.3.5. The request is two nested JWSs. The outer one, which Server.authenticate has verified,
// shows that the account agrees. The inner one shows that the holder of the new key agrees to take over this account from this
// old key.
func (s *Server) keyChange(ctx context.Context, req *request) (*reply, error) {
	inner, err := parseJWS(req.env.content)
	if err != nil {
		return nil, err
	}

	switch {
	case inner.header.JWK == nil:
		return nil, malformed("the inner JWS must contain the new key as jwk (RFC 8555 §7.3.5)")
	case inner.header.Nonce != "":
		return nil, malformed("the inner JWS must have no nonce (RFC 8555 §7.3.5)")
	case inner.header.URL != req.env.header.URL:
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
	if err := inner.decodeObject(&in); err != nil {
		return nil, err
	}
	if in.Account != *req.env.header.KID {
		return nil, malformed("account in the inner payload must be the kid of the outer JWS (RFC 8555 §7.3.5)")
	}

	old, err := parseKey(in.OldKey)
	if err != nil {
		return nil, err
	}
	if old.thumbprint != req.account.Thumbprint {
		return nil, malformed("oldKey in the inner payload must be the account's current key (RFC 8555 §7.3.5)")
	}

	// The new key must pass the checks of a new account's key.
	if err := s.refuseBlockedKey(ctx, next); err != nil {
		return nil, err
	}
	if err := s.refuseCertifiedKey(ctx, next); err != nil {
		return nil, err
	}
	if err := s.readContacts(ctx, req); err != nil {
		return nil, err
	}

	// The entry stays in the audit log forever, so a change of key is rate-limited like a new account. The change is a compare-and-swap on
	// the old key: of two concurrent changes, one fails.
	id := req.account.ID
	_, err = s.cfg.Ledger.Append(ctx, ledgerEntry("account key changed", requester(id), id, nil), Spend{Cost: s.limits.newAccountCost(req)},
		ChangeAccountKey{ID: id, Old: old.thumbprint, Thumbprint: next.thumbprint, JWK: next.jwk()})
	switch {
	case errors.Is(err, audit.ErrExists):
		return nil, s.keyInUse(ctx, req.dir, next)
	case errors.Is(err, audit.ErrConflict):
		p := problem(http.StatusConflict, Malformed,
			"the account's key was changed, or the account deactivated, concurrently; nothing was changed by this request")
		p.location = req.dir.account(req.account.ID)
		return nil, p
	case err != nil:
		return nil, fmt.Errorf("storing the new key: %w", err)
	}

	return accountReply(req.dir, 0, req.account), nil
}

// keyInUse is the 409 of RFC 8555 §7.3.5.
func (s *Server) keyInUse(ctx context.Context, dir directory, k *accountKey) error {
	p := problem(http.StatusConflict, Malformed, "the new key already has an account (see Location); use a fresh key")
	a, err := s.cfg.Storage.Accounts.ACMEAccountByKey(ctx, dir.name, k.thumbprint)
	if err != nil {
		return fmt.Errorf("reading account: %w", err)
	}
	p.location = dir.account(a.ID)
	return p
}
