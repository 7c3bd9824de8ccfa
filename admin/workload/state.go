package workload

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
)

// State is what has happened to one token since it was made, or to a scope: all tokens of a login, a role or a requester. A token
// remembers the marks of its scopes, so a new mark ends those that exist, whatever any clock says.
type State struct {
	ID      string
	Mark    string // of a token: [Revoked], its hash (see [Secret.InDatabase]) or ""; of a scope: random
	Expires int64  // after a renewal, in seconds since 1970
	Keep    int64  // until when the row matters; 0: always
}

// Revoked is the mark of a token that never works again.
const Revoked = "revoked"

// PutState stores a state, and removes rows that no longer mattered at At.
type PutState struct {
	State
	At time.Time
}

// Projection marks the type as audit.Projection; dbstore applies it.
func (PutState) Projection() {}

// everything is the scope of all tokens.
const everything = "*"

// EndAll ends all short tokens.
func EndAll() PutState { return endScope(everything) }

func endScope(scope string) PutState {
	return PutState{State: State{ID: "scope " + scope, Mark: rand.Text()}}
}

func (c content) scopes() []string {
	account, _, _ := strings.Cut(c.requester(), "/") // machine:NAME, or the issuer of a build
	ids := []string{everything, c.requester(), "login:" + c.Login, "login:" + c.Login + "/" + c.Role, account}
	for i, scope := range ids {
		ids[i] = "scope " + scope
	}
	return ids
}

func (c content) marksIn(states map[string]State) []byte {
	h := sha256.New()
	for _, id := range c.scopes() {
		fmt.Fprintln(h, states[id].Mark)
	}
	return h.Sum(nil)[:12]
}

// Renew lets a token last for another increment, at most its TTL (0: that). client is the DER of the request's client certificate, or
// nil. Errors: *refusal.Error, *Denial, and those of the storage.
func (s *Service) Renew(ctx context.Context, t *Token, increment time.Duration, client []byte) (*Token, error) {
	c := t.content
	if !t.Renewable {
		return nil, refusal.New(refusal.Invalid, "", "lease is not renewable; a login gives a token that is")
	}
	if c.Certificate != nil && t.Orphan && !bytes.Equal(c.Certificate, client) {
		return nil, refusal.New(refusal.Invalid, "", "the token is renewed only with the client certificate of its login; log in again")
	}

	own := c.own()
	now := s.cfg.Now()
	wanted := min(now.Add(min(cmp.Or(increment, t.TTL), t.TTL)).Unix(), own.EndsBy)

	// Clients renew right after their login, and some with every request. A gain of less than a tenth is not worth a row.
	if gain := wanted - t.Expires.Unix(); gain <= 0 || gain*10 < own.TTL && wanted < own.EndsBy {
		return t, nil
	}

	renewed := State{ID: own.ID, Mark: c.record, Expires: wanted, Keep: wanted + maxSkew}
	if err := s.cfg.Ledger.Write(ctx, PutState{renewed, now}); err != nil {
		return nil, fmt.Errorf("recording the renewal of a token: %w", err)
	}

	return s.check(ctx, t.Text, c)
}

// Revoke ends a token and its children. Errors: *refusal.Error, and those of the storage.
func (s *Service) Revoke(ctx context.Context, t *Token) error {
	if !t.Short {
		return refusal.New(refusal.Invalid, "", "only a short token revokes itself; use chancery service-account revoke")
	}
	now := s.cfg.Now()
	keep := now.Add(t.TTL).Unix() + 2*maxSkew // a renewal on another node reaches no further
	if err := s.cfg.Ledger.Write(ctx, PutState{State{ID: t.Accessor, Mark: Revoked, Keep: keep}, now}); err != nil {
		return fmt.Errorf("recording the revocation of a token: %w", err)
	}
	return nil
}

// RevokeScope ends the tokens that exist of a login (login:NAME), one of its roles (login:NAME/ROLE), one requester, or all (*). Their
// holders can log in again. Errors: *refusal.Error, and those of the ledger.
func (s *Service) RevokeScope(ctx context.Context, by admin.Principal, scope, reason string) error {
	if audit.Text(reason, 256) != reason || reason == "" {
		return refusal.New(refusal.BadProposal, "reason", "give a reason, in 1 to 256 bytes of plain text; it is recorded in the ledger")
	}

	scope = strings.TrimSuffix(scope, "/*") // as policies write it
	if err := s.checkScope(ctx, scope); err != nil {
		return err
	}

	var f audit.Fields
	f.Text(audit.TagRequester, by.Requester())
	f.Text(audit.TagOutcome, "tokens-revoked")
	f.Text(audit.TagReason, scope+": "+reason)
	if _, err := s.cfg.Ledger.Append(ctx, audit.Event(audit.OpSession, f), endScope(scope)); err != nil {
		return fmt.Errorf("recording the revocation of tokens: %w", err)
	}

	return nil
}

// checkScope refuses a scope that no token can be in, since its revocation would look like a success.
func (s *Service) checkScope(ctx context.Context, scope string) error {
	all, err := s.Logins(ctx)
	if err != nil {
		return err
	}

	kind, rest, _ := strings.Cut(scope, ":")
	parts := strings.SplitN(rest, "/", 3)
	known := scope == everything || scope == admin.AdminToken || kind == "oidc" && rest != ""
	if kind == "machine" {
		accounts, err := s.cfg.Accounts(ctx)
		if err != nil {
			return err
		}
		known = slices.ContainsFunc(accounts, func(m admin.Machine) bool { return rest == m.Name || rest == m.Name+"/"+m.Owner })
	}

	for _, l := range all {
		if kind != "login" || l.Name != parts[0] {
			continue
		}
		known = len(parts) == 1 || l.Roles[parts[1]] != nil
		if len(parts) == 3 && l.Method == Kubernetes {
			known = known && strings.Count(parts[2], "/") == 1
		}
	}

	if !known || scope != everything && strings.Contains(scope, "*") || audit.Text(scope, 500) != scope {
		return refusal.New(refusal.BadProposal, "scope",
			"name a login, role or service account that exists (login:NAME/ROLE, machine:NAME), a whole requester name, or *")
	}

	return nil
}
