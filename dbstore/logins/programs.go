package logins

import (
	"context"
	"database/sql"
	"strings"
	"time"

	"chancery/admin/workload"
	"chancery/dbstore"
)

// sweptSpan is how far back expired rows of token_state are removed. While the clock is ahead by more, revocations that still matter stay.
const sweptSpan = 7 * 24 * time.Hour

// putTokenState never brings a revoked token back, whichever node's write comes last.
func putTokenState(t *dbstore.Tx, p workload.PutState) error {
	if !p.At.IsZero() {
		if _, err := t.Exec("DELETE FROM token_state WHERE keep > ? AND keep < ?", p.At.Add(-sweptSpan).Unix(), p.At.Unix()); err != nil {
			return err
		}
	}
	_, err := t.Exec("INSERT INTO token_state (id, mark, expires, keep) VALUES (?, ?, ?, ?) ON CONFLICT (id) "+
		"DO UPDATE SET mark = excluded.mark, expires = excluded.expires, keep = excluded.keep WHERE token_state.mark <> ?",
		p.ID, p.Mark, p.Expires, p.Keep, workload.Revoked)
	return err
}

func putProgramRefusal(t *dbstore.Tx, p workload.PutRefusal) error {
	r := p.Refusal
	_, err := t.Exec("INSERT INTO program_refusal (id, seq, at, path, requester, address, told, cause) "+
		"VALUES (?, (SELECT coalesce(max(seq), 0) + 1 FROM program_refusal), ?, ?, ?, ?, ?, ?)",
		r.ID, r.At.Unix(), r.Path, r.Requester, r.Address, r.Told, r.Cause)
	if err != nil {
		return err
	}
	_, err = t.Exec("DELETE FROM program_refusal WHERE seq <= (SELECT max(seq) FROM program_refusal) - ?", workload.KeptRefusals)
	return err
}

// States implements [workload.Storage].
func (s *Reader) States(ctx context.Context, ids []string) (map[string]workload.State, error) {
	args := make([]any, len(ids))
	for i, id := range ids {
		args[i] = id
	}

	out := map[string]workload.State{}
	err := s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var one workload.State
		err := rows.Scan(&one.ID, &one.Mark, &one.Expires, &one.Keep)
		out[one.ID] = one
		return err
	}, "SELECT id, mark, expires, keep FROM token_state WHERE id IN (?"+strings.Repeat(", ?", len(ids)-1)+")", args...)

	return out, err
}

// Refusals implements [workload.Storage].
func (s *Reader) Refusals(ctx context.Context) (out []workload.Refusal, err error) {
	err = s.db.Each(ctx, func(rows *sql.Rows) error {
		var r workload.Refusal
		var at int64
		err := rows.Scan(&r.ID, &at, &r.Path, &r.Requester, &r.Address, &r.Told, &r.Cause)
		r.At = time.Unix(at, 0).UTC()
		out = append(out, r)
		return err
	}, "SELECT id, at, path, requester, address, told, cause FROM program_refusal ORDER BY seq DESC")
	return out, err
}
