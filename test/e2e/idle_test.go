package e2e

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/hsmstore/journal"
	"chancery/test/kit/site"
)

// A CA with two HSMs and no archive lives through two weeks in which nobody asks it for anything.
func TestIdleCAWritesLittle(t *testing.T) {
	if os.Getenv("CHANCERY_ALL") == "" {
		t.Skip("takes some minutes: make soak")
	}

	const (
		step  = time.Hour
		lived = 14 * day
		year  = 365 * day
		// The steps leave out most probes. A worker makes at most one in two seconds, and writes a record for 1,024 of them.
		probes = 2 * journal.RecordSize * int64(year/(2*time.Second)) / 1024
	)

	a := &archiving{KMS: &site.KMS{Site: site.New(t)}}
	a.MayAlarm = "no signed checkpoint covers it" // an entry that was written just before a step
	a.UseMovableClock()
	a.Start()
	pace := time.NewTicker(500 * time.Millisecond) // for what has become due
	defer pace.Stop()

	live := func(d time.Duration) (database, journals int64, entries int) {
		for range d / step {
			a.Pass(step)
			a.Published("/healthz") // wakes the server
			<-pace.C
			a.AwaitCheckpoint()
		}
		return a.liveBytes(), bytesIn(filepath.Join(a.Dir, "journal")), a.count("ledger_leaf")
	}

	database0, journals0, entries0 := live(day)
	database, journals, entries := live(lived)
	if least := int(lived / (2 * time.Hour)); entries-entries0 < least {
		t.Fatalf("the server has not kept up: %d entries, but the counts of signatures alone are %d", entries-entries0, least)
	}

	database = (database - database0) * int64(year/day) / int64(lived/day)
	journals = (journals-journals0)*int64(year/day)/int64(lived/day) + probes
	t.Logf("%d entries a day; in a year, %d kB of database and %d kB of journals", (entries-entries0)/int(lived/day), database/1000,
		journals/1000)
	if database+journals > 20e6 {
		t.Error("that is more than 20 MB")
	}
	a.Settled()
}
