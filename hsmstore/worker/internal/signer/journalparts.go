package signer

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/safefile"
)

// retryPartAfter is the number of further records after which a failed attempt to close a part is repeated.
const retryPartAfter = 4096

// closePartIfFull begins a new file if the journal is kept in parts. If that fails the old file only grows, which does no harm.
func (j *journalWriter) closePartIfFull() error {
	if j.account == "" || j.last.Seq < j.fullAt {
		return nil
	}

	next, err := j.replaceFile()
	if err != nil {
		j.fullAt = j.last.Seq + retryPartAfter
		return nil
	}

	old := j.f
	j.before += j.last.Seq
	j.f = next.f
	j.last = next.last
	j.fullAt = journal.PartRecords
	return errors.Join(old.Close(), safefile.SyncFolder(filepath.Dir(j.path)))
}

// replaceFile gives the file the name of a closed part, and the journal's name to the next file.
func (j *journalWriter) replaceFile() (*journalWriter, error) {
	part := journal.PartName(j.path, j.before)
	if err := j.freePartName(part); err != nil {
		return nil, err
	}

	// Everything that can be prepared is durable under a temporary name before the journal itself is touched.
	next, err := j.nextPart()
	if err != nil {
		return nil, err
	}
	defer os.Remove(next.f.Name())

	// A hard link and then a rename, so that the journal's name always leads to a complete file. A crash between the two leaves
	// the old file with both names, and the next attempt removes the second.
	if err := os.Link(j.path, part); err != nil {
		return nil, errors.Join(err, next.f.Close())
	}
	if err := os.Rename(next.f.Name(), j.path); err != nil {
		return nil, errors.Join(err, next.f.Close())
	}

	return next, nil
}

// freePartName makes the name of the next closed part available, by removing the hard link that a crash may have left there. It never
// removes evidence: another file of that name, and any part beside a journal that has closed no part, belong to a journal that was moved
// away, and stay until they are archived.
func (j *journalWriter) freePartName(part string) error {
	parts, err := journal.Parts(j.path)
	if err != nil {
		return err
	}
	if j.before == 0 && len(parts) > 0 {
		return fs.ErrExist
	}

	named, err := os.Stat(part)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}

	own, err := j.f.Stat()
	if err != nil {
		return err
	}
	if !os.SameFile(own, named) {
		return fs.ErrExist
	}

	return os.Remove(part)
}

// nextPart writes the beginning of the next file under a temporary name: the same head, and a summary of the earlier records. The file is
// locked and flushed, as is the old file, before the caller renames it.
func (j *journalWriter) nextPart() (*journalWriter, error) {
	a, err := statelog.Read(j.account)
	if err != nil {
		return nil, err
	}
	carried, err := journal.Carry(j.path, a.LastRecovery.Seq, a.LastRecovery.Size)
	if err != nil {
		return nil, err
	}

	head, err := j.readRecords(0, 1)
	if err != nil {
		return nil, err
	}

	first := head[0].Encode([32]byte{})
	text := first[:]
	last := head[0]
	for _, r := range carried {
		r.Seq = last.Seq + 1
		b := r.Encode(last.Chain)
		text = append(text, b[:]...)
		last = journal.Decode(b[:])
	}

	f, err := os.OpenFile(j.path+".next", os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}

	_, err = f.Write(text)
	err = errors.Join(err, copyMode(f, j.f), safefile.TryLock(f), f.Sync(), j.f.Sync())
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}

	return &journalWriter{f: f, last: last}, nil
}

// copyMode lets those read the next file of a journal who may read this one.
func copyMode(to, from *os.File) error {
	st, err := from.Stat()
	if err != nil {
		return err
	}
	return to.Chmod(st.Mode().Perm())
}

// maxProbesAhead is how many probes one record can stand for: about an hour of an idle HSM.
const maxProbesAhead = 1024

// probeCredit counts the probes of one key: how many more its last record covers, and how many were made, up to maxProbesAhead.
type probeCredit struct{ left, used uint32 }

// appendProbe records probes in advance, because a record for each would be a gigabyte a year. The journal then counts more probes
// than were made: at most twice as many, and at most maxProbesAhead more for each start.
func (j *journalWriter) appendProbe(r journal.Record) error {
	credit := j.probes[r.Key]
	if credit.left == 0 {
		// Each record covers as many probes as were made before it, so the intervals double.
		credit.left = min(max(credit.used, 1), maxProbesAhead)
		r.More = credit.left - 1
		if err := j.append(r); err != nil {
			return err
		}
		if err := flush(j.f); err != nil {
			return err
		}
	}
	j.probes[r.Key] = probeCredit{left: credit.left - 1, used: min(credit.used+1, maxProbesAhead)}
	return nil
}
