package hsmstore

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/keyuse"
)

// Resume continues an intent that a crash left open and that [Store.Reconcile] was told to keep. The same message is signed again
// under it, as in a failover, so a root certificate that must exist only once is not made a second time with other bytes.
//
// An error means that the intent cannot be resumed. If it is still open, the next sweep closes it as an orphan.
func (s *Store) Resume(ctx context.Context, intent uint64, message []byte) (*Operation, error) {
	open, err := s.ledger.OpenIntents(ctx)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(open, func(o audit.Opened) bool { return o.Index == intent })
	if i < 0 {
		s.signingPath.ownIntents.Delete(intent)
		return nil, fmt.Errorf("%w: intent %d is closed", ErrUsed, intent)
	}

	op, err := s.signingPath.resume(ctx, open[i], message)
	if err != nil {
		s.signingPath.ownIntents.Delete(intent) // the next sweep closes it
		return nil, fmt.Errorf("resuming intent %d: %w", intent, err)
	}

	return op, nil
}

func (dr *signingPath) resume(ctx context.Context, o audit.Opened, message []byte) (*Operation, error) {
	// The message comes from the database, so it must be the message that the intent names (promise P2: what is signed is what was
	// checked).
	hash := sha256.Sum256(message)
	if want, _ := o.Leaf.Hash(audit.TagTBSHash); want != hash {
		return nil, ErrOtherMessage
	}

	spki, _ := o.Leaf.Hash(audit.TagKey)
	k := dr.keys.withSPKIHash(spki)
	if k == nil || !k.usable() {
		return nil, fmt.Errorf("%w: of SPKI %x", ErrNoKey, spki[:8])
	}

	req := SignRequest{Op: o.Leaf.Op, Message: slices.Clone(message)}
	req.Serial, _ = o.Leaf.Get(audit.TagSerial)
	if err := k.checkRequest(req); err != nil {
		return nil, err
	}

	checked := dr.signingLimits.timeOfCheck()
	signedApproval, err := dr.checkResumed(ctx, k, req, o)
	if err != nil {
		return nil, err
	}

	// The attempts before the crash count against the intent's limit, and only the workers' journals know of them.
	tries, sum, err := dr.journalledAttempts(spki, o.Index)
	if err != nil {
		return nil, err
	}

	maxAttempts, _ := o.Leaf.Uint(audit.TagMaxAttempts)
	if sum >= maxAttempts {
		return nil, fmt.Errorf("%w: it was already tried %d times", ErrRefused, sum)
	}

	// An HSM may have signed before the crash. So if this operation fails, its intent becomes an orphan.
	digest := keyuse.DigestToSign(k.alg, k.purpose, req.Message, hash)
	dr.begun.Add(1)
	return &Operation{ctx: ctx, key: k, req: req, opened: o, queued: true,
		job: signJob{
			key:            k,
			intent:         o.Index,
			message:        req.Message,
			digest:         digest,
			signedApproval: signedApproval,
			checked:        checked,
			maxAttempts:    uint8(maxAttempts - sum),
			tries:          tries,
			maybeSigned:    true,
		}}, nil
}

// checkResumed is [signingPath.checkSignedApprovals] for a message whose grant has ended with its process.
func (dr *signingPath) checkResumed(ctx context.Context, k *Key, req SignRequest, o audit.Opened) ([]byte, error) {
	verdict, err := dr.signingLimits.check(ctx, k, req)
	if err != nil {
		return nil, err
	}

	// Intents are resumed before the server submits checkpoints, and this one may be too old for the signer by now.
	if verdict.Witnesses != nil {
		return nil, unwitnessedError{k.name, errNotServing}
	}
	if len(verdict.SignedApprovals) == 0 {
		return nil, nil
	}

	grant, _ := o.Leaf.Hash(audit.TagGrant)
	if req.SignedApproval, err = dr.signedApprovalOfGrant(ctx, grant); err != nil {
		return nil, err
	}
	approval, err := dr.checkSignedApprovals(ctx, k, req, verdict, o.Index)
	return approval.encoded, err
}

// journalledAttempts counts by the HSMs' journals how often a key was used under an intent.
func (dr *signingPath) journalledAttempts(spki [32]byte, intent uint64) (tries []audit.Attempt, sum uint64, err error) {
	for _, m := range dr.cluster.list() {
		uses := journal.NewUses(m.cfg.JournalPath)
		if err := uses.Read(map[uint64]bool{intent: true}); err != nil {
			return nil, 0, err
		}

		n, known := uses.Under(m.status().Serial, spki, intent)

		// A part of the journal is no longer here or was lost in a power cut, so the HSM may have been tried.
		if !known {
			n++
		}
		if n > 0 {
			tries = append(tries, audit.Attempt{HSM: m.cfg.Name, Count: uint32(n)})
			sum += n
		}
	}

	return tries, sum, nil
}
