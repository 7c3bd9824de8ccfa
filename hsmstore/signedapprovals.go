package hsmstore

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/admin/signlimit"
	"chancery/audit"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/internal/refusal"
)

// This file is the server's side of the signed approvals. Like the signing limits, they are checked before the intent, with the signer's
// own code.

// approvalForSigner is a signed approval as a guarded worker and the intent get it. It is zero if none is to be sent.
type approvalForSigner struct {
	encoded []byte
	name    []byte // see [approvalterms.Use.Name]
}

// checkSignedApprovals refuses a request that lacks a signed approval which its verdict demands, and makes sure that a signer would accept
// the request. intent is the index of a resumed intent, or audit.NoIndex.
func (dr *signingPath) checkSignedApprovals(
	ctx context.Context, k *Key, req SignRequest, v signlimit.Verdict, intent uint64,
) (none approvalForSigner, err error) {
	if len(v.SignedApprovals) == 0 {
		return none, nil
	}

	set, err := dr.signingLimits.enforced()
	if err != nil {
		return none, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}

	// The evaluation asks for a key only where a certificate depends on its being the signer's.
	var certified []*Key
	ownKeys := func(spki [32]byte) (signlimit.OwnKey, bool) {
		own := dr.keys.withSPKIHash(spki)
		if own == nil {
			return signlimit.OwnKey{}, false
		}
		certified = append(certified, own)
		return signlimit.OwnKey{Name: own.name, Purpose: own.purpose}, true
	}

	evaluator := approvalterms.Evaluator{
		SigningLimits: set, Clock: signlimit.ServerClock(time.Now()), Ledger: dr.ledger.ID(), OwnKeys: ownKeys,
	}
	if req.SignedApproval != nil {
		// the approvals service has checked that the user list's requests still count
		evaluator.Tenure = quorum.TenureOf(req.SignedApproval.Votes.UserList.Digest())
	}

	// A request with a signed approval has one message, and so at most one use.
	var use *approvalterms.Use
	for _, need := range v.SignedApprovals {
		if use, err = evaluator.Check(k.name, need, req.messages()[need.Message], req.SignedApproval); err != nil {
			return none, refusalOfSignedApproval(req.Op, err)
		}
	}

	if !dr.cluster.approvals.Signer.IsRemote() {
		return none, nil
	}
	for _, own := range certified {
		if err := dr.proveToSigner(ctx, own); err != nil {
			return none, err
		}
	}
	if use == nil {
		return none, nil
	}
	return dr.readySignedApproval(ctx, req, *use, intent)
}

func refusalOfSignedApproval(op audit.Op, err error) error {
	return refusal.New(refusalCodes[opKinds[op].Form()], "warrant", "%v", err)
}

func (dr *signingPath) signersRecords() spentapprovals.Records {
	return spentapprovals.Of(dr.cluster.approvals.Signer.Folder)
}

// proveToSigner has a key sign a proof, unless the signer knows it as its own. It does once a worker has verified such a signature.
func (dr *signingPath) proveToSigner(ctx context.Context, k *Key) error {
	if _, known := dr.signersRecords().OwnKey(k.spkiHash); known {
		return nil
	}

	job := &signJob{key: k}
	if err := dr.awaitHSM(ctx, job); err != nil {
		return fmt.Errorf("key %s must sign a proof before it is certified: %w", k.name, err)
	}
	m, _ := dr.choose(job, nil)
	if m == nil {
		return fmt.Errorf("%w: key %s must sign a proof before it is certified", ErrUnavailable, k.name)
	}
	return dr.proveOn(ctx, nil, k, m)
}

// readySignedApproval encodes the signed approval of a request, unless the signer would refuse it for what it has read in the audit log.
func (dr *signingPath) readySignedApproval(
	ctx context.Context, req SignRequest, use approvalterms.Use, intent uint64,
) (none approvalForSigner, err error) {
	shownFor := spentapprovals.Use{Intent: intent, IsSignature: opKinds[req.Op].Form() == signlimit.OfSignature}
	if dr.checkAtSigner(req.SignedApproval, use, shownFor) != nil {
		// The signer may not have read the grant yet.
		if err := dr.cluster.updateSigner(ctx); err != nil {
			return none, err
		}
		if err := dr.checkAtSigner(req.SignedApproval, use, shownFor); err != nil {
			return none, refusalOfSignedApproval(req.Op, err)
		}
	}

	encoded, err := json.Marshal(req.SignedApproval)
	if err != nil {
		return none, fmt.Errorf("encoding the signed approval: %w", err)
	}
	return approvalForSigner{encoded: encoded, name: use.Name()}, nil
}

// checkAtSigner makes those checks of a guarded worker that depend on the signer's files.
func (dr *signingPath) checkAtSigner(w *approvalterms.SignedApproval, use approvalterms.Use, shownFor spentapprovals.Use) error {
	if err := dr.signersRecords().CheckUnspent(use); err != nil {
		return err
	}
	if err := dr.signersRecords().CheckInForce(use.Request, shownFor); err != nil {
		return err
	}

	signers, _, err := follower.Evaluator(dr.cluster.approvals.Signer.Folder, nil, signlimit.Clock{})
	if err != nil {
		return err
	}
	_, err = signers.CheckVotes(&w.Votes, use.Approvers, shownFor.IsSignature)
	return err
}

// signedApprovalOfGrant finds the signed approval of a request that brings a new CA, by the hash of its grant. It returns nil if there is
// none. Such a request changes the signing limits, so it is among the resolutions.
func (dr *signingPath) signedApprovalOfGrant(ctx context.Context, grant [32]byte) (*approvalterms.SignedApproval, error) {
	resolutions, err := dr.cluster.approvals.AllResolutions(ctx)
	if err != nil {
		return nil, err
	}

	for _, r := range resolutions {
		if r.SignedApproval.Grant() == grant {
			return &approvalterms.SignedApproval{Votes: r.SignedApproval, Parameters: r.Parameters}, nil
		}
	}
	return nil, nil
}

// ClaimedTime returns the time of signing in the message on which the signer has spent the signed approval of a signature. A signature that
// has failed can be tried again only with the same bytes, and so with that time. The time is zero if any time will do, or if w is nil.
func (k *Key) ClaimedTime(w *approvalterms.SignedApproval) (time.Time, error) {
	if w == nil || !k.signingPath.cluster.approvals.Signer.IsRemote() {
		return time.Time{}, nil
	}

	use, err := k.signingPath.signersRecords().Spent(quorum.ProposalHash(w.Votes.Proposal), w.Leaf)
	if err != nil {
		return time.Time{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if use == nil {
		return time.Time{}, nil
	}
	return use.Claimed, nil
}
