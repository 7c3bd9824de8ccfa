package hsmstore

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyuse"
)

// CheckpointKeyName returns the name of the checkpoint key of an HSM.
func CheckpointKeyName(hsm string) string { return "checkpoint-" + hsm }

// staysOnHSM reports whether the key is generated non-extractable and stays on the one HSM of its spec.
func (p KeySpec) staysOnHSM() bool {
	// Older audit logs have one checkpoint key without named HSMs, which all HSMs share.
	ownCheckpointKey := p.Purpose == audit.PurposeCheckpoint && p.HSMs != nil
	return p.Purpose == audit.PurposeProbe || ownCheckpointKey
}

// getsCheckpointKey reports whether an HSM of a role gets a checkpoint key: if any HSMs have the role checkpoint, only they do.
func (cl *cluster) getsCheckpointKey(r Role) bool {
	if r == RoleAll {
		return !slices.ContainsFunc(cl.list(), func(m *hsm) bool { return m.cfg.Role == RoleCheckpoint })
	}
	return r == RoleCheckpoint
}

// isTrustRoot reports whether verifiers trust a checkpoint key without another key that vouches for it. That is so if entry
// 0 names it, or the newest replacement of lost HSMs, whose key is recorded right after it.
func (ms *Membership) isTrustRoot(k *Key) bool {
	at := ms.ledger.Replaced()
	ofReplacement := at > 0 && k.creationEntry == at+1
	return k.creationEntry == 0 || ofReplacement
}

// othersCanSignCheckpoints reports whether an HSM other than m can sign a checkpoint at this moment.
func (ms *Membership) othersCanSignCheckpoints(m *hsm) bool {
	return slices.ContainsFunc(ms.keys.checkpointKeys(), func(k *Key) bool { return ms.cluster.anotherCanSign(k, m) })
}

// hasSuccessor reports whether an HSM other than m holds a checkpoint key that can replace the key that is being retired. Only a trust root
// can replace a trust root.
func (ms *Membership) hasSuccessor(ending *Key, m *hsm) bool {
	needsTrustRoot := ms.isTrustRoot(ending)
	return slices.ContainsFunc(ms.keys.checkpointKeys(), func(k *Key) bool {
		if needsTrustRoot && !ms.isTrustRoot(k) {
			return false
		}
		return slices.ContainsFunc(ms.cluster.list(), func(o *hsm) bool { return o != m && k.isOn(o) })
	})
}

// checkpointSigner implements audit.CheckpointSigner.
type checkpointSigner struct {
	signingPath *signingPath
	last        *lastCheckpoints
}

// CheckpointSigner returns the signer of the audit log's checkpoints, with every usable checkpoint key. Each HSM has its own key; in older
// logs all HSMs share one key, which signs once. A checkpoint needs no intent, and every attempt is counted instead.
func (s *Store) CheckpointSigner() audit.CheckpointSigner {
	return checkpointSigner{signingPath: s.signingPath, last: &lastCheckpoints{signed: map[keyOnHSM]signedBy{}}}
}

// SignCheckpoint implements [audit.CheckpointSigner]. An HSM that is not up is skipped; it waits only if all are down.
func (c checkpointSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	keys := c.signingPath.keys.checkpointKeys()
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: a proved key of purpose checkpoint", ErrNoKey)
	}

	// A signer signs only what it has read. Anything but another history is a passing failure, and must not close the audit log.
	tree, err := audit.ParseCheckpoint(string(body))
	if err != nil {
		return nil, fmt.Errorf("%w: the message is not a checkpoint: %w", ErrRefused, err)
	}
	if err := c.signingPath.cluster.approvals.Follow(ctx, &tree); errors.Is(err, audit.ErrOtherHistory) {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%w: %v", ErrUnavailable, err)
	}

	up := map[*Key]bool{}
	for _, k := range keys {
		if m, _ := c.signingPath.choose(&signJob{key: k}, nil); m != nil {
			up[k] = true
		}
	}

	lines := make([]audit.CheckpointLine, len(keys))
	var wg sync.WaitGroup
	for i, k := range keys {
		lines[i] = audit.CheckpointLine{Key: k.name, SPKI: k.SPKI(), CreationEntry: k.creationEntry}
		if len(up) > 0 && !up[k] {
			lines[i].Err = fmt.Errorf("%w: HSM %s is not up", ErrUnavailable, strings.Join(k.HSMs(), ", "))
			continue
		}

		// While another key can sign, the checkpoint does not wait for the restart of an HSM that dies while signing.
		attempts := uint8(defaultAttempts)
		if len(up) > 1 && len(k.HSMs()) == 1 {
			attempts = 1
		}
		wg.Go(func() {
			lines[i].Signature, lines[i].Err = c.signingPath.signCheckpoint(ctx, k, body, attempts, c.last)
		})
	}

	wg.Wait()

	// One signature is enough. But one worker that has seen a different history fails the checkpoint, whatever the other workers did.
	var errs []error
	signed := false
	for _, l := range lines {
		if errors.Is(l.Err, audit.ErrTampered) {
			return nil, l.Err
		}
		signed = signed || l.Err == nil
		errs = append(errs, l.Err)
	}

	if !signed {
		return nil, errors.Join(errs...)
	}

	return lines, nil
}

// signCheckpoint signs the body of a checkpoint with one key.
func (dr *signingPath) signCheckpoint(ctx context.Context, k *Key, body []byte, attempts uint8, last *lastCheckpoints) ([]byte, error) {
	// This path has no intent, so it must accept nothing but a checkpoint.
	b := k.binding()
	p, err := b.Parse(body)
	if err != nil {
		return nil, err
	}
	if p.Kind != keyuse.KindCheckpoint {
		return nil, fmt.Errorf("%w: the message is not a checkpoint", ErrRefused)
	}

	if err := dr.cluster.queue.AcquireForCheckpoint(ctx); err != nil {
		return nil, fmt.Errorf("%w: waiting to sign a checkpoint: %w", ErrUnavailable, err)
	}
	defer dr.cluster.queue.Release(ClassRevocation)

	sig, err := dr.sign(ctx, &signJob{
		key:         k,
		intent:      audit.NoIndex,
		message:     body,
		digest:      k.alg.Digest(body),
		maxAttempts: attempts,
		exempt:      keyuse.KindCheckpoint,
		checkpoints: last,
	})

	// The form was checked above. So a worker that refuses has signed a tree that this tree does not continue: the audit log was rolled
	// back or forked.
	if errors.Is(err, ErrRefused) {
		err = fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}
	if err != nil {
		return nil, err
	}

	// There is no done entry to carry an ECDSA nonce, so it is written on its own before the signature is released.
	if n, ok := k.nonceOf(sig, sha256.Sum256(body)); ok {
		if err = k.nonces.Check(n.R, n.Message); err == nil {
			err = dr.ledger.Write(ctx, n)
		}
		if errors.Is(err, ErrNonceReused) {
			dr.quarantine(ctx, k)
		}
		if err != nil {
			return nil, fmt.Errorf("releasing a checkpoint: %w", err)
		}
	}

	return sig, nil
}

// CheckpointKeyEntries returns the indexes of the entries that record the creation of checkpoint keys.
func CheckpointKeyEntries(keys []KeyRecord) (out []uint64) {
	for _, k := range keys {
		if k.Purpose == audit.PurposeCheckpoint {
			out = append(out, k.CreationEntry)
		}
	}
	return out
}
