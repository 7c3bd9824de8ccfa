// Package policies has the SQL of policies. Every version of a document is kept, and at most one under a name is in force.
package policies

import (
	"context"
	"database/sql"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/dbstore"
)

// TableSet declares the row changes that this package stores.
func TableSet() dbstore.TableSet {
	return dbstore.TableSet{
		Protected: []dbstore.Table{
			{Name: "policy", Review: "versions of policies"},
		},
		Writers: []dbstore.Writer{
			dbstore.Write(putDraft).KeepsCache(),
			dbstore.WriteAt(enforce).KeepsCache(),
			dbstore.WriteAt(reinstate).KeepsCache(),
		},
	}
}

// Reader reads policies.
type Reader struct{ db *dbstore.DB }

// NewReader returns the reader of a database or of a snapshot.
func NewReader(db *dbstore.DB) *Reader { return &Reader{db: db} }

var _ policy.Storage = (*Reader)(nil)

func putDraft(t *dbstore.Tx, p policy.Put) error {
	_, err := t.Exec("INSERT INTO policy (kind, name, version, state, document, author, made, leaf) VALUES (?, ?, ?, ?, ?, ?, ?, 0)",
		p.Kind, p.Name, int64(p.Version), string(policy.Draft), p.JSON, p.Author, p.Made.Unix())
	return err
}

// reinstate gives a document the next version if its own is taken.
func reinstate(t *dbstore.Tx, p policy.Reinstate, at *audit.StoredLeaf) error {
	d := p.Document
	var last uint64
	if err := t.Row([]any{&last}, "SELECT coalesce(max(version), 0) FROM policy WHERE kind = ? AND name = ?", d.Kind, d.Name); err != nil {
		return err
	}
	d.Version = max(d.Version, last+1)
	if err := putDraft(t, policy.Put{Document: d}); err != nil {
		return err
	}
	return enforce(t, policy.Enforce{Kind: d.Kind, Name: d.Name, Version: d.Version}, at)
}

// enforce deactivates the current version under a name before the next version comes into force.
func enforce(t *dbstore.Tx, p policy.Enforce, at *audit.StoredLeaf) error {
	if p.Version == 0 {
		return t.CAS("UPDATE policy SET state = ? WHERE kind = ? AND name = ? AND state = ?",
			string(policy.Retired), p.Kind, p.Name, string(policy.Active))
	}
	if _, err := t.Exec("UPDATE policy SET state = ? WHERE kind = ? AND name = ? AND state = ?",
		string(policy.Replaced), p.Kind, p.Name, string(policy.Active)); err != nil {
		return err
	}
	return t.CAS("UPDATE policy SET state = ?, leaf = ? WHERE kind = ? AND name = ? AND version = ?",
		string(policy.Active), int64(at.Index), p.Kind, p.Name, int64(p.Version))
}

const policyColumns = "SELECT kind, name, version, state, document, author, made, leaf FROM policy "

func (s *Reader) policies(ctx context.Context, query string, args ...any) (out []policy.Document, err error) {
	err = s.db.Protected().Each(ctx, func(r *sql.Rows) error {
		var d policy.Document
		var made int64
		if err := r.Scan(&d.Kind, &d.Name, &d.Version, &d.State, &d.JSON, &d.Author, &made, &d.Leaf); err != nil {
			return err
		}
		d.Made = time.Unix(made, 0).UTC()
		out = append(out, d)
		return nil
	}, query, args...)

	return out, err
}

// ActivePolicies implements [policy.Storage].
func (s *Reader) ActivePolicies(ctx context.Context) ([]policy.Document, error) {
	return s.policies(ctx, policyColumns+"WHERE state = 'active'")
}

// ApprovedPolicies returns every version that is in force or has been.
func (s *Reader) ApprovedPolicies(ctx context.Context) ([]policy.Document, error) {
	return s.policies(ctx, policyColumns+"WHERE state <> 'draft'")
}

// PolicyVersions implements [policy.Storage].
func (s *Reader) PolicyVersions(ctx context.Context, kind, name string) ([]policy.Document, error) {
	if name != "" {
		return s.policies(ctx, policyColumns+"WHERE kind = ? AND name = ? ORDER BY version DESC", kind, name)
	}
	return s.policies(ctx, policyColumns+`AS p WHERE kind = ? AND (state = 'active' OR version = (SELECT max(version) FROM policy
		WHERE kind = p.kind AND name = p.name))
		ORDER BY name, version DESC`, kind)
}

// PolicyRows implements [integrity.ApprovalReader].
func (s *Reader) PolicyRows(ctx context.Context, fn func(integrity.PolicyRow) error) error {
	docs, err := s.ActivePolicies(ctx)
	if err != nil {
		return err
	}

	for _, d := range docs {
		if err := fn(integrity.PolicyRow{Kind: d.Kind, Name: d.Name, Digest: d.Digest(), Leaf: d.Leaf}); err != nil {
			return err
		}
	}
	return nil
}
