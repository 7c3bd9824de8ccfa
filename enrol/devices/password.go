package devices

import (
	"context"
	"errors"
	"fmt"

	"chancery/audit"
	"chancery/internal/refusal"
)

// Lookup returns the open invitation that has a password. Errors: *refusal.Error with the code Denied, and errors from the storage.
func (s *Service) Lookup(ctx context.Context, password string) (Invitation, error) {
	i, err := s.cfg.Storage.ByPassword(ctx, passwordDigest(password))
	if errors.Is(err, audit.ErrNotFound) {
		return i, refusal.New(refusal.Denied, "", "the password is not that of an invitation; check it, or ask for a new one")
	}
	if err != nil {
		return i, fmt.Errorf("reading the invitation: %w", err)
	}
	if state := i.State(s.cfg.Now()); state != Open {
		closed := refusal.New(refusal.Denied, "", "invitation %s is %s; run %s again", i.ID, state, i.command())
		if i.Serial != "" {
			return i, usedError{closed, i.ID}
		}
		return i, closed
	}
	leaf, err := s.cfg.Ledger.UnprovedLeaf(ctx, i.Entry)
	if err != nil {
		return i, fmt.Errorf("reading the entry of invitation %s: %w", i.ID, err)
	}
	if digest, _ := leaf.Hash(audit.TagSubject); leaf.Op != audit.OpInvitation || digest != i.digest() {
		return i, fmt.Errorf("%w: invitation %s in the database is not what entry %d created", audit.ErrTampered, i.ID, i.Entry)
	}

	orphaned, err := s.isOrphaned(ctx, i)
	if err != nil {
		return i, err
	}
	if orphaned {
		return i, refusal.New(refusal.Denied, "", "invitation %s became invalid when its creator lost access; "+
			"run %s again", i.ID, i.command())
	}
	return i, nil
}

// retiredSince reports whether the policy of a name was retired after an entry, and is in force again.
func (s *Service) retiredSince(ctx context.Context, entry uint64, kind, name string) (bool, error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return false, err
	}
	if d, _ := set.Find(kind, name); d.Leaf < entry {
		return false, nil
	}
	since, err := s.cfg.Policies.Since(ctx, kind, name)
	return entry < since, err
}

// CheckSameTenure refuses an invitation of an earlier policy that had the same name.
func (s *Service) CheckSameTenure(ctx context.Context, i Invitation, kind, name string) error {
	retired, err := s.retiredSince(ctx, i.Entry, kind, name)
	if err != nil {
		return err
	}
	if retired {
		return refusal.New(refusal.Denied, "", "invitation %s became invalid when %s was retired; run %s again", i.ID, name, i.command())
	}
	return nil
}

// JustUsed refuses the request that lost the race for an invitation.
func JustUsed(id string) error {
	return usedError{refusal.New(refusal.Denied, "", "invitation %s was used or revoked just now", id), id}
}

// Reserve keeps a second request with the same password from costing a signature on this node, until done is called.
func (s *Service) Reserve(id string) (done func(), err error) {
	released := make(chan struct{})
	if _, taken := s.inUse.LoadOrStore(id, released); taken {
		return nil, JustUsed(id)
	}

	return func() {
		s.inUse.Delete(id)
		close(released)
	}, nil
}

// ByPassword entitles the holder of an invitation's password. Errors: any from [Service.Lookup].
func (s *Service) ByPassword(ctx context.Context, p *Provisioner, password string) (*Entitlement, error) {
	i, err := s.Lookup(ctx, password)
	if err != nil {
		return nil, err
	}
	if i.Provisioner != p.Name || p.Intune != nil {
		return nil, refusal.New(refusal.Denied, "", "invitation %s is for provisioner %s; use the URL that came with it",
			i.ID, i.Provisioner)
	}
	if err := s.CheckSameTenure(ctx, i, PolicyKind, p.Name); err != nil {
		return nil, err
	}

	id, err := ReadIdentity(i.Names)
	if err != nil {
		return nil, err
	}

	return &Entitlement{way: ByInvitation, exactly: &id, spends: i.ID, proof: i.Proof(), takesMarker: p.Jamf != nil}, nil
}
