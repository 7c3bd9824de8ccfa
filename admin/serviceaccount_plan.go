package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/internal/refusal"
)

// PlannedServiceAccount is a service account that a request creates. Its requester made the token and keeps it. The request has only its
// [TokenDigest], which authenticates nothing, so everybody who may read requests may see it.
type PlannedServiceAccount struct {
	Name, Owner string
	Token       string // its digest
	Roles       []rbac.Assignment
	Lifetime    time.Duration
}

// PlanToken returns a new token, which is valid once a [PlannedServiceAccount] with its digest is created.
func PlanToken() string { return tokenPrefix + randomHex(8) + "_" + randomHex(32) }

// TokenDigest returns the ID of a token's service account and, after a hyphen, its [ServiceAccount.Subject].
func TokenDigest(token string) string {
	id, secret, _ := strings.Cut(strings.TrimPrefix(token, tokenPrefix), "_")
	return id + "-" + quorum.HexHash(ServiceAccount{ID: id, Secret: sha256.Sum256([]byte(secret))}.Subject())
}

var tokenDigest = regexp.MustCompile(`^([0-9a-f]{16})-([0-9a-f]{64})$`)

// Act returns the text that officers sign for the service account.
func (p PlannedServiceAccount) Act() string {
	words := []string{"create-machine", p.Name, "of", p.Owner, "for", p.Lifetime.String(), "token", p.Token}
	for _, a := range p.Roles {
		words = append(words, a.String())
	}
	return quorum.Act(words...)
}

// CredentialOf returns the credential that recognizes the token with a [TokenDigest]. Errors: *refusal.Error.
func CredentialOf(digest string) (ServiceAccount, error) {
	one := ServiceAccount{Kind: ServiceAccountToken}
	parts := tokenDigest.FindStringSubmatch(digest)
	if parts != nil {
		one.ID = parts[1]
		_, _ = hex.Decode(one.Verifier[:], []byte(parts[2])) // the pattern admits only hex digits
	}

	if one.Verifier == [32]byte{} {
		return one, errNotNew
	}

	// The secret is not known until the token is first presented. A random one matches no token meanwhile.
	rand.Read(one.Secret[:])
	return one, nil
}

var errNotNew = refusal.New(refusal.BadProposal, "token_digest", "token_digest is not the digest of a new API token")

// newCredential is [CredentialOf] for a token whose ID and digest are not in use.
func (m *ServiceAccounts) newCredential(ctx context.Context, digest string) (ServiceAccount, error) {
	one, err := CredentialOf(digest)
	if err != nil {
		return one, err
	}

	all, err := m.List(ctx)
	if err != nil {
		return one, err
	}

	// The requester chose the ID and the digest, which must not belong to a credential that exists or existed.
	same, err := m.Storage.Credentials(ctx, one.ID)
	if err != nil {
		return one, fmt.Errorf("reading a service account: %w", err)
	}
	if len(same) > 0 || slices.ContainsFunc(all, func(o ServiceAccount) bool { return o.Subject() == one.Verifier }) {
		return one, errNotNew
	}

	return one, nil
}

// planned returns the service account and its owner, if it can be created.
func (m *ServiceAccounts) planned(ctx context.Context, p PlannedServiceAccount) (ServiceAccount, Principal, error) {
	one, err := m.newCredential(ctx, p.Token)
	if err != nil {
		return one, Principal{}, err
	}
	one.Name = p.Name
	one.Roles = p.Roles

	owner, err := m.owner(ctx, p.Owner)
	if err != nil {
		return one, owner, err
	}
	if owner.Kind == "" {
		return one, owner, refusal.New(refusal.NotAllowed, "", "only an administrator can create a service account")
	}

	return one, owner, m.checkNew(ctx, owner, one, p.Lifetime)
}

// MayCreate refuses a service account that [ServiceAccounts.Create] would refuse. Errors: *refusal.Error, and errors from the storage.
func (m *ServiceAccounts) MayCreate(ctx context.Context, p PlannedServiceAccount) error {
	_, _, err := m.planned(ctx, p)
	return err
}

// Create creates a service account as its owner could alone, so its entry names no grant. Errors: as for NewToken.
func (m *ServiceAccounts) Create(ctx context.Context, g *Grant, p PlannedServiceAccount) (ServiceAccount, error) {
	one, owner, err := m.planned(ctx, p)
	if err != nil {
		return one, err
	}
	if err := g.Spend(p.Act()); err != nil {
		return one, err
	}
	return m.create(ctx, owner, one, p.Lifetime)
}
