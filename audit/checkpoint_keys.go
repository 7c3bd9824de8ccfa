package audit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
)

func (l *Ledger) checkpointKeys() [][]byte {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.keys
}

// verifierFor returns the verifier for the key of a line. The signer's word is not enough: entry 0, or the entry that generated
// the key, must name it.
func (c *Checkpointer) verifierFor(ctx context.Context, line *CheckpointLine) (*noteVerifier, error) {
	l := c.ledger
	known := func(k []byte) bool { return bytes.Equal(k, line.SPKI) }
	if !slices.ContainsFunc(l.checkpointKeys(), known) {
		spki, err := l.addCheckpointKey(ctx, line.CreationEntry)
		if err != nil {
			return nil, err
		}
		if !known(spki) {
			return nil, fmt.Errorf("%w: leaf %d records the generation of another checkpoint key", ErrTampered, line.CreationEntry)
		}
	}

	return newNoteVerifier(l.Origin(), line.SPKI)
}

// addCheckpointKey registers the checkpoint key that the entry at index generated under a grant of the officers, and returns it.
// It is not for the keys of genesis, which entry 0 lists.
func (l *Ledger) addCheckpointKey(ctx context.Context, index uint64) (spki []byte, err error) {
	leaf, err := l.Leaf(ctx, index)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, fmt.Errorf("reading the entry of a checkpoint key: %w", err)
	}

	// If the key was generated for a replacement of lost HSMs, the previous entry is that replacement.
	before, err := l.Leaf(ctx, max(index, 1)-1)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, fmt.Errorf("reading the entry before that of a checkpoint key: %w", err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if spki = GeneratedCheckpointKey(leaf, l.genesisGrant); spki == nil {
		return nil, fmt.Errorf("%w: leaf %d does not record the generation of a checkpoint key under a grant of the officers",
			ErrTampered, index)
	}

	// Readers use the slice without the lock, so it is copied on write.
	if !slices.ContainsFunc(l.keys, func(k []byte) bool { return bytes.Equal(k, spki) }) {
		l.keys = append(slices.Clone(l.keys), spki)
	}
	if named, _ := before.Get(TagSPKI); before.Op == OpReplace && bytes.Equal(named, spki) {
		l.replaced = max(l.replaced, index-1)
	}

	return spki, nil
}

// Replaced returns the index of the newest replacement of lost HSMs (OpReplace), or 0. The next entry generates its checkpoint
// key.
//
// The server and "audit verify" accept any replacement that is in their database, so only the journals and anchors expose a forged one;
// "audit verify" prints the number of replacements. chancery-verify demands --replacement-key instead. A lost HSM that turns up again
// still has its checkpoint key. If that is a key of entry 0, a proof bundle, manifest or transcript that it signs still verifies, and
// only a full export shows that the key has been retired.
func (l *Ledger) Replaced() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.replaced
}

// GeneratedCheckpointKey returns the checkpoint key (SPKI DER) that an entry generated under a grant of the officers, or nil if
// the entry says anything else. The grant of genesis does not count, because no officer signed it.
func GeneratedCheckpointKey(leaf Leaf, genesis [32]byte) []byte {
	spki, _ := leaf.Get(TagSPKI)
	hash, _ := leaf.Hash(TagKey)
	purpose, _ := leaf.Uint(TagPurpose)
	grant, granted := leaf.Hash(TagGrant)

	generatesKey := leaf.Kind == KindEvent && leaf.Op == OpKeyGenerate
	if !generatesKey || Purpose(purpose) != PurposeCheckpoint {
		return nil
	}

	byOfficers := granted && grant != genesis
	if !byOfficers || sha256.Sum256(spki) != hash {
		return nil
	}

	return spki
}

// CheckpointKeys returns the keys (SPKI DER) that sign an audit log's checkpoints: the keys of entry 0, then the keys that the entries at
// keyEntries generated under grants of the officers. It trusts the stored entries, which package integrity does not.
//
// One stolen checkpoint key and write access to the database are enough to fork the log. The key of a removed HSM can fork only the
// time before its removal. Anchors, the workers' journals and checkpoints that others have kept expose the fork.
func CheckpointKeys(ctx context.Context, r Reader, keyEntries []uint64) (id LedgerID, origin string, keys [][]byte, err error) {
	var genesis [32]byte
	err = r.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error {
		g, o, spkis, err := OpenGenesis(b)
		acts, _ := g.Get(TagActs)
		id = g.Ledger
		origin = o
		keys = spkis
		genesis = GenesisGrant(acts)
		return err
	})
	if err != nil {
		return id, "", nil, fmt.Errorf("%w: leaf 0: %w", ErrTampered, err)
	}

	for _, index := range keyEntries {
		err := r.Leaves(ctx, index, index+1, func(_ uint64, b []byte) error {
			leaf, err := DecodeLeaf(b)
			if err != nil {
				return err
			}
			if spki := GeneratedCheckpointKey(leaf, genesis); spki != nil {
				keys = append(keys, bytes.Clone(spki))
			}
			return nil
		})
		if err != nil {
			return id, "", nil, fmt.Errorf("reading the entry of a checkpoint key: %w", err)
		}
	}

	return id, origin, keys, nil
}
