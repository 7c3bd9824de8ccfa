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

	if w, err := s.ACME().ACMEWindow(t.Context(), "4f", "issuing", time.Unix(2, 0)); err != nil || w.Waves != 1 || w.End.Unix() != 2 {
		t.Errorf("%+v %v", w, err)
	}

	body := []byte("{\"\x00\xff")
	if err := s.Update(t.Context(), func(tx audit.Tx) error {
		return errors.Join(tx.Apply(ca.PutReport{Issuer: "issuing", Body: body}, &audit.StoredLeaf{Index: 5}),
			tx.Apply(ca.PutReport{Issuer: "issuing", Body: body}, &audit.StoredLeaf{Index: 7}))
	}); err != nil {
		t.Fatal(err)
	}
	if r, err := s.CA().Report(t.Context(), 7); err != nil || r.Issuer != "issuing" || !bytes.Equal(r.Body, body) {
		t.Errorf("%+v %v", r, err)
	}

	if _, err := s.CA().Report(t.Context(), 6); !errors.Is(err, audit.ErrNotFound) {
		t.Error(err)
	}
	if all, err := s.CA().Reports(t.Context(), "issuing", 5); err != nil || !slices.Equal(all, []uint64{7, 5}) {
		t.Errorf("%v %v", all, err)
	}
}
