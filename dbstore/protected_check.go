package dbstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/audit"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
)

// TableCheck finds out whether somebody else has written to a table that is too large to be protected in memory.
//
// Not every loss is reported. A deleted ACME account or SSH certificate is missed by searches, a deleted certificate is missed
// by fresh_key, and a closed CRL shard without its certificates is no longer renewed. A writer can drop or repeat queued notifications
// and uploads, change ACME's rate limits and renewal advice, and empty the memory of ECDSA nonces. If a stored signature is deleted, a
// repeated request has the same file signed again.
//
// A writer can also hold changes back. A node that has not seen them acts without them, and the node that made them notices within
// seconds, or at its next start. A decision can stay out of the other nodes' journals, which is reported, so a recovery should use the
// journal of every node. A writer can make a transaction fail and keep its rows: for example the account of a single-use external
// account key that stays unspent, or a certificate that OCSP calls good although no entry records it as done.
//
// A node that has never seen the protected database trusts the database that it finds, even an older copy or, on PostgreSQL, a database
// whose protection was removed. That applies to a new node, to a node that was stopped when the protection began, and after a recovery that
// has warned of it.
type TableCheck struct {
	Table string
	// Intact reads a snapshot of a protected database.
	Intact func(ctx context.Context, snap *DB) (bool, error)
}

// Forged notes that a row of a table is not authentic, and returns the error for the request that needed it.
func (db *DB) Forged(table string) error {
	if p := db.protector; p != nil {
		p.mu.Lock()
		p.forged[table] = time.Now()
		p.mu.Unlock()
	}
	return fmt.Errorf("%w: a row of the table %s was changed outside the server", audit.ErrUnavailable, table)
}

// ForgedSince returns the tables in which a reader has met such a row since a time.
func (s *Store) ForgedSince(since time.Time) (tables []string) {
	p := s.db.protector
	p.mu.Lock()
	defer p.mu.Unlock()

	for table, at := range p.forged {
		if at.After(since) {
			tables = append(tables, table)
		}
	}
	return tables
}

// Damaged returns the tables that somebody else has written to, sorted. It finds none in a database that is not protected.
func (s *Store) Damaged(ctx context.Context) ([]string, error) {
	return s.damaged(ctx, s.db.protector, damagedMirrors, s.damagedTagged)
}

// DamagedProtected is the part of [Store.Damaged] that reads the head row and the protected tables.
func (s *Store) DamagedProtected(ctx context.Context) ([]string, error) {
	// A node that nobody asks would otherwise fall behind, and not notice a fork.
	err := s.db.Protected().Refresh(ctx)
	if errors.Is(err, errDamagedLog) {
		return []string{"protected_change"}, nil
	}
	return s.damaged(ctx, s.db.protector, damagedMirrors)
}

// DamagedTagged is the other part of [Store.Damaged], whose time grows with the certificates and orders.
func (s *Store) DamagedTagged(ctx context.Context) ([]string, error) {
	return s.damaged(ctx, s.db.protector, s.damagedTagged)
}

// DamagedSnapshot is [Store.Damaged] for a store that has not been given this secret, such as one from [OpenSnapshot]. marked is the
// node's mark from before that was opened.
func (s *Store) DamagedSnapshot(ctx context.Context, secret []byte, marked protection.Position) (tables []string, err error) {
	p := newProtector()
	p.secret = protection.NewSecret(secret)
	if p.schema, err = s.ProtectedSchema(); err != nil {
		return nil, err
	}

	if tables, err = s.damaged(ctx, p, damagedMirrors, s.damagedTagged); err != nil {
		return nil, err
	}
	if len(tables) > 0 {
		return tables, nil
	}

	err = checkContinues(ctx, recordsIn(s.db.Each), marked, p.newest.Load().State)
	if errors.Is(err, audit.ErrTampered) {
		return []string{"ledger_head"}, nil
	}
	return nil, err
}

// inspection returns damaged tables of a snapshot whose head row is authentic.
type inspection func(ctx context.Context, snap *DB, schema replica.Schema, seen *sighting) ([]string, error)

func (s *Store) damaged(ctx context.Context, p *protector, inspections ...inspection) (tables []string, err error) {
	err = s.db.Snapshot(ctx, func(snap *DB) error {
		seen, err := p.sight(ctx, snap)
		if errors.Is(err, audit.ErrTampered) {
			tables = []string{"ledger_head"}
			return nil
		}
		if err != nil {
			return err
		}
		if !seen.Protected() {
			return nil
		}

		keyed := *snap
		keyed.rowKey = seen.key
		keyed.wrappingKey = p.secret.WrappingKey()
		keyed.lastDecision = seen.LastDecision
		for _, inspect := range inspections {
			found, err := inspect(ctx, &keyed, p.schema, seen)
			if err != nil {
				return err
			}
			tables = append(tables, found...)
		}
		return nil
	})

	slices.Sort(tables)
	return slices.Compact(tables), err
}

// damagedMirrors compares the database's own tables with the log. It needs no memory for rows: for each table it adds the tags of the rows
// that the log inserts, and subtracts the tags of the rows that it deletes and of the rows that are stored. Without the key, nobody can
// make other rows cancel out.
func damagedMirrors(ctx context.Context, snap *DB, schema replica.Schema, seen *sighting) (tables []string, err error) {
	weight := func(row []any) uint64 {
		if row == nil {
			return 0
		}
		return binary.BigEndian.Uint64(seen.key.Tag("weight", row...))
	}

	sums := map[*replica.Layout]uint64{}
	err = eachChange(ctx, recordsIn(snap.Each), schema, seen.Start(), seen, func(c replica.Change) error {
		c = c.Redacted()
		sums[c.Table] += weight(c.New) - weight(c.Old)
		return nil
	})
	if errors.Is(err, errDamagedLog) {
		return []string{"protected_change"}, nil
	}
	if err != nil {
		return nil, err
	}

	var surplus int
	const outside = "SELECT count(*) FROM protected_change WHERE seq < ? OR seq >= ?"
	if err := snap.One(ctx, []any{&surplus}, outside, int64(seen.Kept), int64(seen.Next)); err != nil {
		return nil, err
	}
	if surplus > 0 {
		tables = append(tables, "protected_change")
	}

	for _, table := range schema {
		sum := sums[table]
		if err := eachRowOf(ctx, snap.Each, table, func(row []any) { sum -= weight(row) }); err != nil {
			return nil, fmt.Errorf("reading the table %s: %w", table.Name, err)
		}
		if sum != 0 {
			tables = append(tables, table.Name)
		}
	}
	return tables, nil
}

func (s *Store) damagedTagged(ctx context.Context, snap *DB, _ replica.Schema, _ *sighting) (tables []string, err error) {
	for _, tableSet := range s.declared.tableSets {
		for _, check := range tableSet.Checks {
			intact, err := check.Intact(ctx, snap)
			if err != nil {
				return nil, fmt.Errorf("reading the table %s: %w", check.Table, err)
			}
			if !intact {
				tables = append(tables, check.Table)
			}
		}
	}
	return tables, nil
}
