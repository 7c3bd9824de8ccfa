package auditlog

import (
	"context"
	"errors"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// EndBundle returns the proof of how a request has ended, for [admin.VerifyEnd]. An officer waits for it, so it has a missing checkpoint
// signed at once. Errors: *refusal.Error, audit.ErrProofPending, and errors from the HSMs and the storage.
func (s *Service) EndBundle(ctx context.Context, a *admin.Approval) ([]byte, error) {
	index, err := s.endEntry(ctx, a)
	if err != nil {
		return nil, err
	}

	bundle, err := s.Bundle(ctx, index)
	if errors.Is(err, audit.ErrProofPending) {
		if err := s.Checkpoints.Sign(ctx); err != nil {
			return nil, err
		}
		bundle, err = s.Bundle(ctx, index)
	}
	if errors.Is(err, audit.ErrNotFound) { // another node has just written the entry
		return nil, audit.ErrProofPending
	}
	if err != nil {
		return nil, err
	}

	// Later keys are needed only while every HSM with a key of entry 0 or of a replacement is unavailable.
	if _, err := admin.VerifyEnd(bundle, a.Proposal, a.State); err == nil {
		return bundle, nil
	}

	keys, err := s.laterKeyProofs(ctx)
	if err != nil {
		return nil, err
	}
	bundle, err = s.bundleWith(ctx, index, audit.Bundle{Keys: keys})
	if err != nil {
		return nil, err
	}

	// An officer takes a false proof for an attack, so an error is the better answer.
	if _, err := admin.VerifyEnd(bundle, a.Proposal, a.State); err != nil {
		return nil, err
	}
	return bundle, nil
}

// endEntry returns the index of the entry that [admin.RecordsEnd] accepts.
func (s *Service) endEntry(ctx context.Context, a *admin.Approval) (uint64, error) {
	if a.EndLeaf == 0 {
		return 0, refusal.New(refusal.Closed, "", "the request has not ended yet")
	}
	if a.Asked.Action != admin.RetireCluster {
		return a.EndLeaf, nil
	}

	// The retirement of the HSMs is among the last events before the closing entry.
	page, err := s.findFor(ctx, searchTime, a.EndLeaf, audit.Filter{Op: audit.OpHSMState}, 100)
	if err != nil {
		return 0, err
	}
	for _, found := range page.Found {
		if admin.RecordsEnd(found.Leaf, a.Hash, a.Asked.Action, a.State) {
			return found.Index, nil
		}
	}
	return a.EndLeaf, nil
}

// checkpointSearch is how many entries are searched for a checkpoint at once.
const checkpointSearch = 1024

// laterKeyProofs returns the member Keys of an [audit.Bundle].
func (s *Service) laterKeyProofs(ctx context.Context) (proofs []string, err error) {
	keys, err := s.Cluster.Keys(ctx)
	if err != nil {
		return nil, err
	}

	for _, entry := range slices.Sorted(slices.Values(hsmstore.CheckpointKeyEntries(keys))) {
		// The first checkpoint that covers the generation of a key is always signed by an earlier key.
		for from := entry; entry > 0 && from < s.Ledger.Head().Size; from += checkpointSearch {
			span, err := s.History.Span(ctx, from, from+checkpointSearch)
			if err != nil {
				return nil, err
			}
			if len(span.Checkpoints) == 0 {
				continue
			}

			proof, err := s.Checkpoints.ProofIn(ctx, span.Checkpoints[0], entry)
			if err != nil {
				return nil, err
			}
			proofs = append(proofs, string(proof))
			break
		}
	}

	return proofs, nil
}
