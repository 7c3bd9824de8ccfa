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

// lineKey returns the verifier of a line's key, which leaf 0 or the leaf of its generation names.
func (c *Checkpointer) lineKey(ctx context.Context, line *CheckpointLine) (*noteVerifier, error) {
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

// addCheckpointKey registers a checkpoint key whose generation a leaf records under a grant of the officers. Keys generated
// at genesis are recorded in leaf 0.
func (l *Ledger) addCheckpointKey(ctx context.Context, index uint64) (spki []byte, err error) {
	leaf, err := l.Leaf(ctx, index)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, fmt.Errorf("reading the entry of a checkpoint key: %w", err)
	}

	before, err := l.Leaf(ctx, max(index, 1)-1)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return nil, fmt.Errorf("reading the entry before that of a checkpoint key: %w", err)
	}

	l.mu.Lock()
	defer l.mu.Unlock()

	if spki = generatedCheckpointKey(leaf, l.grant); spki == nil {
		return nil, fmt.Errorf("%w: leaf %d does not record the generation of a checkpoint key under a grant of the officers",
			ErrTampered, index)
	}

	if !slices.ContainsFunc(l.keys, func(k []byte) bool { return bytes.Equal(k, spki) }) {
		l.keys = append(slices.Clone(l.keys), spki)
	}
	if named, _ := before.Get(TagSPKI); before.Op == OpReplace && bytes.Equal(named, spki) {
		l.replaced = max(l.replaced, index-1)
	}

	return spki, nil
}

// Replaced returns the index of the newest OpReplace leaf, or 0. The generation of its checkpoint key is the next leaf.
func (l *Ledger) Replaced() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.replaced
}

// generatedCheckpointKey returns the checkpoint key (SPKI DER) that a leaf says was generated under a grant other than that
// of genesis; nil if it says something else.
func generatedCheckpointKey(leaf Leaf, genesis [32]byte) []byte {
	spki, _ := leaf.Get(TagSPKI)
	hash, _ := leaf.Hash(TagKey)
	purpose, _ := leaf.Uint(TagPurpose)
	grant, granted := leaf.Hash(TagGrant)
	if leaf.Kind != KindEvent || leaf.Op != OpKeyGenerate || Purpose(purpose) != PurposeCheckpoint || sha256.Sum256(spki) != hash ||
		!granted || grant == genesis {
		return nil
	}
	return spki
}

// CheckpointKeys reads who signs the checkpoints of a ledger: the keys (SPKI DER) of leaf 0, then those that the leaves show
// were generated later, under the officers' grants. It trusts the stored leaves; package verify does not.
func CheckpointKeys(ctx context.Context, r Reader, births []uint64) (id LedgerID, origin string, keys [][]byte, err error) {
	var genesis [32]byte
	err = r.Leaves(ctx, 0, 1, func(_ uint64, b []byte) error {
		g, o, spkis, err := OpenGenesis(b)
		acts, _ := g.Get(TagActs)
		id, origin, keys, genesis = g.Ledger, o, spkis, GenesisGrant(acts)
		return err
	})
	if err != nil {
		return id, "", nil, fmt.Errorf("%w: leaf 0: %w", ErrTampered, err)
	}

	for _, index := range births {
		err := r.Leaves(ctx, index, index+1, func(_ uint64, b []byte) error {
			leaf, err := DecodeLeaf(b)
			if err != nil {
				return err
			}
			if spki := generatedCheckpointKey(leaf, genesis); spki != nil {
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
