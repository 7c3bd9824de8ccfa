package signer

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery/hsmstore/journal"
	"chancery/internal/safefile"
)

// journalTail is how many records are verified when a journal is opened.
const journalTail = 4096

// journalWriter is the open journal of a worker. Its methods are for one caller at a time.
type journalWriter struct {
	f    *os.File
	last journal.Record

	path    string
	before  uint64                   // records in closed parts
	account string                   // path of the token's state log if the journal is kept in parts, else ""
	fullAt  uint64                   // the Seq at which this file is closed as a part
	probes  map[[32]byte]probeCredit // by key; see appendProbe
	stopped error                    // why nothing more may be appended
}

// openJournal opens or creates the journal of one token and takes its lock, so that two workers never write one journal. The
// file belongs to the token: with another serial it is refused.
func openJournal(path, serial string) (*journalWriter, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("opening worker journal: %w", err)
	}
	j := &journalWriter{f: f, path: path, fullAt: journal.PartRecords, probes: map[[32]byte]probeCredit{}}
	if err := j.lockAndVerify(path, serial); err != nil {
		f.Close()
		return nil, err
	}
	return j, nil
}

// lockAndVerify takes the file's lock, repairs what a crash left at its end, verifies its head and tail, and seeks to the end.
func (j *journalWriter) lockAndVerify(path, serial string) error {
	// The previous worker may still be exiting, and may close the file as a part before it does.
	if err := safefile.LockWithin(j.f, 5*time.Second); err != nil {
		return fmt.Errorf("locking worker journal %s: %w", path, err)
	}
	st, err := j.f.Stat()
	if err != nil {
		return fmt.Errorf("reading worker journal: %w", err)
	}

	if j.before, err = journal.Before(j.f); err != nil {
		return err
	}
	n, err := journal.Written(j.f, st.Size())
	if err != nil {
		return err
	}

	// A crash or a power cut can leave a torn record, or zeros, after the last complete record.
	if st.Size() > n*journal.RecordSize {
		if err := j.f.Truncate(n * journal.RecordSize); err != nil {
			return fmt.Errorf("truncating the unfinished record of worker journal %s: %w", path, err)
		}
	}

	head := journal.Head(serial)
	if n == 0 {
		b := head.Encode([32]byte{})
		if _, err := j.f.WriteAt(b[:], 0); err != nil {
			return fmt.Errorf("starting worker journal %s: %w", path, err)
		}
		j.last = head
		return j.seekToEnd()
	}

	// The head has the hash of the token's serial number.
	first, err := j.readRecords(0, 1)
	if err != nil {
		return err
	}
	if first[0] != head {
		return fmt.Errorf("%w: %s belongs to a token other than %s; move it away if the token was replaced on purpose",
			journal.ErrDamaged, path, serial)
	}

	if err := j.checkTail(path, n); err != nil {
		return err
	}

	return j.seekToEnd()
}

func (j *journalWriter) seekToEnd() error {
	if _, err := j.f.Seek(0, io.SeekEnd); err != nil {
		return fmt.Errorf("seeking to the end of the worker journal: %w", err)
	}
	return nil
}

// checkTail verifies the chain of the newest of the file's n records, and remembers the last record. journal.Check verifies a whole
// journal.
func (j *journalWriter) checkTail(path string, n int64) error {
	from := max(0, n-journalTail)
	recs, err := j.readRecords(from, n-from)
	if err != nil {
		return err
	}

	for i, r := range recs {
		var prev [32]byte
		switch {
		case i > 0:
			prev = recs[i-1].Chain
		case from > 0:
			continue // the record before it is outside the tail
		}

		chained := r == decodeRecordBytes(r.Encode(prev))
		inSequence := r.Seq == uint64(from)+uint64(i)
		if !chained || !inSequence {
			return fmt.Errorf("%w: %s breaks at record %d; %s", journal.ErrDamaged, path, from+int64(i), journal.Remedy)
		}
	}

	j.last = recs[len(recs)-1]
	return nil
}

func (j *journalWriter) readRecords(from, n int64) ([]journal.Record, error) {
	b := make([]byte, n*journal.RecordSize)
	if _, err := j.f.ReadAt(b, from*journal.RecordSize); err != nil {
		return nil, fmt.Errorf("reading worker journal: %w", err)
	}
	out := make([]journal.Record, n)
	for i := range out {
		out[i] = journal.Decode(b[i*journal.RecordSize:])
	}
	return out, nil
}

// append writes records with one system call, and sets their Seq and Chain. It does not flush, so they survive the end of this process but
// not necessarily a power cut.
func (j *journalWriter) append(records ...journal.Record) error {
	if j.stopped != nil {
		return j.stopped
	}
	if err := j.closePartIfFull(); err != nil {
		return fmt.Errorf("closing a part of the worker journal: %w", err)
	}

	last := j.last
	text := make([]byte, 0, len(records)*journal.RecordSize)
	for _, r := range records {
		r.Seq = last.Seq + 1
		b := r.Encode(last.Chain)
		text = append(text, b[:]...)
		last = journal.Decode(b[:])
	}

	if _, err := j.f.Write(text); err != nil {
		// A part of a record may be written. The next worker can cut that off only if nothing follows it.
		j.stopped = fmt.Errorf("writing worker journal: %w", err)
		return j.stopped
	}
	j.last = last
	return nil
}

// flush makes the records of a journal's file durable. It needs no lock, so other signatures do not wait for the disk.
func flush(f *os.File) error {
	err := f.Sync()
	closedAsPart := errors.Is(err, os.ErrClosed) // the file was flushed then
	if err != nil && !closedAsPart {
		return fmt.Errorf("flushing worker journal: %w", err)
	}
	return nil
}

// begin records the start of a worker, and whether the previous one may have lost records. It also closes a full part: that takes
// seconds, so it is best done now, while no request waits.
func (j *journalWriter) begin() error {
	isNew := j.last.Seq == 0
	if !isNew && j.last.Kind != journal.KindEnded {
		if err := j.append(journal.Record{Kind: journal.KindInterrupted}); err != nil {
			return err
		}
	}

	if err := j.append(journal.Record{Kind: journal.KindStarted}); err != nil {
		return err
	}
	return errors.Join(flush(j.f), safefile.SyncFolder(filepath.Dir(j.path)))
}

// end records that this worker has lost no record, and refuses further ones. If that fails, the next worker assumes a loss.
func (j *journalWriter) end() {
	_ = j.append(journal.Record{Kind: journal.KindEnded})
	j.stopped = errors.New("the worker is ending")
}

// recordRandom reports whether these random bytes of the token are in the journal's tail, and records their hash if not.
func (j *journalWriter) recordRandom(b []byte) (seen bool, err error) {
	r := journal.Record{Kind: journal.KindRandom, SHA256: sha256.Sum256(b)}
	n := int64(j.last.Seq) + 1
	from := max(1, n-journalTail)
	recs, err := j.readRecords(from, n-from)
	if err != nil {
		return false, err
	}

	for _, old := range recs {
		if old.Kind == journal.KindRandom && old.SHA256 == r.SHA256 {
			return true, nil
		}
	}

	return false, j.append(r)
}

// bindOnce records the digest of what a key is bound to, unless the journal already has a digest. It reports whether the two agree.
func (j *journalWriter) bindOnce(key, binding [32]byte) (agrees bool, err error) {
	old, ok, err := j.newest(journal.KindBinding, key)
	if err != nil {
		return false, err
	}
	if ok {
		return old.SHA256 == binding, nil
	}
	return true, j.append(journal.Record{Kind: journal.KindBinding, Key: key, SHA256: binding})
}

// lastCheckpoint finds the newest checkpoint record of a key. Its Seq counts the records of the closed parts too.
func (j *journalWriter) lastCheckpoint(key [32]byte) (journal.Record, bool, error) {
	r, found, err := j.newest(journal.KindCheckpoint, key)
	r.Seq += j.before
	return r, found, err
}

// newest finds the newest record of a kind and key, reading backwards.
func (j *journalWriter) newest(kind journal.Kind, key [32]byte) (journal.Record, bool, error) {
	for end := int64(j.last.Seq) + 1; end > 1; {
		from := max(1, end-journalTail)
		recs, err := j.readRecords(from, end-from)
		if err != nil {
			return journal.Record{}, false, err
		}

		for _, rec := range slices.Backward(recs) {
			if rec.Kind == kind && rec.Key == key {
				return rec, true, nil
			}
		}

		end = from
	}

	return journal.Record{}, false, nil
}

func decodeRecordBytes(b [journal.RecordSize]byte) journal.Record { return journal.Decode(b[:]) }
