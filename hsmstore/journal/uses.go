package journal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Uses counts, from a worker's journal, the uses of keys that have no intent. It resumes where it stopped.
type Uses struct {
	path  string
	next  uint64 // record to be read next
	chain [32]byte
	token [32]byte // SHA-256 of the token's serial number
	uses  map[[32]byte]uint64
	under map[underIntent]uint64

	before  uint64 // records in earlier parts
	earlier uint64 // intents below this one may have records there
	reach   uint64
	visit   func(Record) // may be nil
}

type underIntent struct {
	key    [32]byte
	intent uint64
}

// NewUses returns an empty counter.
func NewUses(path string) *Uses { return &Uses{path: path} }

// Read reads new records. Uses under an intent are counted only for the intents in lost. A missing journal is empty; one that
// became shorter, or breaks its chain, wraps [ErrDamaged].
func (u *Uses) Read(lost map[uint64]bool) error {
	f, err := os.Open(u.path)
	if errors.Is(err, fs.ErrNotExist) && u.next == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return err
	}
	written, err := Written(f, st.Size())
	if err != nil {
		return err
	}
	if before := Before(f); u.next > 0 && before >= u.before+u.next-1 && before > u.before { // the worker has begun a new part
		*u = Uses{path: u.path}
	}
	size := written * RecordSize
	if size < int64(u.next)*RecordSize {
		return fmt.Errorf("%w: %s was truncated to %d records, there were %d", ErrDamaged, u.path, size/RecordSize, u.next)
	}
	in := io.NewSectionReader(f, int64(u.next)*RecordSize, size-int64(u.next)*RecordSize)
	buf := make([]byte, 1024*RecordSize)
	for {
		n, err := io.ReadFull(in, buf)
		for b := buf[:n]; len(b) >= RecordSize; b = b[RecordSize:] {
			if err := u.add(b[:RecordSize], lost); err != nil {
				return err
			}
		}
		switch {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return nil
		case err != nil:
			return fmt.Errorf("reading worker journal: %w", err)
		}
	}
}

func (u *Uses) add(raw []byte, lost map[uint64]bool) error {
	r := Decode(raw)
	if r.Seq != u.next || r.Chain != chainHash(u.chain, raw[:88]) {
		return fmt.Errorf("%w: %s breaks at record %d", ErrDamaged, u.path, u.next)
	}
	switch {
	case u.next == 0:
		u.token, u.uses, u.under = r.SHA256, map[[32]byte]uint64{}, map[underIntent]uint64{}
	case r.Kind == KindCheckpoint || r.Kind == KindProbe:
		u.uses[r.Key] += 1 + uint64(r.More)
	case r.Kind == KindIntent && lost[r.Number]:
		u.under[underIntent{r.Key, r.Number}] += 1 + uint64(r.More)
	case r.Kind == KindContinues:
		u.before = r.Number
	case r.Kind == KindReached:
		u.earlier, u.reach = r.Number, r.Number
	case r.Kind == KindCounted:
		u.uses[r.Key] += r.Number
	}
	if r.Kind == KindIntent {
		u.reach = max(u.reach, r.Number+1)
	}
	if u.visit != nil {
		u.visit(r)
	}
	u.next, u.chain = u.next+1, r.Chain
	return nil
}

// Exempt reports how often a key was used for checkpoints and probes; known is false if the journal is not that of the token.
func (u *Uses) Exempt(token string, key [32]byte) (n uint64, known bool) {
	if u.uses == nil || u.token != sha256.Sum256([]byte(token)) {
		return 0, false
	}
	return u.uses[key], true
}

// Under reports how often a key was used under an intent that was among lost; known is false if an earlier part may have some of
// these uses.
func (u *Uses) Under(token string, key [32]byte, intent uint64) (n uint64, known bool) {
	if u.token != sha256.Sum256([]byte(token)) {
		return 0, true
	}
	return u.under[underIntent{key, intent}], intent >= u.earlier
}
