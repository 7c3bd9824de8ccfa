package dbstore

import (
	"context"
	"fmt"

	"chancery/audit"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
)

// salvage is what an adoption knows of the protection that it replaces. The zero value knows nothing.
type salvage struct {
	secret *protection.Secret
	head   sighting
	rows   map[string]rowsByKey // by table
	marked protection.Position
	checks salvageChecks
}

// salvageChecks says how much an adoption compares with what it has salvaged. It does so within its transaction, because a trigger
// could change rows after any earlier check.
type salvageChecks int

const (
	checkNothing   salvageChecks = iota
	checkProtected               // the head row and the protected tables
	checkTags                    // these, and the tags of all other rows
)

// rowsByKey has whole rows under the result of [identify].
type rowsByKey map[string][]any

func identify(table *replica.Layout, row []any) string {
	return string(dbkey.AppendValues(nil, table.KeyOf(row)))
}

// Salvage reads the secrets of rows from a log that [Protection.AsItIs] disregards, so that [Store.Adopt] keeps the secrets of unchanged
// rows. Rows that are secret as a whole, which are the server's own keys, are generated again. Call it before the audit log is opened, with
// the node's mark.
func (s *Store) Salvage(ctx context.Context, secret []byte, marked protection.Position) error {
	return s.salvage(ctx, salvage{secret: protection.NewSecret(secret), marked: marked})
}

// SalvageProtected is [Store.Salvage] for taking only the tagged tables as they are. The audit log then accepts no head row but the row
// that was salvaged, and [Store.Adopt] fails if a protected table differs from the log.
func (s *Store) SalvageProtected(ctx context.Context, secret []byte, marked protection.Position) error {
	return s.salvage(ctx, salvage{secret: protection.NewSecret(secret), marked: marked, checks: checkProtected})
}

// SalvageStrictly is [Store.SalvageProtected] for a change of the secret. [Store.Adopt] then fails on any row that the previous secret
// does not vouch for.
func (s *Store) SalvageStrictly(ctx context.Context, previous []byte, marked protection.Position) error {
	return s.salvage(ctx, salvage{secret: protection.NewSecret(previous), marked: marked, checks: checkTags})
}

// Salvaged reports whether the secrets of rows have been read.
func (s *Store) Salvaged() bool { return s.db.protector.salvaged.rows != nil }

func (s *Store) salvage(ctx context.Context, found salvage) error {
	p := s.db.protector
	found.rows = map[string]rowsByKey{}
	for _, table := range p.schema {
		found.rows[table.Name] = rowsByKey{}
	}

	earlier := newProtector()
	earlier.secret = found.secret
	err := s.db.Snapshot(ctx, func(snap *DB) error {
		seen, err := earlier.sight(ctx, snap)
		if err != nil {
			return err
		}
		found.head = *seen

		wasProtected := found.checks == checkTags || found.marked.Protected()
		switch {
		case wasProtected && !seen.Protected():
			return protection.ErrForged
		case !seen.Protected(): // there is no log to compare with
			found.checks = checkNothing
		case found.checks != checkNothing:
			if err := checkContinues(ctx, recordsIn(snap.Each), found.marked, seen.State); err != nil {
				return err
			}
		}
		return eachChange(ctx, recordsIn(snap.Each), p.schema, seen.Start(), seen, found.apply)
	})
	if err != nil {
		return err
	}

	p.salvaged = found
	return nil
}

func (s *salvage) apply(c replica.Change) error {
	rows := s.rows[c.Table.Name]
	if c.Old != nil {
		delete(rows, identify(c.Table, c.Old))
	}
	if c.Table.Redacted(c.New) != nil {
		rows[identify(c.Table, c.New)] = c.New
	}
	return nil
}

// checkHead checks that the head row is still the row that was salvaged, if the adoption checks anything.
func (s *salvage) checkHead(row protection.Head) error {
	if s.checks == checkNothing {
		return nil
	}

	state, err := s.secret.Open(row)
	if err != nil {
		return err
	}
	if state != s.head.State {
		return NotAdopted("ledger_head")
	}
	return nil
}

// previousKey returns the key that must vouch for the tags of rows, or nil if they are taken as they are.
func (s *salvage) previousKey() *dbkey.Key {
	if s.checks != checkTags {
		return nil
	}
	return s.head.key
}

// mustMatch reports whether a protected table must be as the log has it.
func (s *salvage) mustMatch(table *replica.Layout) bool {
	return s.checks == checkTags || s.checks == checkProtected && !table.Derived
}

// KeepsProtected reports whether an adoption keeps the protected tables as the log has them. [TableSet.Adopt] may then change only the
// tables that are [Table.Derived].
func (t *Tx) KeepsProtected() bool { return t.s.db.protector.salvaged.checks != checkNothing }

// SalvagedRow returns a row of a protected table as the previous secret vouches for it, or nil if there is none. During a change of the
// secret, the database's own table is checked only at the end, so a [TableSet] that tags rows must not read it.
func (t *Tx) SalvagedRow(table string, key ...any) Row {
	p := t.s.db.protector
	values := p.salvaged.rows[table][string(dbkey.AppendValues(nil, key))]
	if values == nil {
		return nil
	}
	return p.schema.Named(table).ByColumn(values)
}

// NotAdopted returns the error for a table with a row that the salvaged secret does not vouch for.
func NotAdopted(table string) error {
	return fmt.Errorf("%w: somebody else has written to the table %s while it was being adopted", audit.ErrTampered, table)
}
