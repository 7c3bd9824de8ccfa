package dbstore_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

// A renewal window from before waves existed counts as one wave, and reports are what was written.
func TestMigrateReports(t *testing.T) {
	url := database(t)
	db := migratedTo(t, url, 46)
	if _, err := db.ExecContext(t.Context(),
		"INSERT INTO renewal_window (scope, begins, ends, why, made) VALUES ('issuer:issuing', 1000000, "+
			"2000000, '', 3000000)"); err != nil {
		t.Fatal(err)
	}

	db.Close()
	s, err := tables.Open(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()

	w, err := s.ACME().ACMEWindow(t.Context(), "4f", "issuing", time.Unix(2, 0))
	if err != nil {
		t.Fatalf("the migrated ACME window: %v", err)
	}
	expect.Equal(t, "the migrated ACME window: Waves", w.Waves, 1)
	expect.Equal(t, "the migrated ACME window: its end", w.End.Unix(), 2)

	body := []byte("{\"\x00\xff")
	if err := s.Update(t.Context(), func(tx audit.Tx) error {
		return errors.Join(tx.Apply(ca.PutReport{Issuer: "issuing", Body: body}, &audit.StoredLeaf{Index: 5}),
			tx.Apply(ca.PutReport{Issuer: "issuing", Body: body}, &audit.StoredLeaf{Index: 7}))
	}); err != nil {
		t.Fatal(err)
	}

	r, err := s.CA().Report(t.Context(), 7)
	if err != nil {
		t.Fatalf("Report: %v", err)
	}
	expect.Equal(t, "Report: Issuer", r.Issuer, "issuing")
	if !bytes.Equal(r.Body, body) {
		t.Errorf("Report: Body is %x, want %x", r.Body, body)
	}

	_, err = s.CA().Report(t.Context(), 6)
	expect.ErrorIs(t, "Report of an entry that has none", err, audit.ErrNotFound)
	if all, err := s.CA().Reports(t.Context(), "issuing", 5); err != nil || !slices.Equal(all, []uint64{7, 5}) {
		t.Errorf("Reports = %v, %v; want [7 5]", all, err)
	}
}
