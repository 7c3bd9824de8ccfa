package provenance

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/hsmstore"
)

func tampered(format string, args ...any) error {
	return fmt.Errorf("%w: %s", audit.ErrTampered, fmt.Sprintf(format, args...))
}

// Entry reads one entry, and decodes it.
func (r *Records) Entry(ctx context.Context, index uint64) (whyapi.Entry, audit.Leaf, error) {
	e := whyapi.Entry{Index: index}
	err := r.db.Leaves(ctx, index, index+1, func(_ uint64, raw []byte) error {
		e.Leaf = bytes.Clone(raw)
		return nil
	})
	if err != nil {
		return e, audit.Leaf{}, err
	}

	leaf, err := audit.DecodeLeaf(e.Leaf)
	if err != nil && !errors.Is(err, audit.ErrNewer) {
		return e, leaf, tampered("entry %d: %v", index, err)
	}
	return e, leaf, err
}

// closing returns the entry that closes an intent. The leaf is zero while the intent is open.
func (r *Records) closing(ctx context.Context, intent uint64) (uint64, audit.Leaf, error) {
	index, err := r.db.Uses().Closing(ctx, intent)
	if errors.Is(err, audit.ErrNotFound) {
		return 0, audit.Leaf{}, nil
	}
	if err != nil {
		return 0, audit.Leaf{}, err
	}

	_, leaf, err := r.Entry(ctx, index)
	return index, leaf, err
}

// use reads the two entries of a use with what belongs to any intent, and returns that decoded too.
func (r *Records) use(ctx context.Context, intent, done uint64) (use *whyapi.Use, leaf audit.Leaf, err error) {
	use = &whyapi.Use{}
	if use.Intent, leaf, err = r.Entry(ctx, intent); err != nil {
		return nil, leaf, err
	}
	if use.Done, _, err = r.Entry(ctx, done); err != nil {
		return nil, leaf, err
	}

	if use.Openings, err = r.Openings(ctx, intent); err != nil {
		return nil, leaf, err
	}
	if use.Approvals, err = r.approvals(ctx, leaf); err != nil {
		return nil, leaf, err
	}

	return use, leaf, nil
}

// Openings returns the personal values of an entry that have not been erased. They are not checked against it.
func (r *Records) Openings(ctx context.Context, index uint64) (all []whyapi.Opening, err error) {
	err = r.db.Openings(ctx, audit.OpeningsAt(index), func(s audit.StoredOpenings) error {
		for _, o := range s.Openings {
			all = append(all, whyapi.Opening{
				Entry: s.Index, Tag: uint16(o.Tag), Salt: o.Salt[:], Value: bytes.Clone(o.Value), RetainUntil: s.RetainUntil,
			})
		}
		return nil
	})
	return all, err
}

// keyWhere finds a key in any state, even a destroyed one. Errors: audit.ErrNotFound.
func (r *Records) keyWhere(ctx context.Context, wanted func(hsmstore.KeyRecord) bool) (hsmstore.KeyRecord, error) {
	all, err := r.db.Cluster().Keys(ctx)
	if err != nil {
		return hsmstore.KeyRecord{}, err
	}

	at := slices.IndexFunc(all, wanted)
	if at < 0 {
		return hsmstore.KeyRecord{}, audit.ErrNotFound
	}
	return all[at], nil
}

// keyWithHash finds a key by the SHA-256 of its SPKI. Errors: audit.ErrNotFound.
func (r *Records) keyWithHash(ctx context.Context, hash [32]byte) (hsmstore.KeyRecord, error) {
	return r.keyWhere(ctx, func(k hsmstore.KeyRecord) bool { return sha256.Sum256(k.SPKI) == hash })
}

// keyOf finds the key of an intent.
func (r *Records) keyOf(ctx context.Context, index uint64, intent audit.Leaf) (hsmstore.KeyRecord, error) {
	hash, _ := intent.Hash(audit.TagKey)
	key, err := r.keyWithHash(ctx, hash)
	if errors.Is(err, audit.ErrNotFound) {
		return key, tampered("the database lacks the key of entry %d", index)
	}
	return key, err
}

// searchChunk is how many entries a search reads before it lets other searches have their turn.
const searchChunk = 4096

// search reads the log backwards, down to the creation of a key, for an entry that has one of some hashes and is wanted. It reads the
// archive too. Errors: audit.ErrNotFound.
func (r *Records) search(ctx context.Context, key hsmstore.KeyRecord, hashes [][]byte, wanted func(audit.Leaf) bool) (uint64, error) {
	head, err := r.db.Head(ctx)
	if err != nil {
		return 0, err
	}

	found := uint64(audit.NoIndex)
	inspect := func(at uint64, raw []byte) error {
		// Looking at the bytes first spares the decoding of nearly all entries.
		if !slices.ContainsFunc(hashes, func(h []byte) bool { return bytes.Contains(raw, h) }) {
			return nil
		}

		candidate, err := audit.DecodeLeaf(raw)
		if err == nil && wanted(candidate) {
			found = at
		}
		return err
	}

	for to := head.Size; to > key.CreationEntry; {
		from := max(key.CreationEntry, to-min(to, searchChunk))
		if err := r.db.Searched().Leaves(ctx, from, to, inspect); err != nil {
			return 0, fmt.Errorf("searching the audit log: %w", err)
		}
		if found != audit.NoIndex {
			return found, nil
		}
		to = from
	}

	return 0, audit.ErrNotFound
}

// addProofs adds the newest checkpoint to an answer, and the inclusion proofs of its entries that the checkpoint covers.
func (r *Records) addProofs(ctx context.Context, answer *whyapi.Answer) error {
	genesis, _, err := r.Entry(ctx, 0)
	if err != nil {
		return err
	}
	tree := &whyapi.Tree{Genesis: genesis.Leaf}
	answer.Tree = tree

	tree.Checkpoint, err = r.db.LastCheckpoint(ctx)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}

	// The keys are read after the checkpoint, so that the key that has signed it is among them.
	keys, err := r.db.Cluster().Keys(ctx)
	if err != nil {
		return err
	}
	for _, index := range hsmstore.CheckpointKeyEntries(keys) {
		e, _, err := r.Entry(ctx, index)
		if err != nil {
			return fmt.Errorf("reading the entry of a checkpoint key: %w", err)
		}
		tree.KeyEntries = append(tree.KeyEntries, e)
	}

	checkpoint, err := record.OpenCheckpoint(ctx, *tree)
	if err != nil {
		return err
	}

	if err := r.prove(ctx, &answer.Use.Done, checkpoint.Size); err != nil {
		return err
	}
	if answer.Use.Policy == nil {
		return nil
	}
	return r.prove(ctx, &answer.Use.Policy.Entry, checkpoint.Size)
}

func (r *Records) prove(ctx context.Context, e *whyapi.Entry, treeSize uint64) error {
	if e.Index >= treeSize {
		return nil
	}

	proof, err := audit.Proof(ctx, r.db, e.Index, treeSize)
	if err != nil {
		return err
	}
	for _, hash := range proof {
		e.Proof = append(e.Proof, hash[:])
	}

	return nil
}
