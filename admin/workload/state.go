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
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// State is what has happened to one token since it was issued, or to a scope. A scope is a set of tokens: all tokens of a login, of a role,
// or of a requester.
//
// The mark of a scope is its generation, as a random value. A token records the marks of its scopes when it is issued, so a new mark
// revokes all tokens that exist. That needs neither a list of the tokens nor a clock.
type State struct {
	ID      string
	Mark    string // of a token: [Revoked], its hash (see [Secret.InDatabase]) or ""; of a scope: random; see also pin.go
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

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutState) RowChange() {}

// everything is the scope of all tokens.
const everything = "*"

// EndAll revokes all short tokens.
func EndAll() PutState { return endScope(everything) }

func endScope(scope string) PutState {
	return PutState{ID: "scope " + scope, Mark: rand.Text()}
}

// scopes returns the IDs of the rows of all scopes that the token is in.
func (c content) scopes() []string {
	// The part before the slash is machine:NAME, or the issuer of a build.
	account, _, _ := strings.Cut(c.requester(), "/")
	ids := []string{everything, c.requester(), "login:" + c.Login, "login:" + c.Login + "/" + c.Role, account}
	for i, scope := range ids {
		ids[i] = "scope " + scope
	}
	return ids
}

// marksIn returns a digest of the marks that the token's scopes have in some rows.
func (c content) marksIn(states map[string]State) []byte {
	h := sha256.New()
	for _, id := range c.scopes() {
		fmt.Fprintln(h, states[id].Mark)
	}
	return h.Sum(nil)[:12]
}

// Renew lets a token last for another increment, at most its TTL (0: the TTL). client is the DER of the request's client certificate, or
// nil. Errors: *refusal.Error, *Denial, and errors from the storage.
func (s *Service) Renew(ctx context.Context, t *Token, increment time.Duration, client []byte) (*Token, error) {
	c := t.content
	if !t.Renewable {
		return nil, refusal.New(refusal.Invalid, "", "lease is not renewable; log in to get a renewable token")
	}

	boundToCertificate := c.Certificate != nil && t.Orphan
	if boundToCertificate && !bytes.Equal(c.Certificate, client) {
		return nil, refusal.New(refusal.Invalid, "", "the token is renewed only with the client certificate of its login; log in again")
	}

	own := c.ownLink()
	now := s.cfg.Now()
	wanted := min(now.Add(min(cmp.Or(increment, t.TTL), t.TTL)).Unix(), own.EndsBy)

	// Clients renew right after their login, and some with every request. A gain of less than a tenth is not worth a row.
	gain := wanted - t.Expires.Unix()
	negligible := gain*10 < own.TTL && wanted < own.EndsBy
	if gain <= 0 || negligible {
		return t, nil
	}

	renewed := State{ID: own.ID, Mark: c.record, Expires: wanted, Keep: wanted + maxSkew}
	if err := s.cfg.Ledger.Write(ctx, PutState{renewed, now}); err != nil {
		return nil, fmt.Errorf("recording the renewal of a token: %w", err)
	}

	return s.checkShortToken(ctx, t.Text, c)
}

// Revoke revokes a token and its children. Errors: *refusal.Error, and errors from the storage.
func (s *Service) Revoke(ctx context.Context, t *Token) error {
	if !t.Short {
		return refusal.New(refusal.Invalid, "", "only a short token revokes itself; use chancery service-account revoke")
	}

	// The row must outlive the token. A renewal that another node makes at this moment reaches no further than this.
	now := s.cfg.Now()
	keep := now.Add(t.TTL).Unix() + 2*maxSkew
	if err := s.cfg.Ledger.Write(ctx, PutState{State{ID: t.Accessor, Mark: Revoked, Keep: keep}, now}); err != nil {
		return fmt.Errorf("recording the revocation of a token: %w", err)
	}
	return nil
}

// RevokeScope revokes the existing tokens of a login (login:NAME), one of its roles (login:NAME/ROLE), one requester, or all (*). Their
// holders can log in again. Errors: *refusal.Error, and errors from the audit log.
func (s *Service) RevokeScope(ctx context.Context, by admin.Principal, scope, reason string) error {
	if audit.Text(reason, 256) != reason || reason == "" {
		return refusal.New(refusal.BadProposal, "reason", "give a reason, in 1 to 256 bytes of plain text; it is recorded in the audit log")
	}

	// Users copy a scope from a policy, where it ends in a wildcard.
	scope = strings.TrimSuffix(scope, "/*")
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
	// A caller who names the admin token means that token too, and not only the short tokens that were made from it.
	if scope == quorum.AdminToken {
		return refusal.New(refusal.BadProposal, "scope", "revoke the admin token with chancery service-account revoke admin-token")
	}

	all, err := s.Logins(ctx)
	if err != nil {
		return err
	}

	kind, rest, _ := strings.Cut(scope, ":")
	parts := strings.SplitN(rest, "/", 3)
	namesBuild := kind == "oidc" && rest != ""
	known := scope == everything || namesBuild
	if kind == "machine" {
		accounts, err := s.cfg.ServiceAccounts.List(ctx)
		if err != nil {
			return err
		}
		known = slices.ContainsFunc(accounts, func(m admin.ServiceAccount) bool { return rest == m.Name || rest == m.Name+"/"+m.Owner })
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

	isPattern := scope != everything && strings.Contains(scope, "*")
	isPlainName := !isPattern && audit.Text(scope, 500) == scope
	if !known || !isPlainName {
		return refusal.New(refusal.BadProposal, "scope",
			"name a login, role or service account that exists (login:NAME/ROLE, machine:NAME), a whole requester name, or *")
	}

	return nil
}
