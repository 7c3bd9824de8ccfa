// Package journal defines and reads a signing worker's journal: a hash-chained, append-only file in which the worker notes every
// use of a key before it calls the HSM. It is a witness outside the database, which shows a rollback and counts the signatures
// that have no intent. Only the worker writes it.
//
// The journals are kept with the audit log's other outside witnesses and not with the tokens, so that one folder on a different disk from
// the database holds them all. journal.go has the format, details.go and scan.go what was signed, uses.go the counting, and
// parts.go the rotation of full files.
package journal

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
)

// The worker's journal is its own account of every use of a key, written before the HSM is called. Records have a fixed size
// and form a hash chain:
//
//	record = seq u64 ‖ more u32 ‖ kind u32 ‖ key 32 ‖ sha256 32 ‖ number u64 ‖ chain 32
//	chain  = SHA-256(chain of the previous record ‖ the first 88 bytes)
//
// Record 0 is the head: seq 0, kind 0, key = the text "chancery/worker-journal/v1\n",
// sha256 = SHA-256(token serial), and a chain that starts from 32 zeros.
//
// Checkpoints and probes are counted nowhere else, so their records are flushed before the HSM is called. A use under an intent costs one
// write(2) and no fsync, and a power cut can lose its record. The next worker then finds no [KindEnded], and says so with
// [KindInterrupted]. For the intents up to there, the audit log alone is the authority.

// RecordSize is the size of every record in bytes.
const (
	RecordSize = 8 + 8 + 32 + 32 + 8 + 32
	magic      = "chancery/worker-journal/v1\n"
)

// Kind says what a record's number means.
type Kind uint8

// The kinds of journal records.
const (
	KindIntent     Kind = 1 // number is the index of the intent
	KindCheckpoint Kind = 2 // number is the tree size signed
	KindProbe      Kind = 3 // number is audit.NoIndex; the further uses are probes that may follow
	KindRandom     Kind = 4 // sha256 is the hash of random bytes of the token, seen at a start
	KindBinding    Kind = 5 // sha256 is the digest of what an adopted key is bound to
	KindContinues  Kind = 6 // number is the count of the records in earlier parts, sha256 the chain of the last of them
	KindReached    Kind = 7 // number is the [Reach] of the earlier parts
	KindCounted    Kind = 8 // number is how often they say that the key signed checkpoints and probes

	KindStarted     Kind = 9  // a worker has started; it is flushed, so that a KindEnded before it is never the last record again
	KindEnded       Kind = 10 // that worker has exited, and all its records are before this one
	KindInterrupted Kind = 11 // a worker has exited without saying so, and its last records may be lost

	KindDetails Kind = 12 // a piece of the [Details] of the next record
)

// Record is one use of a key.
type Record struct {
	Seq    uint64 // 1, 2, 3 …
	Kind   Kind
	More   uint32   // further uses that came in the same request; if there are any, SHA256 is the audit.BatchRoot of all messages
	Key    [32]byte // SHA-256 of the key's SPKI
	SHA256 [32]byte // of the message, whatever hash the signature uses
	Number uint64
	Chain  [32]byte
}

// ErrDamaged is wrapped when a journal contradicts itself.
var ErrDamaged = errors.New("worker journal is damaged")

// Encode returns the record's bytes, chained to the previous record.
func (r Record) Encode(prev [32]byte) (b [RecordSize]byte) {
	binary.BigEndian.PutUint64(b[0:], r.Seq)
	binary.BigEndian.PutUint64(b[8:], uint64(r.More)<<32|uint64(r.Kind))
	copy(b[16:], r.Key[:])
	copy(b[48:], r.SHA256[:])
	binary.BigEndian.PutUint64(b[80:], r.Number)
	chain := chainHash(prev, b[:88])
	copy(b[88:], chain[:])
	return b
}

func chainHash(prev [32]byte, body []byte) [32]byte {
	var in [32 + 88]byte
	copy(in[:], prev[:])
	copy(in[32:], body)
	return sha256.Sum256(in[:])
}

// Decode reads one record of RecordSize bytes. It does not check the chain.
func Decode(b []byte) Record {
	return Record{Seq: binary.BigEndian.Uint64(b), Kind: Kind(binary.BigEndian.Uint32(b[12:])), More: binary.BigEndian.Uint32(b[8:]),
		Key: [32]byte(b[16:48]), SHA256: [32]byte(b[48:80]), Number: binary.BigEndian.Uint64(b[80:]), Chain: [32]byte(b[88:120])}
}

// Head is record 0 of the journal of the token with this serial number.
func Head(serial string) (r Record) {
	copy(r.Key[:], magic)
	r.SHA256 = sha256.Sum256([]byte(serial))
	b := r.Encode([32]byte{})
	return Decode(b[:])
}

// Written returns how many records of a journal of that size were written completely. A process that is killed leaves a part of
// a record. After a power cut, some file systems leave the new length with zeros in place of the last writes.
func Written(f io.ReaderAt, size int64) (int64, error) {
	var pair [2 * RecordSize]byte // a record, after the one before it
	before, last := pair[:RecordSize], pair[RecordSize:]

	// Records that are all zeros were never written.
	n := size / RecordSize
	for ; n > 0; n-- {
		if _, err := f.ReadAt(last, (n-1)*RecordSize); err != nil {
			return 0, fmt.Errorf("reading worker journal: %w", err)
		}
		if len(bytes.TrimRight(last, "\x00")) > 0 {
			break
		}
	}

	// A last record that ends in a zero may be torn, or its hash may just end so. The chain decides.
	if n == 0 || last[RecordSize-1] != 0 {
		return n, nil
	}

	if n > 1 {
		if _, err := f.ReadAt(before, (n-2)*RecordSize); err != nil {
			return 0, fmt.Errorf("reading worker journal: %w", err)
		}
	}

	if Decode(last).Chain != chainHash(Decode(before).Chain, last[:88]) {
		n--
	}

	return n, nil
}

// Unwritten returns how many bytes at the end of a journal the next worker drops; 0 also if the file cannot be read.
func Unwritten(path string) int64 {
	f, err := os.Open(path)
	if err != nil {
		return 0
	}
	defer f.Close()

	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return 0
	}
	n, err := Written(f, size)
	if err != nil {
		return 0
	}

	return size - n*RecordSize
}

// Remedy says what to do about a damaged journal.
const Remedy = "stop the server, move the file away with all .part- files of that journal and keep them as evidence, " +
	"but leave the .mandates file; the next start begins a new journal"

// Check verifies the chain of a journal and of its closed parts. A missing journal is empty. Errors wrap [ErrDamaged] or come from the file
// system.
func Check(path string) error {
	// The files are read newest first, because the worker may close a part meanwhile, and the oldest may leave for the archive.
	later := NewUses(path)
	if err := later.Read(nil); err != nil {
		return err
	}

	parts, err := Parts(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a new HSM has no folder yet
		return fmt.Errorf("reading worker journal: %w", err)
	}

	for _, file := range slices.Backward(parts) {
		part := NewUses(file)
		if err := part.Read(nil); err != nil {
			return err
		}

		// A part that does not precede the later file was closed meanwhile, or left by a journal that was moved away.
		archived := part.next == 0
		if archived || part.before >= later.before {
			continue
		}
		if part.chain != later.continues {
			return fmt.Errorf("%w: records are missing or were changed between %s and %s", ErrDamaged, file, later.path)
		}
		later = part
	}

	return nil
}

// Read reads a whole journal and verifies its chain from the head on, as far as it was [Written]. Errors wrap [ErrDamaged] or come from the
// file system.
func Read(path string) ([]Record, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading worker journal: %w", err)
	}
	written, err := Written(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		return nil, err
	}

	n := int(written)
	if n == 0 || !strings.HasPrefix(string(b[16:48]), magic) {
		return nil, fmt.Errorf("%w: %s has no header", ErrDamaged, path)
	}

	var prev [32]byte
	out := make([]Record, 0, n-1)
	for i := range n {
		raw := b[i*RecordSize : (i+1)*RecordSize]
		r := Decode(raw)
		if r.Seq != uint64(i) || r.Chain != chainHash(prev, raw[:88]) {
			return nil, fmt.Errorf("%w: %s breaks at record %d", ErrDamaged, path, i)
		}
		prev = r.Chain
		if i > 0 {
			out = append(out, r)
		}
	}

	return out, nil
}
