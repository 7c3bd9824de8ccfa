package cas

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api"
	"chancery/ops/requests"
)

// A rotation that fails halfway leaves a successor that has not taken over. The hierarchy cannot tell that successor from an unrelated CA
// with the next number, but the failed request names it.

// FailedRotations are the parameters of the requests for a rotation that have failed, newest first.
type FailedRotations []requests.RotationParameters

// Add appends a failed request, unless it is for something else.
func (f *FailedRotations) Add(action string, parameters []byte) {
	if action != admin.RotateIssuer {
		return
	}

	// A request that only a newer version can read is left to that version.
	p, err := admin.DecodeParameters[requests.RotationParameters](parameters)
	if err == nil && p.Issuer != nil {
		*f = append(*f, p)
	}
}

// unfinishedSuccessor returns the name and common name of the CA that a failed rotation of an issuer has created, while that CA could still
// take over. Both are empty if there is none.
func (h *Snapshot) unfinishedSuccessor(old api.Issuer) (name, commonName string) {
	if old.Successor != "" || old.Closed || old.Last {
		return "", ""
	}

	for _, p := range h.Failed {
		_, exists := h.Issuer(p.Successor)
		if p.Name == old.Name && exists && h.checkTakesOver(p) == nil {
			return p.Successor, p.Issuer.Subject.CommonName()
		}
	}
	return "", ""
}

// Unfinished returns the successors that failed rotations have left, by the name of the issuer that each was to replace.
func (c Planner) Unfinished(ctx context.Context) (map[string]string, error) {
	failed, err := c.failedRotations(ctx)
	if err != nil {
		return nil, err
	}

	// Every health report asks, and the hierarchy is rarely needed for the answer.
	isOpen := func(p requests.RotationParameters) bool { return len(c.Authority.Registry.Successors(p.Name)) == 0 }
	if !slices.ContainsFunc(failed, isOpen) {
		return nil, nil
	}

	h, err := c.snapshot(ctx)
	if err != nil {
		return nil, err
	}

	successors := map[string]string{}
	for _, old := range h.Issuers {
		successors[old.Name], _ = h.unfinishedSuccessor(old)
	}
	return successors, nil
}

func (c Planner) failedRotations(ctx context.Context) (failed FailedRotations, err error) {
	records, err := c.Requests.Proposals(ctx, admin.Failed, admin.MaxListed)
	if err != nil {
		return nil, fmt.Errorf("reading the failed requests: %w", err)
	}

	for _, r := range records {
		asked, err := quorum.DecodeProposal(r.Proposal)
		if err != nil {
			return nil, fmt.Errorf("reading request %s: %w", quorum.ProposalID(r.Hash), err)
		}
		failed.Add(asked.Action, r.Parameters)
	}
	return failed, nil
}
