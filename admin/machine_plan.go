package admin

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/internal/refusal"
)

// PlannedMachine is a machine that a request creates. Its requester made the token and keeps it. The request has only its
// [TokenDigest], which authenticates nothing, so everybody who may read requests may see it.
type PlannedMachine struct {
	Name, Owner string
	Token       string // its digest
	Roles       []Assignment
	Lifetime    time.Duration
}

// PlanToken returns a new token, which is valid once a [PlannedMachine] with its digest is created.
func PlanToken() string { return tokenPrefix + randomHex(8) + "_" + randomHex(32) }

// TokenDigest returns the ID of a token's machine and, after a hyphen, its [Machine.Subject].
func TokenDigest(token string) string {
	id, secret, _ := strings.Cut(strings.TrimPrefix(token, tokenPrefix), "_")
	return id + "-" + hexHash(Machine{ID: id, Secret: sha256.Sum256([]byte(secret))}.Subject())
}

var tokenDigest = regexp.MustCompile(`^([0-9a-f]{16})-([0-9a-f]{64})$`)

// Act returns what officers sign for the machine.
func (p PlannedMachine) Act() string {
	words := []string{"create-machine", p.Name, "of", p.Owner, "for", p.Lifetime.String(), "token", p.Token}
	for _, a := range p.Roles {
		words = append(words, a.String())
	}
	return act(words...)
}

// planned returns the machine and its owner, if it can be created.
func (m *Machines) planned(ctx context.Context, p PlannedMachine) (Machine, Principal, error) {
	one := Machine{Name: p.Name, Kind: MachineToken, Roles: p.Roles}
	parts := tokenDigest.FindStringSubmatch(p.Token)
	if parts != nil {
		one.ID = parts[1]
		_, _ = hex.Decode(one.Verifier[:], []byte(parts[2])) // the pattern admits only hex digits
	}
	if one.Verifier == [32]byte{} {
		return one, Principal{}, refusal.New(refusal.BadProposal, "token_digest", "token_digest is not the digest of a new API token")
	}
	rand.Read(one.Secret[:]) // until the token is first presented
	owner, err := m.owner(ctx, p.Owner)
	if err != nil {
		return one, owner, err
	}
	if owner.Kind == "" {
		return one, owner, refusal.New(refusal.NotAllowed, "", "only an administrator can create a service account")
	}
	if err := m.mayPut(ctx, owner, one, p.Lifetime); err != nil {
		return one, owner, err
	}
	all, err := m.List(ctx)
	if err != nil {
		return one, owner, err
	}
	_, err = m.Storage.Machine(ctx, one.ID)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return one, owner, fmt.Errorf("reading a machine: %w", err)
	}
	if err == nil || slices.ContainsFunc(all, func(o Machine) bool { return o.Subject() == one.Verifier }) {
		return one, owner, refusal.New(refusal.BadProposal, "token_digest", "token_digest is not the digest of a new API token")
	}
	return one, owner, nil
}

// MayCreate refuses a machine that [Machines.Create] would refuse. Errors: *refusal.Error, and those of the storage.
func (m *Machines) MayCreate(ctx context.Context, p PlannedMachine) error {
	_, _, err := m.planned(ctx, p)
	return err
}

// Create creates a machine as its owner could alone, so its entry names no grant. Errors: as for NewToken.
func (m *Machines) Create(ctx context.Context, g *Grant, p PlannedMachine) (Machine, error) {
	one, owner, err := m.planned(ctx, p)
	if err != nil {
		return one, err
	}
	if err := g.Spend(p.Act()); err != nil {
		return one, err
	}
	return m.put(ctx, owner, one, p.Lifetime)
}
