package audit_test

import (
	"testing"
	"time"

	"chancery/audit"
)

// A clock that had run ahead is distinguished from one that is now behind by the entries in between.
func TestRanAhead(t *testing.T) {
	const day = 24 * time.Hour
	b := newLedger(t)
	born := time.Now()

	entry := func(after time.Duration) {
		t.Helper()
		b.ahead.Store(int64(after))
		if _, err := b.ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil)); err != nil {
			t.Fatal(err)
		}
	}

	asked := func(what string, now, dated time.Duration, want bool) {
		t.Helper()
		got, err := b.ledger.RanAhead(t.Context(), b.ledger.Head().Size-1, born.Add(now), born.Add(dated))
		if err != nil || got != want {
			t.Errorf("%s: RanAhead = %t, %v; want %t", what, got, err, want)
		}
	}

	for i := range time.Duration(30) {
		entry(i * day)
	}

	asked("late by weeks", 5*day, 29*day, false)
	asked("before the ledger was born", -time.Hour, 29*day, false)
	for range 3 {
		entry(400 * day)
	}

	asked("was a year ahead", 30*day, 400*day, true)
	entry(30 * day)
	entry(30*day + time.Hour)
	asked("was an hour ahead", 30*day+time.Minute, 30*day+time.Hour, true)
	b.ahead.Store(int64(30 * day))
}
