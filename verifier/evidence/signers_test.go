package evidence

import (
	"archive/zip"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json/v2"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/verifier/check"
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// reporter plays a signer that reads the log of testdata/version1.zip.
type reporter struct {
	*signers
	t    *testing.T
	key  *ecdsa.PrivateKey
	spki []byte
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newReporter(t *testing.T) *reporter {
	z := must(zip.OpenReader("testdata/version1.zip"))
	t.Cleanup(func() { z.Close() })
	log := folder.FromFS(must(fs.Sub(z, LogFolder)))
	newest := must(check.ReadCheckpoint(must(log.Checkpoint())))

	open := openIn(t, t.TempDir())
	r := &reporter{t: t, signers: newSigners(open, theSpan, log, newest, newIncidents(open, theSpan))}
	r.newKey()
	return r
}

func (r *reporter) newKey() {
	r.key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	r.spki = must(x509.MarshalPKIXPublicKey(&r.key.PublicKey))
}

// honest returns the statement of a signer that has read some entries. Its time is as many seconds after noon.
func (r *reporter) honest(size, confirmed uint64, alarms ...alarm) statement {
	root := must(check.RootAt(r.log, size, r.newest.Size, r.newest.Root))
	said := statement{Ledger: leaf.Hash{}.String(), Size: size, Root: root[:], Confirmed: confirmed, Alarms: alarms}
	said.Time = noon.Add(time.Duration(size) * time.Second)
	for _, a := range alarms {
		said.AlarmCount = max(said.AlarmCount, a.Number)
	}
	return said
}

func (r *reporter) sign(text []byte) []byte {
	digest := leaf.Digest("signer-report", text)
	return must(ecdsa.SignASN1(rand.Reader, r.key, digest[:]))
}

func (r *reporter) report(entry uint64, said statement) {
	text := must(json.Marshal(said))
	r.record(entry, encodeList(text, r.spki, r.sign(text)))
}

func (r *reporter) record(entry uint64, report string) {
	if err := r.event(eventAt(entry, leaf.OpCounts, fields{leaf.TagSignerReport: report, leaf.TagNode: "node-1"})); err != nil {
		r.t.Fatalf("event(%d) = %v, want nil", entry, err)
	}
}

// expectGaps ends the period.
func (r *reporter) expectGaps(recoveries []check.Recovery, want ...Gap) {
	r.t.Helper()
	r.finish(recoveries)
	r.incidents.finish()
	if !slices.Equal(r.incidents.gaps, want) {
		r.t.Errorf("the gaps = %+v, want %+v", r.incidents.gaps, want)
	}
}

func refusal(number uint64, at time.Time) alarm {
	return alarm{Number: number, Time: at, Kind: "refusal", HSM: "alpha", Text: "no"}
}

func TestASignersRowCountsOnlyThePeriod(t *testing.T) {
	r := newReporter(t)
	r.report(90, r.honest(80, 10))
	r.report(120, r.honest(110, 15))
	last := r.honest(150, 22)
	last.Waiting = 3
	r.report(150, last)
	r.report(280, r.honest(270, 99))
	r.expectGaps(nil)

	want := []string{leaf.Sum(r.spki).String(), "node-1", "2026-12-01 12:02:30", "150", "12", "3", "0"}
	if got := r.list.head; len(got) != 1 || !slices.Equal(got[0], want) {
		t.Errorf("signers.csv = %q, want the row %q", got, want)
	}
	expectColumn(t, r.incidents.list, "Event")
}

func TestEachSignerOfThePeriodHasARow(t *testing.T) {
	r := newReporter(t)
	for _, entry := range []uint64{90, 120, 130, 250} {
		r.newKey()
		r.report(entry, r.honest(80, 5))
	}
	r.expectGaps(nil)
	expectColumn(t, r.list, "Uses confirmed", "5", "5")
}

func TestASignersCountersMayRestart(t *testing.T) {
	r := newReporter(t)
	r.report(90, r.honest(80, 100))
	r.report(120, r.honest(110, 105, refusal(1, noon)))
	r.report(130, r.honest(125, 2, refusal(1, noon.Add(time.Minute))))
	r.expectGaps(nil)

	expectColumn(t, r.list, "Uses confirmed", "7")
	expectColumn(t, r.list, "Alarms", "2")
	expectColumn(t, r.incidents.list, "Entry", "120", "130")
}

func TestARepeatedReportCountsNothing(t *testing.T) {
	r := newReporter(t)
	for entry, said := range []statement{r.honest(80, 5), r.honest(90, 9), r.honest(80, 5), r.honest(90, 9)} {
		r.report(120+uint64(entry), said)
	}
	r.expectGaps(nil)
	expectColumn(t, r.list, "Uses confirmed", "9")
}

func TestAnAlarmIsListedOnceAndInItsPeriod(t *testing.T) {
	earlier := refusal(1, noon.AddDate(0, 0, -1))
	reportedLate := refusal(3, noon.Add(time.Hour))
	later := refusal(4, noon.AddDate(0, 0, 1))

	r := newReporter(t)
	r.report(90, r.honest(80, 0, earlier))
	r.report(120, r.honest(110, 0, earlier, refusal(2, noon)))
	r.report(130, r.honest(120, 0, earlier, refusal(2, noon)))
	r.report(250, r.honest(240, 0, refusal(2, noon), reportedLate, later))
	r.expectGaps(nil)

	signer := "signer " + leaf.Sum(r.spki).String()
	expectColumn(t, r.incidents.list, "Details", signer+", alarm 2, HSM alpha: no", signer+", alarm 3, HSM alpha: no")
}

func TestOnlyARefusalLeavesTheVerdictClean(t *testing.T) {
	for kind, want := range map[string]Gaps{
		"refusal": nil, "missing": {{Cause: MissingUse, Entry: 120}}, "new": {{Cause: BadReport, Entry: 120}},
	} {
		t.Run(kind, func(t *testing.T) {
			r := newReporter(t)
			r.report(120, r.honest(110, 0, alarm{Number: 1, Time: noon, Kind: kind}, alarm{Number: 2, Time: noon, Kind: kind}))
			r.expectGaps(nil, want...)
			expectColumn(t, r.incidents.list, "Entry", "120", "120")
		})
	}
}

func TestAlarmsThatNoReportListsAreCounted(t *testing.T) {
	r := newReporter(t)
	r.report(120, r.honest(110, 0, refusal(1, noon)))
	r.report(130, r.honest(120, 0, refusal(5, noon)))
	r.expectGaps(nil, Gap{Cause: BadReport, Entry: 130})

	expectColumn(t, r.list, "Alarms", "5")
	if details := r.incidents.list.head[2][3]; !strings.HasSuffix(details, ": 3 alarms") {
		t.Errorf("the details = %q, want 3 alarms", details)
	}
}

func TestASignerWasShownAnotherLog(t *testing.T) {
	anotherRoot := func(s *statement) { s.Root[0]++ }
	anotherLedger := func(s *statement) { s.Ledger = leaf.Hash{1}.String() }
	abandoning := []check.Recovery{{Entry: 109, Kept: 109, Known: 130}}

	for name, c := range map[string]struct {
		change     func(*statement)
		recoveries []check.Recovery
		alarm      bool
	}{
		"another root":                       {anotherRoot, nil, true},
		"no root":                            {func(s *statement) { s.Root = nil }, nil, true},
		"another ID":                         {anotherLedger, nil, true},
		"more entries than the log has":      {func(s *statement) { s.Size = 1 << 63 }, nil, true},
		"nothing read yet":                   {func(s *statement) { s.Size = 0 }, nil, false},
		"a recovery abandoned that size":     {anotherRoot, abandoning, false},
		"a recovery kept that size":          {anotherRoot, []check.Recovery{{Entry: 110, Kept: 110, Known: 130}}, true},
		"a recovery explains no other log's": {anotherLedger, abandoning, true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReporter(t)
			said := r.honest(110, 0)
			c.change(&said)
			r.report(120, said)

			var want Gaps
			if c.alarm {
				want = Gaps{{Cause: OtherLog, Entry: 120}}
			}
			r.expectGaps(c.recoveries, want...)
		})
	}
}

func TestAnInvalidReportIsAnIncidentAndNoCheck(t *testing.T) {
	for name, c := range map[string]struct {
		report func(r *reporter, text []byte) string
		want   string
	}{
		"another statement": {
			func(r *reporter, text []byte) string { return encodeList(text, r.spki, r.sign([]byte("{}"))) }, "its signature is invalid",
		},
		"no key": {
			func(r *reporter, text []byte) string { return encodeList(text, []byte("key"), r.sign(text)) }, "its signature is invalid",
		},
		"no signature": {func(r *reporter, text []byte) string { return encodeList(text, r.spki) }, "it is not a list of three items"},
		"no JSON": {
			func(r *reporter, text []byte) string { return encodeList(text[1:], r.spki, r.sign(text[1:])) }, "its statement is malformed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReporter(t)
			report := c.report(r, must(json.Marshal(r.honest(80, 1))))
			r.record(90, report)
			r.record(120, report)

			r.expectGaps(nil, Gap{Cause: BadReport, Entry: 120})
			expectColumn(t, r.incidents.list, "Details", c.want)
			expectColumn(t, r.list, "Fingerprint")
		})
	}
}

func FuzzSignerReport(f *testing.F) {
	f.Add([]byte(encodeList([]byte(`{"size":1}`), []byte("key"), []byte("signature"))))

	f.Fuzz(func(t *testing.T, report []byte) {
		if _, _, err := openReport(report); err == nil {
			t.Errorf("openReport(%x) accepts a report that nobody has signed", report)
		}
	})
}
