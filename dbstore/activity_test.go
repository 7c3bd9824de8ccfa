package dbstore_test

import (
	"context"
	"fmt"
	"testing"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/dbstore/tables"
)

// BenchmarkActivity reports on 10 million uses: a year in which 20 programs use four versions of a key every day, in two ways.
func BenchmarkActivity(b *testing.B) {
	const days, programs, daily = 365, 20, 685
	ctx := b.Context()
	db, err := tables.Open(ctx, "sqlite:"+b.TempDir()+"/db")
	if err != nil {
		b.Fatal(err)
	}
	defer db.Close()

	keys := [][32]byte{{1}, {2}, {3}, {4}}
	put := activity.Put{To: 1}
	for day := range activity.Day(days) {
		for n := range 2 * programs {
			use := activity.Use{Requester: fmt.Sprintf("machine:program-%d/officer:ada", n/2), Action: []string{"encrypt", "decrypt"}[n%2],
				Count: daily, First: day.Time(), Last: day.Time()}
			put.Counts = append(put.Counts, activity.Count{Key: keys[day*4/days], Day: day, Use: use})
		}
	}

	if err := db.Update(ctx, func(tx audit.Tx) error { return tx.Apply(put, nil) }); err != nil {
		b.Fatal(err)
	}

	counter := activity.Counter{Storage: db.Uses(), Size: func() uint64 { return 1 },
		Leaves: func(context.Context, uint64, uint64, func(uint64, []byte) error) error { return nil }}
	for _, span := range []activity.Day{30, days} {
		b.Run(fmt.Sprint(int(span), " days"), func(b *testing.B) {
			for b.Loop() {
				r, err := counter.Report(ctx, keys, activity.Period{To: span - 1})
				if err != nil {
					b.Fatalf("Report: %v", err)
				}
				if want := uint64(span) * 2 * programs * daily; r.Total != want {
					b.Fatalf("Report counts %d uses, want %d", r.Total, want)
				}
			}
		})
	}
}
