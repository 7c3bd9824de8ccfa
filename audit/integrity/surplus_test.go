package integrity

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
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

func TestTimelineSumsUpToASecond(t *testing.T) {
	second := func(n int64) time.Time { return time.Unix(n, 0) }
	var line timeline
	line.add(second(9), 1)
	line.add(second(10), 2)
	line.trim(second(10), false)
	line.add(second(9), 4)
	line.add(second(10), 8)
	line.add(second(11), 16)

	expect.Equal(t, "the sum without exact times", line.upTo(second(0), false), 5)
	expect.Equal(t, "the sum before second 10", line.upTo(second(10), false), 5)
	expect.Equal(t, "the sum including second 10", line.upTo(second(10), true), 15)
}

func TestCountIsComparedWithTheSignaturesOfItsSpan(t *testing.T) {
	key := [32]byte{1}
	tally := signed(key, today, 3)
	for count, want := range map[uint64]string{
		1: "the audit log records at least 2: the counter began later, or was reset",
		2: "all accounted for",
		3: "the audit log accounts for 2 at most: 1 were made outside it",
	} {
		c := SignatureCount{Token: "T1", Key: key, Count: count, From: today.Add(time.Minute), To: tomorrow}
		expect.Contains(t, fmt.Sprint("Compare of ", count), tally.Compare(c, noJournals{}, time.Second).String(), want)
	}
}

func TestUncountedKeysAreSorted(t *testing.T) {
	tally := signed([32]byte{20}, today, 1)
	var want []Comparison
	for n := range byte(12) {
		signOnce(tally, [32]byte{11 - n}, today, today)
		want = append(want, Comparison{Token: "T1", Key: [32]byte{n}})
	}

	expect.Equal(t, "Uncounted", tally.Uncounted([]SignatureCount{{Token: "T1", Key: [32]byte{20}}}), want)
}

func TestCountsBetweenTwoReadings(t *testing.T) {
	earlier := []SignatureCount{{Count: 5, To: today}}
	for count, want := range map[uint64][]SignatureCount{
		4: nil,
		5: {{Count: 0, From: today, To: tomorrow}},
		6: {{Count: 1, From: today, To: tomorrow}},
	} {
		between, reset := CountsBetween(earlier, []SignatureCount{{Count: count, To: tomorrow}})
		expect.Equal(t, fmt.Sprint("the span up to a count of ", count), between, want)
		expect.Equal(t, fmt.Sprint("the counters that were reset at ", count), len(reset), 1-len(want))
	}
}

func TestReadCountsRefusesMalformedFiles(t *testing.T) {
	valid := fmt.Sprintf("token_serial,key_spki_sha256,count,from,to\nT1,%x,7,2030-01-01T12:00:00Z,2030-01-02T12:00:00Z\n", otherHash)
	counts, err := ReadCounts(strings.NewReader("count\n" + valid))
	expect.Outcome(t, "ReadCounts after a title", err, "")
	expect.Equal(t, "the counts", counts, []SignatureCount{{Token: "T1", Key: otherHash, Count: 7, From: today, To: tomorrow, Line: 3}})

	for reason, change := range map[string][2]string{
		"a column is missing": {",from", ""},
		"line 2: key_spki":    {",ee", ",e"},
		"line 2: count:":      {",7,", ",-7,"},
		"line 2: from:":       {"01-01T", "01-00T"},
		"line 2: to:":         {"01-02T", "01-00T"},
		"later than from":     {"01-02T", "01-01T"},
	} {
		_, err := ReadCounts(strings.NewReader(strings.Replace(valid, change[0], change[1], 1)))
		expect.Error(t, "ReadCounts", err, reason)
	}
}

func TestSurplusAlarmKeepsTheFirstOfTheLargest(t *testing.T) {
	key := [32]byte{1}
	tally := signed(key, today, 1)
	w := newSurplusWatch()

	for hour, step := range []struct {
		count uint64
		want  string
	}{
		{3, "3 signatures since it was put there to 2030-01-01T13"},
		{3, "3 signatures since it was put there to 2030-01-01T13"},
		{4, "4 signatures since it was put there to 2030-01-01T15"},
	} {
		counts := []SignatureCount{{Token: "T1", Key: key, Count: step.count, To: today.Add(time.Duration(hour+1) * time.Hour)}}
		alarms := w.alarms(tally, CountsReading{Counts: counts, WorkerJournals: noJournals{}})
		expect.Contains(t, "the alarms", fmt.Sprint(alarms), step.want)
	}
}

func TestSurplusAlarmsAreSorted(t *testing.T) {
	key := [32]byte{1}
	var counts []SignatureCount
	for n := range 20 {
		counts = append(counts, SignatureCount{Token: fmt.Sprint(99 - n), Key: key, Count: 1, To: tomorrow})
	}

	alarms := newSurplusWatch().alarms(signed(key, today, 1), CountsReading{Counts: counts, WorkerJournals: noJournals{}})
	expect.Equal(t, "the number of alarms", len(alarms), len(counts))
	for i, alarm := range alarms {
		expect.Contains(t, "the alarm", alarm.What, fmt.Sprintf("on token %d:", 80+i))
	}
}

// workerJournals are a number of journals that have five exempt signatures.
type workerJournals struct {
	noJournals
	count int
}

func (w workerJournals) Exempt(string, [32]byte) (uint64, int) { return 5, w.count }

func TestCheckpointKeyIsComparedOnlyWithTheJournalsOfAllNodes(t *testing.T) {
	tally := NewTally()
	tally.purposes[otherHash] = audit.PurposeCheckpoint
	tally.nodes = map[string]bool{"a": true, "b": true}

	for journals, want := range map[int]string{1: "not compared: 2 nodes have signed", 2: "1 were made outside it"} {
		compared := tally.Compare(SignatureCount{Key: otherHash, Count: 6}, workerJournals{count: journals}, 0)
		expect.Contains(t, fmt.Sprint("Compare with ", journals, " journals"), compared.String(), want)
	}
}

func TestEventOfAnEncryptionKeyExplainsOneUseAtItsTime(t *testing.T) {
	l := newLog(t)
	l.begin()
	l.event("", audit.OpKeyGenerate, tags{audit.TagKey: otherHash, audit.TagPurpose: audit.PurposeEncryption})
	tally := must(ReadTally(t.Context(), l, l.head.Size))

	for from, want := range map[time.Time]uint64{yesterday: 1, tomorrow: 0} {
		compared := tally.Compare(SignatureCount{Token: "T1", Key: otherHash, From: from, To: nextYear}, noJournals{}, 0)
		expect.Equal(t, "the uses since "+from.String(), compared.Most, want)
	}
}

func TestSurplusAlarmEndsOnlyWhenItsCounterIsReset(t *testing.T) {
	key := [32]byte{1}
	tally := signed(key, today, 1)
	w := newSurplusWatch()

	for hour, step := range []struct {
		count  uint64
		from   time.Time
		alarms int
	}{{1, yesterday, 0}, {2, yesterday, 1}, {1, yesterday, 1}, {0, today, 0}} {
		c := SignatureCount{Token: "T1", Key: key, Count: step.count, From: step.from, To: today.Add(time.Duration(hour+1) * time.Hour)}
		alarms := w.alarms(tally, CountsReading{Counts: []SignatureCount{c}, WorkerJournals: noJournals{}})
		expect.Equal(t, fmt.Sprint("the number of alarms after reading ", hour), len(alarms), step.alarms)
	}
}

func TestTimelineKeepsNoSecondWithoutSignatures(t *testing.T) {
	var line timeline
	line.add(today, 0)
	expect.Equal(t, "the seconds in memory", len(line.at), 0)
}

func TestExactTimesAreDroppedOnceTheyAreAnEighthTooOld(t *testing.T) {
	limit := today.Add(tallyKeep + tallyKeep/8)

	for date, want := range map[time.Time]time.Time{limit: today, limit.Add(time.Second): limit.Add(time.Second - tallyKeep)} {
		tally := NewTally()
		tally.keep = tallyKeep
		tally.exact = today

		tally.dropOldTimes(date)
		expect.Equal(t, "the oldest exact time at "+date.String(), tally.exact, want)
	}
}

func TestCountersAreForgottenOnlyAboveTheirLimit(t *testing.T) {
	key := [32]byte{1}
	tally := signed(key, today, 1)
	w := newSurplusWatch()
	read := func(counts ...SignatureCount) {
		w.alarms(tally, CountsReading{Counts: counts, WorkerJournals: noJournals{}})
	}

	var counts []SignatureCount
	for n := range maxCounters + 1 {
		counts = append(counts, SignatureCount{Token: fmt.Sprint(n), Key: key, From: yesterday, To: tomorrow})
	}

	read(counts[:maxCounters]...)
	read()
	expect.Equal(t, "the readings and bases at the limit", []int{len(w.at), len(w.bases)}, []int{maxCounters, maxCounters})

	read(counts[maxCounters])
	expect.Equal(t, "the readings and bases after one more", []int{len(w.at), len(w.bases)}, []int{maxCounters, maxCounters})
}

func TestOldReadingOfAResetCounterEndsItsBase(t *testing.T) {
	key := [32]byte{1}
	tally := signed(key, today, 1)
	w := newSurplusWatch()

	// If the first reading were still the base, the last would be 4 signatures too many.
	for _, c := range []SignatureCount{{Count: 5, To: today.Add(time.Hour)}, {Count: 0, To: yesterday}, {Count: 9, To: tomorrow}} {
		c.Token = "T1"
		c.Key = key
		c.From = yesterday.Add(-time.Hour)

		alarms := w.alarms(tally, CountsReading{Counts: []SignatureCount{c}, WorkerJournals: noJournals{}})
		expect.Equal(t, fmt.Sprint("the alarms at a count of ", c.Count), alarms, nil)
	}
}
