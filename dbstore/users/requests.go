package users

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore"
	"chancery/dbstore/internal/column"
)

var _ admin.Storage = (*Reader)(nil)

func putProposal(t *dbstore.Tx, p admin.PutProposal, at *audit.StoredLeaf) error {
	_, err := t.Exec(
		"INSERT INTO proposal (hash, id, leaf, state, expires, proposal, parameters, signature, votes, node, reason) VALUES (?, ?, "+
			"?, ?, ?, ?, ?, ?, 0, '', '')",
		p.Hash[:], quorum.ProposalID(p.Hash), int64(at.Index), string(admin.Pending), p.Expires.Unix(), p.Proposal,
		p.Parameters, p.Signature)
	return err
}

func endProposal(t *dbstore.Tx, p admin.EndProposal, at *audit.StoredLeaf) error {
	return t.CAS("UPDATE proposal SET state = ?, end_leaf = ?, result = ?, reason = ? WHERE hash = ? AND state = ?",
		string(p.To), int64(at.Index), p.Result, p.Reason, p.Proposal[:], string(p.From))
}

// putVote counts the vote first: that also locks the proposal until the commit.
func putVote(t *dbstore.Tx, p admin.PutVote, at *audit.StoredLeaf) error {
	err := t.CAS("UPDATE proposal SET votes = votes + 1 WHERE hash = ? AND state = ? AND expires > ?",
		p.Proposal[:], string(admin.Pending), p.At.Unix())
	if err != nil {
		return err
	}
	_, err = t.Exec("INSERT INTO vote (leaf, proposal, officer, spki, decision, signature) VALUES (?, ?, ?, ?, ?, ?)",
		int64(at.Index), p.Proposal[:], p.Officer, p.SPKI, int(p.Decision), p.Signature)
	return err
}

func spend(t *dbstore.Tx, p admin.SpendProposal, at *audit.StoredLeaf) error {
	var version int64
	if err := t.Row([]any{&version}, "SELECT coalesce(max(version), 0) FROM roster_change"); err != nil {
		return err
	}
	if uint64(version) != p.Roster {
		return fmt.Errorf("version %d of the list of users came into force: %w", version, audit.ErrConflict)
	}

	for _, leaf := range p.Votes {
		var n int
		if err := t.Row([]any{&n}, "SELECT count(*) FROM vote WHERE leaf = ? AND proposal = ? AND decision = ?",
			int64(leaf), p.Proposal[:], int(quorum.Approve)); err != nil {
			return err
		}
		if n != 1 {
			return fmt.Errorf("vote %d approves nothing here: %w", leaf, audit.ErrConflict)
		}
	}

	return t.CAS("UPDATE proposal SET state = ?, grant_hash = ?, grant_leaf = ?, node = ? WHERE hash = ? AND state = ? AND expires > ?",
		string(admin.Approved), p.Grant[:], int64(at.Index), p.Node, p.Proposal[:], string(admin.Pending), p.At.Unix())
}

const recordColumns = "SELECT hash, leaf, state, expires, proposal, parameters, signature, grant_hash, grant_leaf, node, end_leaf, " +
	"result, reason FROM proposal "

func scanRecord(rows *sql.Rows) (r admin.Record, err error) {
	var hash, grant []byte
	var leaf, expires int64
	var state string
	var grantLeaf, endLeaf sql.NullInt64
	err = rows.Scan(&hash, &leaf, &state, &expires, &r.Proposal, &r.Parameters, &r.Signature, &grant, &grantLeaf, &r.Node, &endLeaf,
		&r.Result, &r.Reason)
	r.Hash, r.Grant, r.State = column.Hash32(hash), column.Hash32(grant), admin.State(state)
	r.Leaf, r.GrantLeaf, r.EndLeaf = uint64(leaf), uint64(grantLeaf.Int64), uint64(endLeaf.Int64)
	r.Expires = time.Unix(expires, 0).UTC()
	return r, err
}

// Proposals implements [admin.Storage].
func (s *Reader) Proposals(ctx context.Context, state admin.State, limit int) (out []admin.Record, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		r, err := scanRecord(rows)
		out = append(out, r)
		return err
	}, recordColumns+"WHERE state = ? OR ? = '' ORDER BY leaf DESC LIMIT ?", string(state), string(state), limit)
	return out, err
}

// FirstEntryInUse returns the index of the oldest entry that is an open intent, or a request that is running or expires after a time. It
// returns size if there is none below that.
func (s *Reader) FirstEntryInUse(ctx context.Context, size uint64, after time.Time) (uint64, error) {
	lower := func(rows *sql.Rows) error {
		var index uint64
		err := rows.Scan(&index)
		size = min(size, index)
		return err
	}

	const requests = "SELECT leaf FROM proposal WHERE expires > ? OR state = ? ORDER BY leaf LIMIT 1"
	if err := s.db.Protected().Each(ctx, lower, requests, after.Unix(), string(admin.Approved)); err != nil {
		return 0, err
	}
	err := s.db.Each(ctx, lower, "SELECT idx FROM ledger_open ORDER BY idx LIMIT 1")
	return size, err
}

// Granted implements [admin.GrantedStorage].
func (s *Reader) Granted(ctx context.Context, after uint64, limit int) (out []admin.Record, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		r, err := scanRecord(rows)
		out = append(out, r)
		return err
	}, recordColumns+"WHERE grant_leaf > ? ORDER BY grant_leaf LIMIT ?", int64(after), limit)
	return out, err
}

// Proposal implements [admin.Storage].
func (s *Reader) Proposal(ctx context.Context, id string) (out admin.Record, err error) {
	found := audit.ErrNotFound
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) (err error) {
		found = nil
		out, err = scanRecord(rows)
		return err
	}, recordColumns+"WHERE id = ?", id)
	if err == nil {
		err = found
	}
	return out, err
}

// Votes implements [admin.Storage].
func (s *Reader) Votes(ctx context.Context, proposal [32]byte) (out []quorum.VoteRecord, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var v quorum.VoteRecord
		var leaf int64
		err := rows.Scan(&leaf, &v.Officer, &v.SPKI, &v.Decision, &v.Signature)
		v.Leaf = uint64(leaf)
		out = append(out, v)
		return err
	}, "SELECT leaf, officer, spki, decision, signature FROM vote WHERE proposal = ? ORDER BY leaf", proposal[:])
	return out, err
}

// ProposalRows implements [integrity.ApprovalReader].
func (s *Reader) ProposalRows(ctx context.Context, fn func(integrity.ProposalRow) error) error {
	return s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var r integrity.ProposalRow
		var hash, grant []byte
		var leaf int64
		var grantLeaf, endLeaf sql.NullInt64
		if err := rows.Scan(&hash, &leaf, &r.State, &r.Proposal, &r.Parameters, &r.Votes, &grant, &grantLeaf, &endLeaf,
			&r.Result); err != nil {
			return err
		}
		r.Hash, r.Grant, r.Leaf, r.GrantLeaf, r.EndLeaf = column.Hash32(hash), column.Hash32(grant), uint64(leaf), uint64(grantLeaf.Int64),
			uint64(endLeaf.Int64)
		return fn(r)
	}, "SELECT hash, leaf, state, proposal, parameters, votes, grant_hash, grant_leaf, end_leaf, result FROM proposal")
}

// VoteRows implements [integrity.ApprovalReader].
func (s *Reader) VoteRows(ctx context.Context, fn func(integrity.VoteRow) error) error {
	return s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var r integrity.VoteRow
		var hash []byte
		var leaf int64
		if err := rows.Scan(&leaf, &hash, &r.Officer, &r.SPKI, &r.Decision, &r.Signature); err != nil {
			return err
		}
		r.Proposal, r.Leaf = column.Hash32(hash), uint64(leaf)
		return fn(r)
	}, "SELECT leaf, proposal, officer, spki, decision, signature FROM vote")
}

// ProposalOfGrant returns the ID of the proposal that was spent on a grant, or audit.ErrNotFound.
func (s *Reader) ProposalOfGrant(ctx context.Context, grant [32]byte) (id string, err error) {
	err = s.db.Protected().One(ctx, []any{&id}, "SELECT id FROM proposal WHERE grant_hash = ?", grant[:])
	return id, err
}

// ProposalsExpiring lists the IDs of proposals below an audit log entry (0: all) that expire in a period, newest first.
func (s *Reader) ProposalsExpiring(ctx context.Context, from, until time.Time, below uint64, limit int) (ids []string, err error) {
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var id string
		err := rows.Scan(&id)
		ids = append(ids, id)
		return err
	}, "SELECT id FROM proposal WHERE leaf < ? AND expires >= ? AND expires <= ? ORDER BY leaf DESC LIMIT ?",
		column.UpTo(int64(below)), from.Unix(), until.Unix(), limit)
	return ids, err
}

// ProposalsDone lists the IDs of the proposals for an action that were carried out, newest first.
func (s *Reader) ProposalsDone(ctx context.Context, action string) (ids []string, err error) {
	offset, field := quorum.ActionField(action)
	query := fmt.Sprintf("SELECT id FROM proposal WHERE state = ? AND substr(proposal, %d, %d) = ? ORDER BY leaf DESC",
		offset+1, len(field))
	err = s.db.Protected().Each(ctx, func(rows *sql.Rows) error {
		var id string
		err := rows.Scan(&id)
		ids = append(ids, id)
		return err
	}, query, string(admin.Done), field)
	return ids, err
}
