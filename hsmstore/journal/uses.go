package journal

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// Uses counts the uses of keys in a worker's journal, and verifies its chain on the way. It counts all checkpoints and probes, and the uses
// under selected intents. Each Read continues where the last Read stopped.
//
// A power cut can lose the last records of a journal, though never the record of a checkpoint or a probe. The journal notes this, or that
// its worker was killed, when the HSM is next up. Each signature that a crash has interrupted until then counts with all its allowed
// attempts, so compare counts only afterwards. Probes are counted in advance, up to 1,024 too many for each start; only the probe key,
// which signs nothing else, could be used that often unnoticed. Somebody who has the user PIN and can write the journal can hide signatures
// by the checkpoint and probe keys. Nothing reports a journal that root has removed.
type Uses struct {
	path   string
	next   uint64                 // record to be read next
	chain  [32]byte               // of the last record that was read
	token  [32]byte               // SHA-256 of the token's serial number
	exempt map[[32]byte]uint64    // checkpoints and probes, by key
	under  map[underIntent]uint64 // uses under the selected intents

	before      uint64       // records in earlier parts
	continues   [32]byte     // the chain of the last of them
	joined      bool         // under includes the previous part
	unreadBelow uint64       // intents below this one may have records that are lost, or in parts that were not read
	interrupted bool         // no intent has followed the last KindInterrupted, so any intent may have lost records
	reach       uint64       // see [Reach]
	visit       func(Record) // may be nil
}

type underIntent struct {
	key    [32]byte
	intent uint64
}

// NewUses returns an empty counter.
func NewUses(path string) *Uses { return &Uses{path: path} }

// Read reads new records. Uses under an intent are counted only for the intents in lost, also in the closed parts that are still here. A
// missing journal is empty; a journal that became shorter, or breaks its chain, wraps [ErrDamaged].
func (u *Uses) Read(lost map[uint64]bool) error {
	f, err := os.Open(u.path)
	if errors.Is(err, fs.ErrNotExist) && u.next == 0 {
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}
	defer f.Close()

	end, err := Before(f)
	if err != nil {
		return err
	}

	if len(lost) > 0 && end > u.before {
		parts, err := Parts(u.path)
		if err != nil {
			return fmt.Errorf("reading worker journal: %w", err)
		}
		for _, part := range parts {
			if err := u.readPart(part, end, lost); err != nil {
				return err
			}
		}
	}

	return u.readFile(f, lost)
}

// readPart reads a closed part, unless the counter is past it or it begins at the position end or later.
func (u *Uses) readPart(part string, end uint64, lost map[uint64]bool) error {
	f, err := os.Open(part)
	if errors.Is(err, fs.ErrNotExist) { // the part was archived meanwhile
		return nil
	}
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}
	defer f.Close()

	before, err := Before(f)
	if err != nil || before < u.before || before >= end {
		return err
	}

	return u.readFile(f, lost)
}

// beginPart resets the counter for a later file, whose first records repeat the counts of checkpoints and probes. They do not
// repeat the uses under intents, so those are kept, unless records are missing between the two files.
func (u *Uses) beginPart(first Record) {
	if first.SHA256 != u.chain {
		*u = Uses{path: u.path}
		return
	}
	*u = Uses{path: u.path, joined: true, under: u.under, unreadBelow: u.unreadBelow}
}

func (u *Uses) readFile(f *os.File, lost map[uint64]bool) error {
	st, err := f.Stat()
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}

	written, err := Written(f, st.Size())
	if err != nil {
		return err
	}

	first, err := continuation(f)
	if err != nil {
		return err
	}

	// The worker may have closed the file that was read last, so that this is a later file.
	followsWhatWasRead := u.next > 0 && first.Number >= u.before+u.next-1
	if followsWhatWasRead && first.Number > u.before {
		u.beginPart(first)
	}

	// A journal only grows, so a journal that is shorter than what was read before has lost records.
	size := written * RecordSize
	if size < int64(u.next)*RecordSize {
		return fmt.Errorf("%w: %s was truncated to %d records, there were %d", ErrDamaged, f.Name(), size/RecordSize, u.next)
	}

	in := io.NewSectionReader(f, int64(u.next)*RecordSize, size-int64(u.next)*RecordSize)
	buf := make([]byte, 1024*RecordSize)
	for {
		n, err := io.ReadFull(in, buf)
		for b := buf[:n]; len(b) >= RecordSize; b = b[RecordSize:] {
			if !u.add(b[:RecordSize], lost) {
				return fmt.Errorf("%w: %s breaks at record %d", ErrDamaged, f.Name(), u.next)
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

// add counts a record, and reports whether it continues the chain.
func (u *Uses) add(raw []byte, lost map[uint64]bool) bool {
	r := Decode(raw)
	if r.Seq != u.next || r.Chain != chainHash(u.chain, raw[:88]) {
		return false
	}

	switch {
	case u.next == 0:
		u.token = r.SHA256
		u.exempt = map[[32]byte]uint64{}
		if !u.joined {
			u.under = map[underIntent]uint64{}
		}
	case r.Kind == KindCheckpoint || r.Kind == KindProbe:
		u.exempt[r.Key] += 1 + uint64(r.More)
	case r.Kind == KindIntent && lost[r.Number]:
		u.under[underIntent{r.Key, r.Number}] += 1 + uint64(r.More)
	case r.Kind == KindContinues:
		u.before = r.Number
		u.continues = r.SHA256
	case r.Kind == KindReached:
		u.reach = r.Number
		if !u.joined {
			u.unreadBelow = r.Number
		}
	case r.Kind == KindCounted:
		u.exempt[r.Key] += r.Number
	case r.Kind == KindInterrupted:
		u.interrupted = true
	}

	if r.Kind == KindIntent {
		u.reach = max(u.reach, r.Number+1)
	}

	// A power cut also stops the server, so the first intent after it is later than all intents whose records were lost.
	if r.Kind == KindIntent && u.interrupted {
		u.unreadBelow = max(u.unreadBelow, r.Number)
		u.interrupted = false
	}
	if u.visit != nil {
		u.visit(r)
	}

	u.next++
	u.chain = r.Chain
	return true
}

// Exempt reports how often a key was used for checkpoints and probes; known is false if the journal does not belong to the token.
func (u *Uses) Exempt(token string, key [32]byte) (n uint64, known bool) {
	if u.exempt == nil || u.token != sha256.Sum256([]byte(token)) {
		return 0, false
	}
	return u.exempt[key], true
}

// Under reports how often a key was used under an intent that was among lost; known is false if some of these uses may be in a
// part that is no longer here, or may have been lost in a power cut.
func (u *Uses) Under(token string, key [32]byte, intent uint64) (n uint64, known bool) {
	if u.token != sha256.Sum256([]byte(token)) {
		return 0, true
	}
	return u.under[underIntent{key, intent}], intent >= u.unreadBelow && !u.interrupted
}
