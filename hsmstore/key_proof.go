package hsmstore

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/record"
)

// prove has every copy sign a challenge through the door; a key becomes usable with its last proof.
func (lc *Lifecycle) prove(ctx context.Context, grant *admin.Grant, pending []*pendingKey) ([]*Key, error) {
	keys := make([]*Key, len(pending))
	for i, b := range pending {
		k, err := newKey(lc.door, b.rec)
		if err != nil {
			return nil, fmt.Errorf("key %q: %w", b.spec.Name, err)
		}
		lc.keys.put(k)
		keys[i] = k
	}

	if err := lc.cluster.reloadKeys(ctx); err != nil {
		return nil, err
	}
	if err := lc.cluster.awaitKeysVisible(ctx, pending); err != nil {
		return nil, err
	}

	for i, b := range pending {
		if b.becomes == "" {
			b.becomes = KeyUsable
		}

		for j, m := range b.members {
			var last []audit.Projection
			if j == len(b.members)-1 {
				last = append(last, record.SetKeyState{ID: b.rec.ID, From: []KeyState{KeyUnproved}, To: b.becomes})
			}

			proof := lc.door.proveOn
			if m.native() {
				proof = lc.door.proveNative
			}
			if err := proof(ctx, grant, keys[i], m, last...); err != nil {
				return nil, fmt.Errorf("proving key %q on member %s: %w", b.spec.Name, m.cfg.Name, err)
			}
		}

		keys[i].setState(b.becomes)
	}

	return keys, nil
}

const (
	// nativeProofs is how many consecutive proofs show that the nodes of a vendor's cluster know a key: each signature may be
	// made by another node.
	nativeProofs = 3
)

// proveNative waits until the vendor's nodes know a fresh key: it is looked for and challenged until enough signatures in a
// row were made. p commits with the last one.
func (dr *door) proveNative(ctx context.Context, grant *admin.Grant, k *Key, m *member, p ...audit.Projection) error {
	ctx, cancel := context.WithTimeout(ctx, protocol.NativeTimeout)
	defer cancel()

	for good := 0; ; {
		var last []audit.Projection
		if good == nativeProofs-1 {
			last = p
		}

		err := dr.proveOn(ctx, grant, k, m, last...)
		if err == nil {
			if good++; good == nativeProofs {
				return nil
			}
			continue
		}
		if !errors.Is(err, ErrUnavailable) && !errors.Is(err, errUnusable) {
			return err
		}

		good = 0
		select {
		case <-time.After(protocol.NativePause):
		case <-ctx.Done():
			return fmt.Errorf("the nodes behind the module did not all know the key within %v: %w", protocol.NativeTimeout, err)
		}

		if err := dr.cluster.reloadKeys(ctx); err != nil {
			return err
		}
	}
}

func (dr *door) proveOn(ctx context.Context, grant *admin.Grant, k *Key, m *member, p ...audit.Projection) error {
	m.mu.Lock()
	why := m.bad[k.id]
	m.mu.Unlock()
	if why != "" {
		return fmt.Errorf("%w: %s", errUnusable, why)
	}

	var nonce [32]byte
	rand.Read(nonce[:])
	text := keyuse.ProofText(dr.ledger.ID(), k.spkiHash, m.status().Serial, nonce)
	op, err := k.begin(ctx, SignRequest{Op: audit.OpKeyProof, Message: text, Requester: "ceremony", Grant: grant.Hash(), MaxAttempts: 1}, m)
	if err != nil {
		return err
	}
	defer op.Close()

	sig, err := op.SignMessage(nil, text, k.alg.Hash)
	if err != nil {
		return err
	}

	// The artefact of a proof is text and signature together.
	_, err = op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(append(text[:len(text):len(text)], sig...))}, p...)
	return err
}

// provedRegularly reports whether a key is proved regularly: a root signs in ceremonies only, and probe keys are exercised all the
// time.
func (dr *door) provedRegularly(k *Key) bool {
	return k.usable() && k.purpose != audit.PurposeProbe && dr.cluster.offlineHolder(k) == nil &&
		!(dr.ceremonyOnly != nil && dr.ceremonyOnly(k.name))
}
