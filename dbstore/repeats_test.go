package dbstore_test

import (
	"errors"
	"testing"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/signing"
	"chancery/test/kit/expect"
)

// Requests that come at the same moment share a transaction. Each of two would otherwise get a certificate or a signature.
func TestAnIdempotencyKeyBeginsOneAttemptInATransaction(t *testing.T) {
	for name, attempt := range map[string]audit.RowChange{
		"certificate": ca.PutOnce{Once: ca.Once{Key: [32]byte{1}}, Serial: []byte{1}, At: benchNow},
		"signature":   signing.Begin{ID: [32]byte{1}, At: benchNow},
	} {
		s, err := tables.Open(t.Context(), ready(t))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()

		// On PostgreSQL, the statements of a batch are sent together, and the ledger learns whose the conflict is from a second try.
		outcomes, err := attemptTwice(t, s, attempt, false)
		if errors.Is(err, audit.ErrTogether) {
			outcomes, err = attemptTwice(t, s, attempt, true)
		}
		if err != nil {
			t.Fatal(err)
		}

		expect.Outcome(t, "the first attempt at a "+name, outcomes[0], "")
		expect.ErrorIs(t, "the second attempt at a "+name, outcomes[1], audit.ErrConflict)
	}
}

// attemptTwice applies a row change for each of two intents in one transaction.
func attemptTwice(t *testing.T, s *tables.Store, attempt audit.RowChange, apart bool) (outcomes []error, err error) {
	t.Helper()

	err = s.Update(t.Context(), func(tx audit.Tx) error {
		if apart {
			tx.Apart()
		}
		for index := range uint64(2) {
			intent := audit.StoredLeaf{Index: index, Kind: audit.KindIntent, Closes: audit.NoIndex, Node: "one", Bytes: []byte{1}}
			if err := tx.Append(intent); err != nil {
				return err
			}
			outcomes = append(outcomes, tx.Apply(attempt, &intent))
		}
		return nil
	})
	return outcomes, err
}
