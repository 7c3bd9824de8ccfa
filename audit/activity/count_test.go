package activity_test

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/audit/activity"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

var key = [32]byte{1}

// memoryLog is an audit log with the counts of its first entries. Each read and write is a point of package inject.
type memoryLog struct {
	leaves  [][]byte
	counted uint64
	counts  []activity.Count
}

func (m *memoryLog) add(t *testing.T, kind audit.Kind, op audit.Op, at time.Time, closes uint64, fields audit.Fields) uint64 {
	t.Helper()
	leaf, err := audit.Leaf{Kind: kind, Op: op, Time: at, Closes: closes, Fields: fields.Sorted()}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	m.leaves = append(m.leaves, leaf)
	return uint64(len(m.leaves) - 1)
}

// sign adds the intent of a signature, and its closing entry.
func (m *memoryLog) sign(t *testing.T, requester string, at time.Time, outcome audit.Kind) {
	var fields audit.Fields
	fields.Hash(audit.TagKey, key)
	fields.Text(audit.TagRequester, requester)
	m.add(t, outcome, audit.OpCMS, at, m.add(t, audit.KindIntent, audit.OpCMS, at, audit.NoIndex, fields), nil)
}

// fillTo adds entries that count for nothing.
func (m *memoryLog) fillTo(t *testing.T, size int) {
	for len(m.leaves) < size {
		m.add(t, audit.KindEvent, audit.OpConfig, endOfMarch, audit.NoIndex, nil)
	}
}

func (m *memoryLog) Counted(context.Context) (uint64, error) {
	return m.counted, inject.Point("Counted")
}

func (m *memoryLog) LastUse(context.Context, [32]byte) (time.Time, error) {
	return time.Time{}, inject.Point("LastUse")
}

func (m *memoryLog) Totals(context.Context, activity.Period) ([]activity.Count, uint64, error) {
	return slices.Clone(m.counts), m.counted, inject.Point("Totals")
}

func (m *memoryLog) Activity(context.Context, [][32]byte, activity.Period) ([]activity.Use, map[activity.Day]uint64, uint64, error) {
	return nil, map[activity.Day]uint64{}, m.counted, inject.Point("Activity")
}

func (m *memoryLog) counter() *activity.Counter {
	return &activity.Counter{
		Storage: m,
		Size:    func() uint64 { return uint64(len(m.leaves)) },
		Leaves: func(_ context.Context, from, to uint64, fn func(uint64, []byte) error) error {
			for index := from; index < to; index++ {
				if err := fn(index, m.leaves[index]); err != nil {
					return err
				}
			}
			return inject.Point("Leaves")
		},
		Write: func(_ context.Context, changes ...audit.RowChange) error {
			if err := inject.Point("Write"); err != nil {
				return err
			}
			put := changes[0].(activity.Put)
			m.counted = put.To
			m.counts = append(m.counts, put.Counts...)
			return nil
		},
	}
}

func TestStepCountsBetween256And4096Entries(t *testing.T) {
	for _, c := range []struct {
		size    int
		counted uint64
		more    bool
	}{
		{size: 255},
		{size: 256, counted: 256},
		{size: 4096, counted: 4096},
		{size: 4097, counted: 4096, more: true},
	} {
		log := &memoryLog{}
		log.fillTo(t, c.size)

		var more bool
		err := inject.EachFault(t, "Step", func() (err error) {
			more, err = log.counter().Step(t.Context())
			return err
		})
		if err != nil || more != c.more || log.counted != c.counted {
			t.Errorf("Step over %d entries = %t, %v, and counts %d; want %t and %d", c.size, more, err, log.counted, c.more, c.counted)
		}
	}
}

func TestReportsCoverTheFirstAndLastDayOfTheirPeriod(t *testing.T) {
	day := func(n int) time.Time { return endOfMarch.AddDate(0, 0, n) }
	period := activity.Period{From: activity.DayOf(day(0)), To: activity.DayOf(day(1))}

	log := &memoryLog{}
	log.sign(t, "ada", day(0), audit.KindDone)
	log.counted = 1 // its intent is read separately
	log.sign(t, "ada", day(-1), audit.KindDone)
	log.sign(t, "acme:1", day(1), audit.KindDone)
	log.sign(t, "acme:2", day(1), audit.KindDone)
	log.sign(t, "ada", day(1), audit.KindFailed)
	log.sign(t, "ada", day(2), audit.KindDone)
	counter := log.counter()

	var report activity.Report
	expect.ErrorIs(t, "Report", inject.EachFault(t, "Report", func() (err error) {
		report, err = counter.Report(t.Context(), [][32]byte{key}, period)
		return err
	}), nil)
	expect.Equal(t, "the uses", report.Uses, []activity.Use{
		{Requester: activity.ACME, Action: "sign", Count: 2, First: day(1), Last: day(1)},
		{Requester: "ada", Action: "sign", Count: 1, First: day(0), Last: day(0)},
	})

	var totals map[string]map[activity.Day]uint64
	expect.ErrorIs(t, "Totals", inject.EachFault(t, "Totals", func() (err error) {
		totals, _, err = counter.Totals(t.Context(), period)
		return err
	}), nil)
	expect.Equal(t, "the totals", totals, map[string]map[activity.Day]uint64{
		"sign": {period.From: 1, period.To: 2}, activity.Failure: {period.To: 1},
	})

	var last map[[32]byte]time.Time
	expect.ErrorIs(t, "LastUses", inject.EachFault(t, "LastUses", func() (err error) {
		last, err = counter.LastUses(t.Context(), [][32]byte{key})
		return err
	}), nil)
	expect.Equal(t, "the last use", last[key], day(2))
}

func TestReportLeavesOutMoreThanOneStepOfEntries(t *testing.T) {
	for size, want := range map[int]uint64{4096: 0, 4097: 4097} {
		log := &memoryLog{}
		log.fillTo(t, size)

		report, err := log.counter().Report(t.Context(), nil, activity.Period{})
		if err != nil || report.Uncounted != want {
			t.Errorf("Report over %d entries leaves out %d, %v; want %d", size, report.Uncounted, err, want)
		}
	}
}

func TestUsesOfABatchAreSummedByRequesterAndAction(t *testing.T) {
	use := audit.Use{Action: "decrypt", Requester: "app", Subject: key[:]}
	uses := audit.Uses{List: []audit.Use{use, use, use}}
	fields, _ := uses.Encode()
	intent := audit.Leaf{Kind: audit.KindIntent, Op: audit.OpDecrypt, Time: endOfMarch, Fields: fields.Sorted()}
	done := audit.Leaf{Kind: audit.KindDone, Fields: []audit.Field{{Tag: audit.TagWithheld, Value: []byte{2}}}}

	expect.Equal(t, "UsesOf", activity.UsesOf(intent, done), []activity.Use{
		{Requester: "app", Action: "decrypt", Count: 2, First: endOfMarch, Last: endOfMarch},
		{Requester: "app", Action: activity.Refused, Count: 1, First: endOfMarch, Last: endOfMarch},
	})
}

func TestReportListsTheBusiestRequesterFirst(t *testing.T) {
	log := &memoryLog{}
	for n := range 12 {
		for range n + 1 {
			log.sign(t, fmt.Sprint(n), endOfMarch, audit.KindDone)
		}
	}

	report, err := log.counter().Report(t.Context(), [][32]byte{key}, activity.Period{To: activity.DayOf(endOfMarch)})
	expect.Outcome(t, "Report", err, "")
	var counts []uint64
	for _, use := range report.Uses {
		counts = append(counts, use.Count)
	}
	expect.Equal(t, "the counts", counts, []uint64{12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2, 1})
}

func TestRunWarnsOnceAMinuteWhileItCannotWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &memoryLog{}
		log.fillTo(t, 256)
		var logged strings.Builder
		counter := log.counter()
		counter.Log = slog.New(slog.NewTextHandler(&logged, nil))
		counter.Write = func(context.Context, ...audit.RowChange) error { return inject.ErrInjected }

		ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
		defer cancel()
		expect.Outcome(t, "Run", counter.Run(ctx), "")
		expect.Equal(t, "the warnings in 150 seconds", strings.Count(logged.String(), "could not be counted"), 3)
	})
}

func TestMalformedEntryCountsForNothing(t *testing.T) {
	log := &memoryLog{}
	log.sign(t, "ada", endOfMarch, audit.KindDone)
	log.leaves[1] = append(log.leaves[1], 0)
	log.fillTo(t, 256)

	_, err := log.counter().Step(t.Context())
	expect.Outcome(t, "Step", err, "")
	expect.Equal(t, "the counts", log.counts, nil)
}

func TestStepReadsItsEntriesOnce(t *testing.T) {
	log := &memoryLog{}
	log.sign(t, "ada", endOfMarch, audit.KindDone)
	log.fillTo(t, 256)

	counter := log.counter()
	read := counter.Leaves
	var ranges [][2]uint64
	counter.Leaves = func(ctx context.Context, from, to uint64, fn func(uint64, []byte) error) error {
		ranges = append(ranges, [2]uint64{from, to})
		return read(ctx, from, to, fn)
	}

	_, err := counter.Step(t.Context())
	expect.Outcome(t, "Step", err, "")
	expect.Equal(t, "the ranges that were read", ranges, [][2]uint64{{0, 256}})
}
