package integrity

import (
	"fmt"
	"testing"
	"time"

	"chancery/audit"
)

type noJournals struct{}

func (noJournals) Exempt(string, [32]byte) (uint64, int)              { return 0, 0 }
func (noJournals) Under(string, [32]byte, uint64) (n uint64, ok bool) { return 0, false }

// signed returns a tally in which a key of issuers signed once an hour for so many hours.
func signed(key [32]byte, begin time.Time, hours int) *Tally {
	t := NewTally()
	t.keep = tallyKeep
	t.token["alpha"] = "T1"
	for i := range hours {
		at := begin.Add(time.Duration(i) * time.Hour)
		t.now = func() time.Time { return at }
		signOnce(t, key, at, at)
	}
	return t
}

func signOnce(t *Tally, key [32]byte, begun, closed time.Time) {
	var in, done audit.Fields
	in.Hash(audit.TagKey, key)
	in.Uint8(audit.TagPurpose, uint8(audit.PurposeIssuer))
	done.Bytes(audit.TagAttempts, audit.EncodeAttempts([]audit.Attempt{{HSM: "alpha", Count: 1}}))
	t.add(1, audit.Leaf{Kind: audit.KindIntent, Time: begun, Closes: audit.NoIndex, Fields: in.Sorted()})
	t.add(2, audit.Leaf{Kind: audit.KindDone, Time: closed, Closes: 1, Fields: done.Sorted()})
}

// A reading that was old when the server started is no base for the next: the tally does
// not know any more what the ledger had by then, and would find a surplus.
func TestSurplusOfOldReading(t *testing.T) {
	key, begin := [32]byte{1}, time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)
	tally := signed(key, begin, 48)
	w := newSurplusWatch()
	read := func(count uint64, hour int) []Alarm {
		c := SignatureCount{
			Token: "T1", Key: key, Count: count, From: begin.Add(-time.Hour), To: begin.Add(time.Duration(hour)*time.Hour + time.Minute),
		}
		return w.alarms(tally, CountsReading{Counts: []SignatureCount{c}, WorkerJournals: noJournals{}})
	}

	for _, r := range []struct {
		count  uint64
		hour   int
		alarms int
	}{{24, 23, 0}, {48, 47, 0}, {48, 48, 0}, {49, 49, 1}} {
		if a := read(r.count, r.hour); len(a) != r.alarms {
			t.Errorf("%d by hour %d: %v", r.count, r.hour, a)
		}
	}
}

// Entries that were dated a year ahead neither stop the comparison nor look like a surplus.
func TestSurplusAfterTheClockRanAhead(t *testing.T) {
	key, begin := [32]byte{1}, time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)
	tally := signed(key, begin.AddDate(1, 0, 0), 2)
	tally.now = func() time.Time { return begin }
	signOnce(tally, key, begin.AddDate(1, 0, 1), begin) // the clock returns during a signature

	w := newSurplusWatch()
	read := func(count uint64, hour int) []Alarm {
		at := begin.Add(time.Duration(hour) * time.Hour)
		signOnce(tally, key, at, at)
		counts := []SignatureCount{{Token: "T1", Key: key, Count: count, From: begin.Add(-time.Hour), To: at.Add(time.Minute)}}
		return w.alarms(tally, CountsReading{Counts: counts, WorkerJournals: noJournals{}})
	}
	if a := append(read(4, 0), read(5, 1)...); len(a) != 0 {
		t.Errorf("as many signatures as are recorded raise the alarms %v, want none", a)
	}

	total := SignatureCount{Token: "T1", Key: key, Count: 5, To: begin.Add(61 * time.Minute)}
	if c := tally.Compare(total, noJournals{}, watchSkew); c.Surplus {
		t.Errorf("Compare of the total = %+v, want no surplus", c)
	}
	if a := read(7, 2); len(a) != 1 {
		t.Errorf("one signature more raises the alarms %v, want one", a)
	}
}

func TestSurplusKeepsTimesAfterAnEntryOfAFrozenNode(t *testing.T) {
	key, begin := [32]byte{1}, time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)
	tally, w := signed(key, begin, 13), newSurplusWatch()
	noon := begin.Add(12 * time.Hour)
	signOnce(tally, [32]byte{2}, begin, begin)
	for count, to := range []time.Time{noon.Add(-time.Minute), noon.Add(time.Minute)} {
		counts := []SignatureCount{{Token: "T1", Key: key, Count: uint64(count), From: begin, To: to}}
		if a := w.alarms(tally, CountsReading{Counts: counts, WorkerJournals: noJournals{}}); len(a) != 0 {
			t.Errorf("a count of %d until %s raises the alarms %v, want none", count, to, a)
		}
	}
}

// The author of the counts file cannot exhaust memory with invented keys and tokens.
func TestSurplusInvented(t *testing.T) {
	key, begin := [32]byte{1}, time.Date(2026, 7, 1, 0, 0, 0, 0, time.UTC)
	tally := signed(key, begin, 1)
	w := newSurplusWatch()
	for i := range 4 {
		var all []SignatureCount
		for n := range maxCounters {
			all = append(all, SignatureCount{Token: fmt.Sprint(i, n), Key: key, Count: 1, To: begin})
		}
		var unknown [32]byte
		unknown[1] = byte(i)
		all = append(all, SignatureCount{Token: "T1", Key: unknown, Count: 1, To: begin})
		w.alarms(tally, CountsReading{Counts: all, WorkerJournals: noJournals{}})
	}

	if len(w.at) > 2*maxCounters || len(w.worst) > maxSurplus {
		t.Errorf("%d counters and %d surpluses are kept", len(w.at), len(w.worst))
	}
}
