// Package jobs has the SQL of the queue of background work. A job commits with the entry that causes it, and a node takes it with a
// compare-and-swap on the number of its claims.
package jobs

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/dbstore"
	"chancery/dbstore/internal/column"
	"chancery/dbstore/internal/tagged"
	"chancery/ops/jobs"
)

// table has tags because a notification's payload is sent as it is, with the CA's signature or from its mail account.
var table = tagged.Table{Name: "jobs", Columns: "kind, job_key, payload"}

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Tag:    table.TagAll,
		Checks: []dbstore.TableCheck{table.Check()},
		Writers: []dbstore.Writer{
			dbstore.Write(putJob).KeepsCache(),
			dbstore.Write(claim).KeepsCache(),
			dbstore.Write(renew).KeepsCache(),
			dbstore.Write(finish).KeepsCache(),
			dbstore.Write(retry).KeepsCache(),
			dbstore.Write(giveUp).KeepsCache(),
			dbstore.Write(resume).KeepsCache(),
			dbstore.Write(sweep).KeepsCache(),
		},
	}
}

// Reader implements [jobs.Storage].
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

// farAhead is longer than any job is put off.
const farAhead = 11 * 24 * time.Hour

// held selects a job while the last claim is the node's own.
const held = " WHERE kind = ? AND job_key = ? AND claims = ? AND state = 0"

func claim(t *dbstore.Tx, p jobs.Claim) error {
	n, err := t.Exec("UPDATE jobs SET claims = claims + 1, attempts = attempts + 1, run_at = ?, node = ?"+held, p.Until.UnixMicro(),
		p.Node, p.Job.Kind, p.Job.Key, p.Job.Claims)
	*p.Taken = n == 1
	return err
}

func renew(t *dbstore.Tx, p jobs.Renew) error {
	n, err := t.Exec("UPDATE jobs SET run_at = ?"+held, p.Until.UnixMicro(), p.Job.Kind, p.Job.Key, p.Job.Claims)
	*p.Held = n == 1
	return err
}

func retry(t *dbstore.Tx, p jobs.Retry) error {
	_, err := t.Exec("UPDATE jobs SET run_at = ?, attempts = attempts - ?, node = '', error = ?"+held, p.RunAt.UnixMicro(),
		column.Flag(p.Free), p.Error, p.Job.Kind, p.Job.Key, p.Job.Claims)
	if err != nil {
		return err
	}

	return bringForward(t, p.At, "kind = ? AND job_key = ? AND claims = ? AND puts <> ?", p.Job.Kind, p.Job.Key, p.Job.Claims, p.Job.Puts)
}

// bringForward makes the jobs that meet a condition due, if they wait for a later attempt. The time of a job that a node has
// claimed is its lease, and stays.
func bringForward(t *dbstore.Tx, to time.Time, condition string, args ...any) error {
	_, err := t.Exec("UPDATE jobs SET run_at = ?, attempts = CASE WHEN attempts > ? THEN attempts - 1 ELSE attempts END "+
		"WHERE state = 0 AND node = '' AND run_at > ? AND "+condition,
		append([]any{to.UnixMicro(), jobs.Persistent, to.UnixMicro()}, args...)...)
	return err
}

func resume(t *dbstore.Tx, p jobs.Resume) error {
	var drop strings.Builder
	drop.WriteString("UPDATE jobs SET state = 1, run_at = ?, node = '' WHERE state IN (0, 2) AND kind = ?")
	args := []any{p.At.UnixMicro(), p.Kind}
	for _, target := range p.Targets {
		drop.WriteString(" AND substr(job_key, 1, ?) <> ?")
		args = append(args, len(target)+1, target+"/")
	}

	dropped, err := t.Exec(drop.String(), args...)
	if err != nil {
		return err
	}
	*p.Dropped = dropped

	return bringForward(t, p.At, "kind = ?", p.Kind)
}

var _ jobs.Storage = (*Reader)(nil)

func finish(t *dbstore.Tx, p jobs.Finish) error {
	_, err := t.Exec("UPDATE jobs SET state = CASE WHEN puts = ? THEN 1 ELSE 0 END, attempts = CASE WHEN puts = ? THEN attempts ELSE "+
		"0 END, run_at = ?, node = '', error = ''"+held,
		p.Job.Puts, p.Job.Puts, p.At.UnixMicro(), p.Job.Kind, p.Job.Key, p.Job.Claims)
	return err
}

func giveUp(t *dbstore.Tx, p jobs.GiveUp) error {
	_, err := t.Exec("UPDATE jobs SET state = 2, run_at = ?, node = '', error = ?"+held, p.At.UnixMicro(), p.Error, p.Job.Kind,
		p.Job.Key, p.Job.Claims)
	return err
}

func sweep(t *dbstore.Tx, p jobs.Sweep) error {
	_, err := t.Exec("DELETE FROM jobs WHERE state = 1 AND run_at < ? OR state = 2 AND run_at < ?",
		p.Done.UnixMicro(), p.Failed.UnixMicro())
	return err
}

func putJob(t *dbstore.Tx, p jobs.Put) error {
	if p.Payload == nil {
		p.Payload = []byte{} // the column is NOT NULL
	}

	tag := table.Tag(t.RowKey(), p.Kind, p.Key, p.Payload)
	query := `INSERT INTO jobs (kind, job_key, payload, tag, state, run_at, attempts, claims, puts, node, error)
		VALUES (?, ?, ?, ?, 0, ?, 0, 0, 1, '', '') ON CONFLICT (kind, job_key) DO `
	if !p.Again {
		_, err := t.Exec(query+"NOTHING", p.Kind, p.Key, p.Payload, tag, p.RunAt.UnixMicro())
		return err
	}

	// A waiting or running job keeps its attempts, and a running job its lease. A time that is days away comes from a clock that had run
	// ahead.
	_, err := t.Exec(query+`UPDATE SET payload = excluded.payload, tag = excluded.tag, puts = jobs.puts + 1, state = 0,
		run_at = CASE WHEN jobs.state = 0 AND jobs.run_at < ? THEN jobs.run_at ELSE excluded.run_at END,
		attempts = CASE WHEN jobs.state = 0 THEN jobs.attempts ELSE 0 END`, p.Kind, p.Key, p.Payload, tag, p.RunAt.UnixMicro(),
		p.RunAt.Add(farAhead).UnixMicro())
	if err != nil {
		return err
	}

	return bringForward(t, p.RunAt, "kind = ? AND job_key = ?", p.Kind, p.Key)
}

// DueJobs implements [jobs.Storage]. A job that is days away was queued by a clock that had run ahead, and is due too.
func (s *Reader) DueJobs(ctx context.Context, kind string, at time.Time, limit int) (out []jobs.Job, err error) {
	key := s.db.RowKey()
	query := "SELECT job_key, payload, run_at, attempts, claims, puts, error, " + tagged.Column(key, "tag") +
		" FROM jobs WHERE state = 0 AND kind = ? AND (run_at <= ? OR run_at > ?) ORDER BY run_at LIMIT ?"

	// Forged jobs stay due for ever, so more rows are read until they no longer crowd out the others.
	for size := limit; ; size *= 2 {
		out = nil
		read := 0
		err = s.db.Each(ctx, func(rows *sql.Rows) error {
			j := jobs.Job{Kind: kind}
			var runAt int64
			var tag []byte
			if err := rows.Scan(&j.Key, &j.Payload, &runAt, &j.Attempts, &j.Claims, &j.Puts, &j.Error, &tag); err != nil {
				return err
			}
			j.RunAt = time.UnixMicro(runAt).UTC()

			read++
			if table.Authentic(key, tag, kind, j.Key, j.Payload) {
				out = append(out, j)
			}
			return nil
		}, query, kind, at.UnixMicro(), at.Add(farAhead).UnixMicro(), size)
		if err != nil {
			return nil, err
		}

		if len(out) < read {
			_ = s.db.Forged(table.Name) // it raises the alarm
		}
		if read < size || len(out) >= limit {
			return out[:min(len(out), limit)], nil
		}
	}
}

// CountJobs implements [jobs.Storage].
func (s *Reader) CountJobs(ctx context.Context) (out []jobs.Count, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var c jobs.Count
		if err := rows.Scan(&c.Kind, &c.State, &c.Active, &c.N); err != nil {
			return err
		}
		out = append(out, c)
		return nil
	}, "SELECT kind, state, node <> '', count(*) FROM jobs WHERE state <> 1 GROUP BY kind, state, node <> '' ORDER BY kind, state")
	return out, err
}
