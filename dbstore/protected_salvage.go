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
	strict bool                 // see [Store.SalvageStrictly]
	marked protection.Position
}

// rowsByKey has whole rows under the result of [identify].
type rowsByKey map[string][]any

func identify(table *replica.Layout, row []any) string {
	return string(dbkey.AppendValues(nil, table.KeyOf(row)))
}

// Salvage reads the secrets of rows from a log that [Protection.AsItIs] disregards, so that [Store.Adopt] keeps those of unchanged rows.
// Rows that are secret as a whole, which are the server's own keys, are generated again. Call it before the ledger is opened, with the
// node's mark.
func (s *Store) Salvage(ctx context.Context, secret []byte, marked protection.Position) error {
	return s.salvage(ctx, salvage{secret: protection.NewSecret(secret), marked: marked})
}

// SalvageStrictly is [Store.Salvage] for a change of the secret. [Store.Adopt] then fails on any row that the previous secret does not
// vouch for. A check beforehand would not do, because a trigger can change rows within the adoption's own transaction.
// The ledger, which is opened afterwards, then accepts no head row but the one that was salvaged.
func (s *Store) SalvageStrictly(ctx context.Context, previous []byte, marked protection.Position) error {
	return s.salvage(ctx, salvage{secret: protection.NewSecret(previous), strict: true, marked: marked})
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

		wasProtected := found.strict || found.marked.Protected()
		if wasProtected && !seen.Protected() {
			return protection.ErrForged
		}
		if found.strict {
			if err := checkContinues(ctx, snap.Each, found.marked, seen.State); err != nil {
				return err
			}
		}
		return eachChange(ctx, snap.Each, p.schema, seen.Start(), seen, found.apply)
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

// checkHead checks that the head row of a strict adoption is still the one that was salvaged.
func (s *salvage) checkHead(row protection.Head) error {
	if !s.strict {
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
	if !s.strict {
		return nil
	}
	return s.head.key
}

// SalvagedRow returns a row of a protected table as the previous secret vouches for it, or nil if there is none. During a change of the
// secret, the database's own table is checked only at the end, so a [Noun] that tags rows must not read it.
func (t *Tx) SalvagedRow(table string, key ...any) Row {
	p := t.s.db.protector
	values := p.salvaged.rows[table][string(dbkey.AppendValues(nil, key))]
	if values == nil {
		return nil
	}
	return p.schema.Named(table).ByColumn(values)
}

// NotAdopted returns the error for a table with a row that the previous secret does not vouch for.
func NotAdopted(table string) error {
	return fmt.Errorf("%w: somebody else has written to the table %s during the change of the secret", audit.ErrTampered, table)
}
