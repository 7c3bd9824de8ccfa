package dbstore

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/audit"
	"chancery/dbstore/protection"
	"chancery/dbstore/replica"
)

// ErrNodesLackSecret means that other running nodes could not use a protected database.
var ErrNodesLackSecret = errors.New("other running nodes are of an older version, or lack this node's database secret")

// protectEmpty protects a database without an audit log. Rows that it has already count for nothing.
func (pt *protectedTx) protectEmpty() error {
	head, err := pt.tx.Head()
	if err != nil {
		return err
	}
	if head.Size > 0 || pt.head.Protected() { // another node was faster
		return nil
	}

	pt.newEpoch()
	return pt.storeEpoch(records{})
}

func (pt *protectedTx) newEpoch() {
	p := pt.tx.s.db.protector

	// Other nodes may have seen a later epoch than this one's mark.
	replaced := p.marked
	if p.salvaged.head.Generation > replaced.Generation {
		replaced = p.salvaged.head.Position
	}

	pt.head.State = protection.NewEpoch(replaced)
	pt.head.Receipts = p.salvaged.head.Receipts
	pt.head.key = p.secret.EpochKey(pt.head.Position)
}

func (pt *protectedTx) storeEpoch(rows records) error {
	if err := pt.restartLog(rows); err != nil {
		return err
	}
	return pt.writeHead()
}

// Adopt takes the rows of a database that is not protected as they are, records that in one entry, and protects them from then on.
// After [ErrNodesLackSecret], or audit.ErrConflict because the rows have just changed, call it again later.
func (s *Store) Adopt(ctx context.Context, ledger *audit.Ledger, reason string) error {
	p := s.db.protector
	if p.secret == nil {
		return errors.New("this node has no database secret")
	}
	if s.Protection().Protected() {
		return nil
	}

	lacking, err := s.nodesLackingSecret(ctx)
	if err != nil {
		return err
	}
	if lacking > 0 {
		return ErrNodesLackSecret
	}

	rows, err := takeStock(ctx, s.db.Each, p.schema)
	if err != nil {
		return err
	}
	if _, err := ledger.Append(ctx, rows.Entry(ledger.Node(), reason), rows); err != nil {
		return err
	}

	// A reader can keep the write-ahead log from being emptied now. Later commits then overwrite the secrets in it.
	_ = s.Scrub(ctx)
	return nil
}

// ToReview names the kinds of rows that an administrator should look through after [Store.Adopt].
func (s *Store) ToReview() (kinds []string) {
	for _, table := range s.db.protector.schema {
		if table.Review != "" {
			kinds = append(kinds, table.Review)
		}
	}
	return kinds
}

// takeStock counts and hashes the rows that an administrator should look through, without their secrets.
func takeStock(ctx context.Context, each eachRow, schema replica.Schema) (stock audit.AdoptRows, err error) {
	var hashes [][]byte
	for _, table := range schema {
		if table.Review == "" {
			continue
		}

		before := len(hashes)
		err := eachRowOf(ctx, each, table, func(row []any) {
			sum := sha256.Sum256(replica.Change{Table: table, New: row}.Redacted().Append(nil))
			hashes = append(hashes, sum[:])
		})
		if err != nil {
			return stock, err
		}
		stock.Counts = append(stock.Counts, fmt.Sprintf("%s: %d", table.Review, len(hashes)-before))
	}

	slices.SortFunc(hashes, bytes.Compare)
	stock.Digest = audit.Digest("adopted-rows", bytes.Join(hashes, nil))
	return stock, nil
}

// beginAdoption leaves the work to the end of the transaction, so that it covers the rows of the whole batch.
func beginAdoption(t *Tx, p audit.AdoptRows) error {
	if t.protected.head.Protected() {
		return fmt.Errorf("%w: another node has protected the database", audit.ErrConflict)
	}

	now, err := takeStock(t.ctx, t.eachStored, t.s.db.protector.schema)
	if err != nil {
		return err
	}
	if now.Digest != p.Digest {
		return fmt.Errorf("%w: the rows are not those that the entry names", audit.ErrConflict)
	}

	t.protected.adopts = true
	t.redo.incomplete = true // it changes every row, so a new snapshot is smaller
	return nil
}

// adopt begins an epoch with the rows of the database's own tables.
func (pt *protectedTx) adopt() error {
	pt.newEpoch()
	pt.head.Adopted = time.Now().Unix()

	previous := pt.tx.s.db.protector.salvaged.previousKey()
	for _, tableSet := range pt.tx.s.declared.tableSets {
		if tableSet.Adopt != nil && previous == nil {
			if err := tableSet.Adopt(pt.tx); err != nil {
				return err
			}
		}
		if tableSet.Tag != nil {
			if err := tableSet.Tag(pt.tx, previous); err != nil {
				return err
			}
		}
	}

	var all records
	for _, table := range pt.tx.s.db.protector.schema {
		if err := pt.adoptTable(table, &all); err != nil {
			return fmt.Errorf("taking the table %s as it is: %w", table.Name, err)
		}
	}
	return pt.storeEpoch(all)
}

// adoptTable adds the rows of a table to the records, and removes their secrets from it.
func (pt *protectedTx) adoptTable(table *replica.Layout, all *records) error {
	salvaged := &pt.tx.s.db.protector.salvaged
	unseen := maps.Clone(salvaged.rows[table.Name])
	var foreign int
	var redactions []replica.Change

	err := eachRowOf(pt.tx.ctx, pt.tx.eachStored, table, func(row []any) {
		if redacted := table.Redacted(row); !replica.Equal(row, redacted) {
			redactions = append(redactions, replica.Change{Table: table, Old: row, New: redacted})
		}

		id := identify(table, row)
		if whole := unseen[id]; replica.Equal(row, table.Redacted(whole)) {
			row = whole
			delete(unseen, id)
		} else {
			foreign++
		}
		all.add(replica.Change{Table: table, New: row})
	})
	if err != nil {
		return err
	}

	differs := foreign > 0 || len(unseen) > 0
	if differs && salvaged.mustMatch(table) {
		return NotAdopted(table.Name)
	}

	for _, c := range redactions {
		if err := c.Run(pt.tx.putStored); err != nil {
			return err
		}
	}
	return nil
}
