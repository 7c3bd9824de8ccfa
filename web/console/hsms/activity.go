package hsms

import (
	"fmt"
	"sync"
	"time"

	"chancery/hsmstore"
	"chancery/web/console/kit"
)

// Activity keeps a few minutes of the HSMs' counters, for rates, latencies and charts. It is in memory only; longer history is in the
// metrics. The zero value is ready to use.
type Activity struct {
	mu   sync.Mutex
	hsms map[string][]sample // oldest first
}

// sample is what an HSM had counted at a time.
type sample struct {
	at time.Time
	hsmstore.HSMStats
}

const (
	// chartSamples are five minutes of samples.
	chartSamples = 150
	// barSamples is the number of samples in each bar of a chart.
	barSamples = 5
	// window is the period that rates and latencies cover.
	window = time.Minute
)

// record stores a sample. Counters that went backwards belong to a new process or a new HSM of that name, so its history restarts.
func (p *Activity) record(now time.Time, s hsmstore.Stats) {
	p.mu.Lock()
	defer p.mu.Unlock()

	next := map[string][]sample{}
	for _, m := range s.HSMs {
		had := p.hsms[m.Name]
		if n := len(had); n > 0 && (had[n-1].Count() > m.Count() || had[n-1].Failures > m.Failures || now.Before(had[n-1].at)) {
			had = nil
		}
		if n := len(had); n > 0 && now.Sub(had[n-1].at) < kit.PollInterval/2 { // a refresh between two polls
			next[m.Name] = had
			continue
		}

		m.Signatures = nil
		next[m.Name] = append(had[max(0, len(had)-chartSamples+1):len(had):len(had)], sample{now, m.HSMStats})
	}

	p.hsms = next
}

func (p *Activity) samples(hsm string) []sample {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.hsms[hsm]
}

// figures are the statistics of one HSM.
type figures struct {
	Rate     string // signatures per second, over the last minute
	P50, P99 string
	Failures string // since the start, as all below
	Missed   string // deadlines
	Charts   []chart
}

// between is what an HSM did from one sample to another.
func between(a, b sample) (rate float64, did hsmstore.HSMStats) {
	did = b.After(&a.HSMStats)
	if d := b.at.Sub(a.at).Seconds(); d > 0 {
		rate = float64(did.Count()) / d
	}
	return rate, did
}

// windowStart returns the index of the oldest sample within the window.
func windowStart(all []sample) int {
	from := len(all) - 1
	for from > 0 && all[len(all)-1].at.Sub(all[from-1].at) <= window {
		from--
	}
	return from
}

func newFigures(v *kit.View, all []sample) figures {
	f := figures{Rate: "–", P50: "–", P99: "–", Failures: "0", Missed: "0"}
	if len(all) == 0 {
		return f
	}

	last := all[len(all)-1]
	f.Failures, f.Missed = kit.Thousands(last.Failures), kit.Thousands(last.Deadlines)
	from := windowStart(all)
	if from < len(all)-1 {
		rate, did := between(all[from], last)
		f.Rate = kit.ShortNumber(rate)
		if did.Count() > 0 {
			f.P50, f.P99 = milliseconds(did.Quantile(.5)), milliseconds(did.Quantile(.99))
		}
	}

	rates, slow := make([]kit.Bar, chartSamples/barSamples), make([]kit.Bar, chartSamples/barSamples)
	for i := range rates {
		back := (len(rates) - 1 - i) * barSamples
		label := last.at.Add(-time.Duration(back) * kit.PollInterval).In(v.Zone).Format("15:04")
		rates[i].Label, slow[i].Label = label, label
		if end := len(all) - 1 - back; end > 0 {
			rate, did := between(all[max(0, end-barSamples)], all[end])
			rates[i].Value = rate
			slow[i].Value = float64(did.Quantile(.99)) / float64(time.Millisecond)
		}
	}

	f.Charts = []chart{
		{kit.NewChart(v.Lang.Text("chart.rate"), rates), f.Rate + " /s"},
		{kit.NewChart(v.Lang.Text("chart.slow"), slow), f.P99},
	}
	return f
}

// chart shows the last five minutes of a figure, with its current value.
type chart struct {
	kit.Chart
	Now string
}

func milliseconds(d time.Duration) string {
	ms := float64(d) / float64(time.Millisecond)
	if ms >= 10 {
		return fmt.Sprintf("%.0f ms", ms)
	}
	return fmt.Sprintf("%.1f ms", ms)
}
