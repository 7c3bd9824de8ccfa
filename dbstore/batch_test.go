package dbstore_test

import (
	"database/sql"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/internal/redolog"
	"chancery/test/kit/expect"
)

// This condition is what detects one repeated nonce, or one intent that is closed twice, among the rows of a batch.
func TestPipelinedStatementMustChangeExactlyItsRows(t *testing.T) {
	n := newProtectedNode(t, nodeSecret)
	if !n.store.Shared() {
		t.Skip("SQLite has no pipeline")
	}

	const expected = 3
	for changed := range expected + 2 {
		err := n.store.Update(t.Context(), func(tx audit.Tx) error {
			const insert = "INSERT INTO rate_bucket (bucket, full_at) SELECT 'bucket ' || i, 0 FROM generate_series(1, ?::int) AS i"
			tx.(*dbstore.Tx).Expect(expected, insert, changed)
			return nil
		})

		wantErr, wantRows := audit.ErrTogether, 0
		if changed == expected {
			wantErr, wantRows = nil, expected
		}
		expect.ErrorIs(t, fmt.Sprintf("Update that changes %d rows", changed), err, wantErr)

		var stored int
		n.must(n.outsider.QueryRowContext(t.Context(), "SELECT count(*) FROM rate_bucket").Scan(&stored))
		expect.Equal(t, fmt.Sprintf("the stored rows of %d", changed), stored, wantRows)
		n.tamper("DELETE FROM rate_bucket")
	}
}

// A backup must begin again with a snapshot, and not silently lack the statement.
func TestStatementThatCannotBeRecordedLeavesAGapInTheRedoLog(t *testing.T) {
	r := newRecording(t)

	// Each database takes an argument that the redo log has no encoding for.
	statement := "DELETE FROM rate_bucket WHERE bucket = :bucket"
	var argument any = sql.Named("bucket", "a")
	if r.store.Shared() {
		statement = "DELETE FROM rate_bucket WHERE bucket = ANY(?::text[])"
		argument = []string{"a"}
	}

	r.must(r.store.Update(t.Context(), func(tx audit.Tx) error {
		if _, err := tx.Head(); err != nil {
			return err
		}
		if err := tx.(*dbstore.Tx).Put(statement, argument); err != nil {
			return err
		}
		return tx.(*dbstore.Tx).Put("DELETE FROM rate_bucket WHERE bucket = ?", "b")
	}))

	_, err := r.read()
	expect.ErrorIs(t, "ReadRedo", err, redolog.ErrGap)
}
