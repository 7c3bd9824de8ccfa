package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Where history is archived, a worker closes its journal when it is full, and continues in a new file under the same name. After its head,
// the new file has a [KindContinues] record, and then everything that the worker and the readers need of the earlier records.

// PartRecords is how many records fill a file: 3.9 MB.
const PartRecords = 32768

// KeptBySigner returns how long a signer keeps a closed part, given the setting archive.after. It is a month at least, so that an
// intruder in the server cannot erase what they have signed before anybody has looked.
func KeptBySigner(archiveAfter time.Duration) time.Duration {
	return max(archiveAfter, 30*24*time.Hour)
}

const partSuffix = ".part-"

// PartName returns the name of a closed part of a journal, given the number of records in the parts before it.
func PartName(path string, before uint64) string {
	return fmt.Sprintf("%s%s%016d", path, partSuffix, before)
}

// Parts returns the closed parts of a journal, oldest first.
func Parts(path string) ([]string, error) {
	files, err := os.ReadDir(filepath.Dir(path))
	if err != nil {
		return nil, err
	}

	current, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	var parts []string
	for _, f := range files {
		if !strings.HasPrefix(f.Name(), filepath.Base(path)+partSuffix) {
			continue
		}

		st, err := f.Info()
		if errors.Is(err, fs.ErrNotExist) { // the part was archived meanwhile
			continue
		}
		if err != nil {
			return nil, err
		}

		// A part gets its name just before the journal is replaced. Until then both names are the same file, which is not closed.
		if !os.SameFile(st, current) {
			parts = append(parts, filepath.Join(filepath.Dir(path), f.Name()))
		}
	}

	return parts, nil
}

// Before returns how many records of a journal, heads aside, are in the parts before a file.
func Before(f io.ReaderAt) (uint64, error) {
	first, err := continuation(f)
	return first.Number, err
}

// continuation returns the [KindContinues] record of a file; zero if it is the first.
func continuation(f io.ReaderAt) (Record, error) {
	var second [RecordSize]byte
	_, err := f.ReadAt(second[:], RecordSize)
	if errors.Is(err, io.EOF) {
		return Record{}, nil
	}
	if err != nil {
		return Record{}, fmt.Errorf("reading worker journal: %w", err)
	}

	if r := Decode(second[:]); r.Kind == KindContinues {
		return r, nil
	}
	return Record{}, nil
}

// Position returns how many records a journal has had in all its parts, heads aside.
func Position(path string) (uint64, error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer f.Close()

	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0, err
	}

	before, err := Before(f)
	if err != nil {
		return 0, err
	}

	n, err := Written(f, size)
	return before + uint64(max(n-1, 0)), err
}

// Reach returns the size of the smallest audit log that has all entries which a file is about. It verifies the chain.
func Reach(path string) (uint64, error) {
	u := NewUses(path)
	err := u.Read(nil)
	return u.reach, err
}

// Carry returns the records with which the next file begins: a summary of everything that the worker and the readers need of the earlier
// parts. If a recovery has given up the checkpoints up to the position givenUp, size is the size from which the audit log continued, and
// takes their place.
func Carry(path string, givenUp, size uint64) ([]Record, error) {
	const randoms = 64 // the random bytes of this many starts are carried over
	var random []Record
	newest := map[Record]Record{} // by kind and key

	u := NewUses(path)
	u.visit = func(r Record) {
		switch {
		case r.Kind == KindRandom:
			random = append(random[max(0, len(random)-randoms+1):], r)
		case r.Kind == KindCheckpoint && u.before+r.Seq <= givenUp:
			newest[Record{Kind: r.Kind, Key: r.Key}] = Record{Kind: r.Kind, Key: r.Key, Number: size}
		case r.Kind == KindCheckpoint, r.Kind == KindBinding:
			newest[Record{Kind: r.Kind, Key: r.Key}] = r
		}
	}

	if err := u.Read(nil); err != nil {
		return nil, err
	}

	out := []Record{{Kind: KindContinues, SHA256: u.chain, Number: u.before + u.next - 1}, {Kind: KindReached, Number: u.reach}}
	for _, r := range newest {
		out = append(out, r)

		// A reader counts the carried record as a use, so the carried total must be one less.
		if r.Kind == KindCheckpoint {
			u.exempt[r.Key]--
		}
	}

	for key, n := range u.exempt {
		out = append(out, Record{Kind: KindCounted, Key: key, Number: n})
	}

	if u.interrupted {
		out = append(out, Record{Kind: KindInterrupted})
	}

	return append(out, random...), nil
}
