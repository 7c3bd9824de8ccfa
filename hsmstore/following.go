package hsmstore

import (
	"context"
	"fmt"
	"math"
	"time"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/internal/pause"
)

// This file is the server's side of a signer that follows the audit log (package follower).

// ErrSignerStopped means that the signer signs only CRLs and checkpoints for now. It comes together with [ErrUnavailable].
var ErrSignerStopped = follower.ErrStopped

const (
	// followInterval is how often the signer is shown the new entries, besides at each checkpoint.
	followInterval = time.Second

	// maxUnfollowed is how long a node goes on signing if it cannot show its signer the audit log. It is far below the signer's deadline.
	maxUnfollowed = 30 * time.Second
)

// keepSignerFollowing shows the signer the audit log until ctx is done. It records the signer's report at the start, and after each alarm.
func (s *Store) keepSignerFollowing(ctx context.Context) {
	var logged string
	reported := uint64(math.MaxUint64) // the number of alarms in the last report
	for pause.For(ctx, followInterval) == nil {
		if err := s.cluster.approvals.Follow(ctx, nil); err != nil && ctx.Err() == nil && err.Error() != logged {
			logged = err.Error()
			s.log.Warn("the signer cannot follow the audit log", "err", err)
		}

		refused, _ := refusals.Read(s.cluster.approvals.Signer.Folder) // the health check reports the error
		if refused.AlarmCount() != reported {
			reported = refused.AlarmCount()
			s.HourlyCounts(ctx)
		}
	}
}

// addSignerReport adds the signer's report to an entry of counts, if this is the server and the signer answers.
func (s *Store) addSignerReport(ctx context.Context, f *audit.Fields) {
	signer := s.cluster.approvals.Signer
	if !signer.IsRemote() {
		return
	}
	s.cluster.tellSigner(ctx)

	var report []byte
	if err := process.AskService(signer, protocol.OpReport, protocol.ServiceRequest{}, &report); err != nil {
		s.log.Warn("the signer's report is not recorded", "err", err)
		return
	}
	f.Text(audit.TagNode, s.ledger.Node())
	f.Bytes(audit.TagSignerReport, report)
}

// checkSignerAgrees refuses, before its intent, a request that the signer would refuse for what it has read in the audit log, or that it
// could not find there in time.
func (dr *signingPath) checkSignerAgrees(ctx context.Context, k *Key, req SignRequest) error {
	source := dr.cluster.approvals
	if !source.Signer.IsRemote() {
		return nil
	}

	kind := opKinds[req.Op]
	isRootCRL := false
	if kind == keyuse.KindCRL {
		set, _ := dr.signingLimits.enforced() // the check of the signing limits has reported the error
		isRootCRL = set.IsRoot(k.name)
	}

	if lags := !source.FollowedWithin(maxUnfollowed); isRootCRL || lags && kind != keyuse.KindCRL {
		if err := dr.cluster.updateSigner(ctx); err != nil {
			return err
		}
	}

	if err := follower.Stopped(source.Signer.Folder, kind); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if !isRootCRL {
		return nil
	}

	revoked, _, err := follower.Revoked(source.Signer.Folder, k.spkiHash)
	if err == nil {
		err = follower.CheckCRL(req.Message, k.alg.Identifier, revoked, time.Now())
	}
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}

// showDecisions shows the signer any decision that precedes the intent. That needs the database, so if it came after the signature, a
// failing database could keep the intent from the signer. A CRL is signed in any case.
func (op *Operation) showDecisions() error {
	cl := op.key.signingPath.cluster
	if op.req.Op == audit.OpCRL || !cl.approvals.Signer.IsRemote() || !cl.approvals.HasUnreadDecision() {
		return nil
	}
	return cl.updateSigner(op.ctx)
}

// updateSigner brings the signer up to date, and waits no longer for that than for a signature.
func (cl *cluster) updateSigner(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cl.signTimeout)
	defer cancel()

	if err := cl.approvals.Deliver(ctx); err != nil {
		return fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	return nil
}
