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

// CheckpointKeyName returns the name of the checkpoint key of a member.
func CheckpointKeyName(member string) string { return "checkpoint-" + member }

// staysOnMember reports whether the key is generated non-extractable and stays on the one member of its spec.
func (p KeySpec) staysOnMember() bool {
	return p.Purpose == audit.PurposeProbe || p.Purpose == audit.PurposeCheckpoint && p.Members != nil
}

// getsCheckpointKey reports whether a member of a role gets a checkpoint key: if any members have the role checkpoint, only
// they do.
func (cl *cluster) getsCheckpointKey(r Role) bool {
	return r == RoleCheckpoint ||
		r == RoleAll && !slices.ContainsFunc(cl.list(), func(m *member) bool { return m.cfg.Role == RoleCheckpoint })
}

// anchors reports whether a checkpoint key is trusted without another one: leaf 0 or the newest replacement names it.
func (ms *Membership) anchors(k *Key) bool {
	at := ms.ledger.Replaced()
	return k.creationEntry == 0 || at > 0 && k.creationEntry == at+1
}

// checkpointKeyElsewhere reports whether a checkpoint key that is not on m alone can continue signing; now: at this moment;
// first: one that [Membership.anchors] the ledger.
func (ms *Membership) checkpointKeyElsewhere(m *member, now, first bool) bool {
	return slices.ContainsFunc(ms.keys.checkpointKeys(), func(k *Key) bool {
		return (!first || ms.anchors(k)) &&
			slices.ContainsFunc(ms.cluster.list(), func(o *member) bool { return o != m && k.isOn(o) && (!now || o.linkFor(k.id) != nil) })
	})
}

// checkpointSigner implements audit.CheckpointSigner.
type checkpointSigner struct{ door *door }

// CheckpointSigner signs checkpoints with every usable key of purpose checkpoint, which it
// looks up at each call: one of each member, and in older ledgers one that all members
// hold, which signs once. It needs no intent; every try is counted.
func (s *Store) CheckpointSigner() audit.CheckpointSigner { return checkpointSigner{s.door} }

// SignCheckpoint implements [audit.CheckpointSigner]. A member that is not up is skipped; it waits only if all are down.
func (c checkpointSigner) SignCheckpoint(ctx context.Context, body []byte) ([]audit.CheckpointLine, error) {
	keys := c.door.keys.checkpointKeys()
	if len(keys) == 0 {
		return nil, fmt.Errorf("%w: a proved key of purpose checkpoint", ErrNoKey)
	}

	up := map[*Key]bool{}
	for _, k := range keys {
		if m, _ := c.door.choose(&signature{key: k}, nil); m != nil {
			up[k] = true
		}
	}

	lines := make([]audit.CheckpointLine, len(keys))
	var wg sync.WaitGroup
	for i, k := range keys {
		lines[i] = audit.CheckpointLine{Key: k.name, SPKI: k.SPKI(), CreationEntry: k.creationEntry}
		if len(up) > 0 && !up[k] {
			lines[i].Err = fmt.Errorf("%w: member %s is not up", ErrUnavailable, strings.Join(k.Members(), ", "))
			continue
		}

		attempts := uint8(defaultAttempts)
		if len(up) > 1 && len(k.Members()) == 1 { // do not wait for a member that dies while signing
			attempts = 1
		}
		wg.Go(func() { lines[i].Signature, lines[i].Err = c.door.signCheckpoint(ctx, k, body, attempts) })
	}

	wg.Wait()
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

// signCheckpoint signs with one key.
func (dr *door) signCheckpoint(ctx context.Context, k *Key, body []byte, attempts uint8) ([]byte, error) {
	b := k.binding()
	p, err := b.Parse(body)
	if err != nil {
		return nil, err
	}
	if p.Kind != keyuse.KindCheckpoint {
		return nil, fmt.Errorf("%w: the message is not a checkpoint", ErrRefused)
	}

	if err := dr.cluster.queue.Acquire(ctx, ClassRevocation); err != nil {
		return nil, fmt.Errorf("%w: waiting to sign a checkpoint: %w", ErrUnavailable, err)
	}
	defer dr.cluster.queue.Release(ClassRevocation)

	sig, err := dr.sign(ctx, &signature{
		key:      k,
		intent:   audit.NoIndex,
		message:  body,
		digest:   k.alg.Digest(body),
		attempts: attempts,
		exempt:   keyuse.KindCheckpoint,
	})
	if errors.Is(err, ErrRefused) { // the worker has signed a later tree, or another one of that size
		err = fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}
	if err != nil {
		return nil, err
	}

	if n, ok := k.nonce(sig, sha256.Sum256(body)); ok {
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

// CheckpointKeyEntries returns the leaves in which checkpoint keys were generated.
func CheckpointKeyEntries(keys []KeyRecord) (out []uint64) {
	for _, k := range keys {
		if k.Purpose == audit.PurposeCheckpoint {
			out = append(out, k.CreationEntry)
		}
	}
	return out
}
