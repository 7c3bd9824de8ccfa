package auditlog

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/internal/refusal"
)

// Bundle returns the proof of an entry with entry 0, for chancery-verify.
func (s *Service) Bundle(ctx context.Context, index uint64) ([]byte, error) {
	intent, err := s.fileIntent(ctx, index)
	if err != nil {
		return nil, err
	}
	return s.bundleWith(ctx, index, audit.Bundle{Intent: intent})
}

// fileIntent returns the intent that an entry closes if the entry completes a file's signature, and otherwise nil. Only the intent has
// the file's SHA-256.
func (s *Service) fileIntent(ctx context.Context, index uint64) ([]byte, error) {
	if index >= s.Ledger.Head().Size {
		return nil, audit.ErrNotFound
	}

	done, err := s.Ledger.Leaf(ctx, index)
	if err != nil {
		return nil, err
	}
	if done.Kind != audit.KindDone || !done.Op.SignsFile() {
		return nil, nil
	}

	intent, err := s.Ledger.Leaf(ctx, done.Closes)
	if err != nil {
		return nil, err
	}
	return intent.Encode()
}

// UseBundle returns the proof of one use of the batch that a done entry closes.
func (s *Service) UseBundle(ctx context.Context, index uint64, position int) ([]byte, error) {
	if index >= s.Ledger.Head().Size {
		return nil, audit.ErrNotFound
	}

	done, err := s.Ledger.Leaf(ctx, index)
	if err != nil {
		return nil, err
	}
	if done.Kind != audit.KindDone || !done.Op.ListsUses() {
		return nil, audit.ErrNotFound
	}

	intent, err := s.Ledger.Leaf(ctx, done.Closes)
	if err != nil {
		return nil, err
	}
	uses, err := s.Ledger.Uses(ctx, done.Closes, intent)
	if err != nil {
		return nil, err
	}
	if position >= len(uses.List) {
		return nil, audit.ErrNotFound
	}

	return s.bundleWith(ctx, index, audit.Bundle{Use: new(uses.Prove(position))})
}

// FreshUseBundle is UseBundle for a browser, which would not ask again: it has a missing checkpoint signed.
func (s *Service) FreshUseBundle(ctx context.Context, index uint64, position int) ([]byte, error) {
	bundle, err := s.UseBundle(ctx, index, position)
	if errors.Is(err, audit.ErrProofPending) {
		if err = s.Checkpoints.Sign(ctx); err == nil {
			return s.UseBundle(ctx, index, position)
		}
	}
	return bundle, err
}

// bundleWith completes a bundle with the proof of an entry.
func (s *Service) bundleWith(ctx context.Context, index uint64, b audit.Bundle) ([]byte, error) {
	proof, err := s.LeafProof(ctx, index)
	if err != nil {
		return nil, err
	}

	b.Proof = string(proof)
	if b.Genesis, err = s.genesis(ctx); err != nil {
		return nil, err
	}
	if b.Replacement, err = s.Replacement(ctx); err != nil {
		return nil, err
	}

	return b.Encode()
}

// PublicBundle returns the proof of a certificate with entry 0, which has the audit log's keys and only a digest of the user list. A
// replacement of HSMs names the officers, so it is left out.
func (s *Service) PublicBundle(ctx context.Context, serial string) ([]byte, error) {
	proof, err := s.Proof(ctx, serial)
	if err != nil {
		return nil, err
	}
	genesis, err := s.genesis(ctx)
	if err != nil {
		return nil, err
	}
	b := audit.Bundle{Genesis: genesis, Proof: string(proof)}
	return b.Encode()
}

func (s *Service) genesis(ctx context.Context) ([]byte, error) {
	zero, err := s.Ledger.Leaf(ctx, 0)
	if err != nil {
		return nil, err
	}
	return zero.Encode()
}

// Replacement returns the JSON of the newest [admin.Replacement], or nil.
func (s *Service) Replacement(ctx context.Context) ([]byte, error) {
	at := s.Ledger.Replaced()
	if at == 0 {
		return nil, nil
	}

	leaf, err := s.Ledger.Leaf(ctx, at)
	if err != nil {
		return nil, err
	}

	var r admin.Replacement
	if r.Entry, err = leaf.Encode(); err != nil {
		return nil, err
	}
	if r.Officers, err = s.Users.UserLists(ctx); err != nil {
		return nil, err
	}

	r.Officers.Changes = slices.DeleteFunc(slices.Clone(r.Officers.Changes), func(c quorum.UserListChange) bool { return c.Leaf > at })
	return json.Marshal(r)
}

// Proof returns the inclusion proof of a certificate's done entry (C2SP tlog-proof). Errors: any from LeafProof, *refusal.Error.
func (s *Service) Proof(ctx context.Context, serial string) ([]byte, error) {
	c, err := s.Inventory.Certificate(ctx, serial)
	if err != nil {
		return nil, err
	}

	if c.Predecessor {
		return nil, &refusal.Error{
			Code:   refusal.NotFound,
			Field:  "serial",
			Detail: fmt.Sprintf("certificate %s was issued before its issuer was adopted; no entry of this audit log records it", c.Serial),
		}
	}

	return s.LeafProof(ctx, c.Done)
}

// LeafProof returns the inclusion proof of any entry. Errors: audit.ErrProofPending, and audit.ErrNotFound beyond the end.
func (s *Service) LeafProof(ctx context.Context, index uint64) ([]byte, error) {
	proof, err := s.CosignedProof(ctx, index)
	if errors.Is(err, audit.ErrNotFound) && index < s.Ledger.Head().Size {
		return nil, audit.ErrProofPending
	}
	return proof, err
}
