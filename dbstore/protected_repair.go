package dbstore

import (
	"fmt"
	"slices"

	"chancery/audit"
	"chancery/dbstore/replica"
)

// repairRows makes the database's own copies of the protected tables, and their log, equal to what this node has in memory.
func repairRows(t *Tx, _ audit.RepairRows) error {
	if !t.protected.head.Protected() {
		return fmt.Errorf("%w: the database is not protected", audit.ErrConflict)
	}

	var deletions, writes []replica.Change
	losesRows := map[string]bool{}
	for _, table := range t.s.db.protector.schema {
		// A row cannot be deleted while another refers to it, so all that might are deleted first, and written again.
		rewriteAll := slices.ContainsFunc(table.Parents, func(parent string) bool { return losesRows[parent] })
		surplus, lacking, err := t.protected.differences(table, rewriteAll)
		if err != nil {
			return fmt.Errorf("comparing the table %s: %w", table.Name, err)
		}

		losesRows[table.Name] = len(surplus) > 0
		deletions = append(deletions, surplus...)
		writes = append(writes, lacking...)
	}

	// Foreign keys demand this order.
	slices.Reverse(deletions)
	for _, c := range slices.Concat(deletions, writes) {
		if err := c.Run(t.putStored); err != nil {
			return fmt.Errorf("repairing the table %s: %w", c.Table.Name, err)
		}
	}

	return t.protected.trimLog()
}

// differences returns the deletions and the writes that repair a table. A changed row is deleted too, because it may hold a unique value
// that another row is about to get back.
func (pt *protectedTx) differences(table *replica.Layout, rewriteAll bool) (surplus, lacking []replica.Change, err error) {
	wanted := rowsByKey{}
	err = eachRowOf(pt.tx.ctx, pt.tx.s.db.protector.working.db.Each, table, func(row []any) {
		if redacted := table.Redacted(row); redacted != nil {
			wanted[identify(table, row)] = redacted
		}
	})
	if err != nil {
		return nil, nil, err
	}

	err = eachRowOf(pt.tx.ctx, pt.tx.eachStored, table, func(row []any) {
		id := identify(table, row)
		if !rewriteAll && replica.Equal(row, wanted[id]) {
			delete(wanted, id)
			return
		}
		surplus = append(surplus, replica.Change{Table: table, Old: row})
	})
	if err != nil {
		return nil, nil, err
	}

	for _, row := range wanted {
		lacking = append(lacking, replica.Change{Table: table, New: row})
	}
	return surplus, lacking, nil
}
