package dbstore

import (
	"context"
	"database/sql"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/verify"
)

var _ policy.Storage = (*AdminReader)(nil)

func (t *tx) applyPolicy(p audit.Projection, at *audit.StoredLeaf) (handled bool, err error) {
	switch p := p.(type) {
	case policy.Put:
		_, err = t.exec("INSERT INTO policy (kind, name, version, state, document, author, made, leaf) VALUES (?, ?, ?, ?, ?, ?, ?, 0)",
			p.Kind, p.Name, int64(p.Version), string(policy.Draft), p.JSON, p.Author, p.Made.Unix())
	case policy.Enforce:
		err = t.enforce(p, at)
	case policy.Reinstate:
		err = t.reinstate(p.Document, at)
	default:
		return false, nil
	}
	return true, err
}

// reinstate gives a document the next version if its own is taken.
func (t *tx) reinstate(d policy.Document, at *audit.StoredLeaf) error {
	var last uint64
	if err := t.row([]any{&last}, "SELECT coalesce(max(version), 0) FROM policy WHERE kind = ? AND name = ?", d.Kind, d.Name); err != nil {
		return err
	}
	d.Version = max(d.Version, last+1)
	if _, err := t.applyPolicy(policy.Put{Document: d}, at); err != nil {
		return err
	}
	return t.enforce(policy.Enforce{Kind: d.Kind, Name: d.Name, Version: d.Version}, at)
}

// enforce deactivates the current version under a name before the next version comes into force.
func (t *tx) enforce(p policy.Enforce, at *audit.StoredLeaf) error {
	if p.Version == 0 {
		return t.cas("UPDATE policy SET state = ? WHERE kind = ? AND name = ? AND state = ?",
			string(policy.Retired), p.Kind, p.Name, string(policy.Active))
	}
	if _, err := t.exec("UPDATE policy SET state = ? WHERE kind = ? AND name = ? AND state = ?",
		string(policy.Replaced), p.Kind, p.Name, string(policy.Active)); err != nil {
		return err
	}
	return t.cas("UPDATE policy SET state = ?, leaf = ? WHERE kind = ? AND name = ? AND version = ?",
		string(policy.Active), int64(at.Index), p.Kind, p.Name, int64(p.Version))
}

const policyColumns = "SELECT kind, name, version, state, document, author, made, leaf FROM policy "

func (s *AdminReader) policies(ctx context.Context, query string, args ...any) (out []policy.Document, err error) {
	err = s.each(ctx, func(r *sql.Rows) error {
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
func (s *AdminReader) ActivePolicies(ctx context.Context) ([]policy.Document, error) {
	return s.policies(ctx, policyColumns+"WHERE state = 'active'")
}

// PolicyVersions implements [policy.Storage].
func (s *AdminReader) PolicyVersions(ctx context.Context, kind, name string) ([]policy.Document, error) {
	if name != "" {
		return s.policies(ctx, policyColumns+"WHERE kind = ? AND name = ? ORDER BY version DESC", kind, name)
	}
	return s.policies(ctx, policyColumns+`AS p WHERE kind = ? AND (state = 'active' OR version = (SELECT max(version) FROM policy
		WHERE kind = p.kind AND name = p.name))
		ORDER BY name, version DESC`, kind)
}

// PolicyRows implements [verify.ApprovalReader].
func (s *AdminReader) PolicyRows(ctx context.Context, fn func(verify.PolicyRow) error) error {
	docs, err := s.ActivePolicies(ctx)
	for _, d := range docs {
		if err := fn(verify.PolicyRow{Kind: d.Kind, Name: d.Name, Digest: d.Digest(), Leaf: d.Leaf}); err != nil {
			return err
		}
	}
	return err
}
