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

// proveKeys loads pending keys into the workers, and has every copy sign a proof through the signing path. A key's new state commits with
// the done entry of its last proof, so no crash leaves a usable key with an unproved copy.
func (lc *Lifecycle) proveKeys(ctx context.Context, grant *admin.Grant, pending []*pendingKey) ([]*Key, error) {
	keys := make([]*Key, len(pending))
	for i, pk := range pending {
		k, err := newKey(lc.signingPath, pk.rec)
		if err != nil {
			return nil, fmt.Errorf("key %q: %w", pk.spec.Name, err)
		}
		lc.keys.put(k)
		keys[i] = k
	}

	// A ceremony process made the keys, but the workers sign the proofs. So a proof also shows that a worker can find and use its
	// copy.
	if err := lc.cluster.reloadKeys(ctx); err != nil {
		return nil, err
	}
	if err := lc.cluster.awaitKeysVisible(ctx, pending); err != nil {
		return nil, err
	}

	for i, pk := range pending {
		if pk.finalState == "" {
			pk.finalState = KeyUsable
		}

		for j, m := range pk.hsms {
			var last []audit.RowChange
			if j == len(pk.hsms)-1 {
				last = append(last, record.SetKeyState{ID: pk.rec.ID, From: []KeyState{KeyUnproved}, To: pk.finalState})
			}

			proof := lc.signingPath.proveOn
			if m.native() {
				proof = lc.signingPath.proveNative
			}
			if err := proof(ctx, grant, keys[i], m, last...); err != nil {
				return nil, fmt.Errorf("proving key %q on HSM %s: %w", pk.spec.Name, m.cfg.Name, err)
			}
		}

		keys[i].setState(pk.finalState)
	}

	return keys, nil
}

const (
	// nativeProofs is how many consecutive proofs show that the nodes of a vendor's cluster know a key: each signature may be
	// made by another node.
	nativeProofs = 3
)

// proveNative proves a new key on a vendor's cluster, whose nodes learn of it one by one. It repeats the proof until nativeProofs in a row
// have passed. The rows p commit with the last proof.
func (dr *signingPath) proveNative(ctx context.Context, grant *admin.Grant, k *Key, m *hsm, p ...audit.RowChange) error {
	ctx, cancel := context.WithTimeout(ctx, protocol.NativeTimeout)
	defer cancel()

	for good := 0; ; {
		var last []audit.RowChange
		if good == nativeProofs-1 {
			last = p
		}

		err := dr.proveOn(ctx, grant, k, m, last...)
		if err == nil {
			good++
			if good == nativeProofs {
				return nil
			}
			continue
		}
		if !errors.Is(err, ErrUnavailable) && !errors.Is(err, errUnusable) {
			return err
		}

		// Some node does not know the key yet, so the count starts again.
		good = 0
		select {
		case <-time.After(protocol.NativePause):
		case <-ctx.Done():
			err = fmt.Errorf("the nodes behind the module did not all know the key within %v: %w", protocol.NativeTimeout, err)
			return m.withHintOnMLDSA(err)
		}

		if err := dr.cluster.reloadKeys(ctx); err != nil {
			return err
		}
	}
}

// proveOn has one HSM sign a random challenge with a key. It goes through the signing path like any signature, which verifies the result
// with the pinned public key. The rows p commit with the done entry. grant may be nil.
func (dr *signingPath) proveOn(ctx context.Context, grant *admin.Grant, k *Key, m *hsm, p ...audit.RowChange) error {
	m.mu.Lock()
	why := m.unusable[k.id]
	m.mu.Unlock()
	if why != "" {
		return fmt.Errorf("%w: %s", errUnusable, why)
	}

	// The challenge names the audit log, the key and the token, and is random. So no other signature can pass for this proof.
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

// provedRegularly reports whether routine checks have a key sign a proof. They leave out probe keys, which sign all the time, and keys that
// sign only in ceremonies, such as a root's or an offline HSM's.
func (dr *signingPath) provedRegularly(k *Key) bool {
	if !k.usable() || k.purpose == audit.PurposeProbe {
		return false
	}
	if dr.cluster.offlineHolder(k) != nil {
		return false
	}
	return dr.ceremonyOnly == nil || !dr.ceremonyOnly(k.name)
}
