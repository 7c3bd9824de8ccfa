package dbstore_test

import (
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/internal/redolog"
	"chancery/test/kit/dbdiff"
	"chancery/test/kit/expect"
)

// recording is a node that writes the redo log, with a snapshot of its database.
type recording struct {
	*protectedNode

	snapshot string
	since    redolog.Position
}

func newRecording(t *testing.T) *recording {
	r := &recording{protectedNode: newProtectedNode(t, nodeSecret)}
	r.store.RecordRedo()
	r.since = r.position()
	r.snapshot = r.copy()
	return r
}

func (r *recording) position() redolog.Position {
	at, err := r.store.RedoPosition(r.t.Context())
	r.must(err)
	return at
}

func (r *recording) copy() string {
	file := filepath.Join(r.t.TempDir(), "copy.db")
	r.must(dbstore.Copy(r.t.Context(), r.url, file))
	return file
}

func (r *recording) createAccount(id string) error {
	var f audit.Fields
	f.Text(audit.TagReason, id)
	_, err := r.ledger.Append(r.t.Context(), audit.Event(audit.OpServiceAccount, f), tokenAccount(id))
	return err
}

func (r *recording) read() ([]redolog.Record, error) {
	return r.store.ReadRedo(r.t.Context(), r.since, 1<<20)
}

func (r *recording) records() []redolog.Record {
	records, err := r.read()
	r.must(err)
	return records
}

func (r *recording) outsiderRuns(statement string) {
	_, err := r.outsider.ExecContext(r.t.Context(), statement)
	r.must(err)
}

func each(records ...redolog.Record) iter.Seq2[redolog.Record, error] {
	return func(yield func(redolog.Record, error) bool) {
		for _, record := range records {
			if !yield(record, nil) {
				return
			}
		}
	}
}

func TestReplayGivesTheLiveDatabase(t *testing.T) {
	r := newRecording(t)

	// Items that fail share their batches with items that succeed.
	var writers sync.WaitGroup
	for _, id := range []string{"a", "shop", "b", "a", "c", "shop", "d"} {
		writers.Go(func() { _ = r.createAccount(id) })
	}
	writers.Wait()
	r.must(r.ledger.Write(t.Context(), tokenAccount("without an entry")))

	live := r.copy()
	expect.Contains(t, "what the snapshot lacks", strings.Join(dbdiff.Tables(t, r.snapshot, live), " "), "machine")

	records := r.records()
	applied, err := dbstore.Replay(t.Context(), r.snapshot, each(slices.Concat(records[:1], records)...))
	r.must(err)
	expect.Equal(t, "the transactions that were applied", applied, len(records))
	expect.Equal(t, "the tables that differ", dbdiff.Tables(t, r.snapshot, live), nil)
}

func TestReplayGivesEveryKindOfRow(t *testing.T) {
	r := newRecording(t)
	writeSampleRows(r.protectedNode)

	_, err := dbstore.Replay(t.Context(), r.snapshot, each(r.records()...))
	r.must(err)
	expect.Equal(t, "the tables that differ", dbdiff.Tables(t, r.snapshot, r.copy()), nil)
}

func TestReplayStopsAtWhatDoesNotContinueTheSnapshot(t *testing.T) {
	r := newRecording(t)
	r.must(r.createAccount("a"))
	afterFirst := r.copy()
	r.must(r.createAccount("b"))
	r.must(r.createAccount("c"))
	records := r.records()

	ofAnotherHistory := records[1]
	ofAnotherHistory.Before[0]++
	halfWay := records[1]
	halfWay.Calls = append(slices.Clone(halfWay.Calls), 0xff)

	for name, second := range map[string]redolog.Record{"missing": records[2], "foreign": ofAnotherHistory, "malformed": halfWay} {
		_, err := dbstore.Replay(t.Context(), r.snapshot, each(records[0], second, records[2]))
		expect.ErrorIs(t, "Replay with a "+name+" record", err, redolog.ErrGap)
		expect.Equal(t, "the tables that differ after a "+name+" record", dbdiff.Tables(t, r.snapshot, afterFirst), nil)
	}
}

func TestRedoLogShowsItsGaps(t *testing.T) {
	for name, interfere := range map[string]func(*recording){
		"a deleted record": func(r *recording) { r.outsiderRuns("DELETE FROM redo_log") },
		"a deleted record without an entry": func(r *recording) {
			r.since = r.position()
			r.must(r.ledger.Write(r.t.Context(), tokenAccount("b")))
			r.outsiderRuns("DELETE FROM redo_log WHERE seq = (SELECT max(seq) FROM redo_log)")
		},
		"a record without the secret": func(r *recording) {
			forged, err := r.records()[0].Encode()
			r.must(err)
			_, err = r.outsider.ExecContext(r.t.Context(), "UPDATE redo_log SET data = $1", forged)
			r.must(err)
		},
		"a node that does not record": func(r *recording) {
			r.since = r.position()
			r.must(r.start())
			r.must(r.createAccount("b"))
		},
		"a repair": func(r *recording) {
			r.since = r.position()
			r.must(r.store.InterruptRedo(r.t.Context()))
		},
		"another schema": func(r *recording) { r.since.Schema-- },
	} {
		t.Run(name, func(t *testing.T) {
			r := newRecording(t)
			r.must(r.createAccount("a"))
			interfere(r)

			_, err := r.read()
			expect.ErrorIs(t, "ReadRedo", err, redolog.ErrGap)
		})
	}
}

func TestRedoLogCannotBlockAWrite(t *testing.T) {
	r := newRecording(t)
	for _, seq := range []string{"9223372036854775807", "4611686018427387904", "4611686018427387903"} {
		r.outsiderRuns("INSERT INTO redo_log (seq, data) VALUES (" + seq + ", '')")
	}
	r.must(r.createAccount("a"))
}

func TestRedoLogContinuesAfterStrayRows(t *testing.T) {
	for _, seq := range []string{"4611686018427387903", "-1000"} {
		r := newRecording(t)
		r.outsiderRuns("DELETE FROM redo_log")
		r.outsiderRuns("INSERT INTO redo_log (seq, data) VALUES (" + seq + ", '')")
		r.must(r.store.KeepRedo(t.Context(), "node", r.position().Seq, time.Now().Add(time.Minute)))

		r.since = r.position()
		r.must(r.createAccount("a"))
		expect.Equal(t, "records after row "+seq, len(r.records()), 1)
	}
}

func TestRecordsStayUntilNoNodeNeedsThem(t *testing.T) {
	r := newRecording(t)
	for _, id := range []string{"a", "b", "c"} {
		r.must(r.createAccount(id))
	}
	end := r.position()
	later := time.Now().Add(time.Hour)

	r.must(r.store.KeepRedo(t.Context(), "slow", r.since.Seq, later))
	r.must(r.store.KeepRedo(t.Context(), "fast", end.Seq, later))
	expect.Equal(t, "the records for the slow node", len(r.records()), 3)

	r.must(r.store.KeepRedo(t.Context(), "slow", r.since.Seq, time.Now().Add(-time.Second)))
	_, err := r.read()
	expect.ErrorIs(t, "ReadRedo after its time", err, redolog.ErrGap)
	expect.Equal(t, "the end of the log", r.position(), end)
}
