package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/admin"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/ops/health"
	"chancery/ops/jobs"
	"chancery/test/kit/await"
	"chancery/test/kit/expect"
)

// sampleStats has one member of everything.
func sampleStats() hsmstore.Stats {
	m := hsmstore.HSMSnapshot{
		Name: "alpha", State: hsmstore.Up, Sessions: 8, Outstanding: 3, Starts: 2,
	}
	m.Signatures = map[hsmstore.Use]uint64{
		{Purpose: audit.PurposeIssuer, Mechanism: "CKM_ECDSA"}: 5, {Purpose: audit.PurposeOCSP, Mechanism: "CKM_ECDSA"}: 2,
	}
	m.Latency[0], m.Latency[3], m.Latency[len(hsmstore.Buckets)] = 4, 2, 1
	m.Sum, m.Failures, m.Deadlines = 7*time.Second, 3, 1
	return hsmstore.Stats{
		HSMs: []hsmstore.HSMSnapshot{m}, Failovers: 2, Waiting: map[hsmstore.Class]int{hsmstore.ClassOCSP: 6},
		Running: 3, Findings: 1,
	}
}

// sampleHealth has a thousand credentials that end soon, and a database whose counts fail with err.
func sampleHealth(err error) healthMetrics {
	facts := &health.Facts{Now: time.Now()}
	for i := range 1000 {
		facts.ServiceAccounts = append(facts.ServiceAccounts,
			admin.ServiceAccount{Name: fmt.Sprint("<", i), Expires: facts.Now.Add(time.Hour)})
	}
	return healthMetrics{
		report: func(context.Context) *health.Report { return health.Evaluate(facts) },
		jobs:   func(context.Context) ([]jobs.Count, error) { return nil, err },
		expiry: func(context.Context, time.Time, time.Time) ([]ca.ExpiryCount, error) { return nil, err },
		log:    slog.New(slog.DiscardHandler),
	}
}

// A pedantic registry checks every metric against its description and against the others.
func TestMetricsAreConsistent(t *testing.T) {
	r := prometheus.NewPedanticRegistry()
	if err := r.Register(hsmMetrics{sampleStats}); err != nil {
		t.Fatal(err)
	}

	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}

	ledger := prometheus.NewPedanticRegistry()
	ledger.MustRegister(ledgerMetrics{func() integrity.Sweep {
		return integrity.Sweep{
			Swept: 7, At: time.Now(), Alarms: []integrity.Alarm{{Promise: "P4"}, {Promise: "P9", Closed: true}, {Promise: "P9"}},
		}
	}})

	found, err := ledger.Gather()
	if err != nil {
		t.Fatal(err)
	}

	got := map[string]float64{}
	for _, f := range found {
		for _, m := range f.Metric {
			label := ""
			for _, l := range m.Label {
				label = l.GetValue()
			}
			got[f.GetName()+label] = m.GetGauge().GetValue()
		}
	}

	for name, want := range map[string]float64{
		"chancery_ledger_violationsP9": 2, "chancery_ledger_violationsP4": 1, "chancery_ledger_violationsP1": 0,
		"chancery_ledger_closed": 1,
		"chancery_ledger_swept":  7, "chancery_ledger_reread_age_seconds": -1,
	} {
		if v, ok := got[name]; !ok || v != want {
			t.Errorf("%s is %v, want %v", name, v, want)
		}
	}

	if len(families) != len(allMetrics) {
		t.Errorf("%d families of %d descriptions", len(families), len(allMetrics))
	}

	for _, f := range families {
		if f.GetName() != "chancery_hsm_sign_seconds" {
			continue
		}
		h := f.Metric[0].GetHistogram()
		expect.Equal(t, "the histogram: count", h.GetSampleCount(), 7)
		expect.Equal(t, "the histogram: sum", h.GetSampleSum(), 7)
		expect.Equal(t, "the histogram: first bucket", h.Bucket[0].GetCumulativeCount(), 4)
		expect.Equal(t, "the histogram: last bucket", h.Bucket[len(h.Bucket)-1].GetCumulativeCount(), 6)
	}
}

// WEB-22: outsiders cannot create series: labels are names of the configuration and words of the program. All that is counted
// is turned into metrics when someone asks, so that no request can add one.
//
// Threat WEB-22 (API and console): Metric label flood. Defence: no labels from user input.
func TestAttack_WEB_22_OutsidersCreateSeries(t *testing.T) {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(hsmMetrics{sampleStats}, ledgerMetrics{func() integrity.Sweep {
		return integrity.Sweep{Alarms: []integrity.Alarm{{Promise: "<img src=x>"}, {Promise: "/path/of/a/request"}}}
	}}, sampleHealth(nil))

	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}

	known := []string{"member", "state", "purpose", "mechanism", "class", "promise", "kind", "area", "check", "severity", "name"}
	series := 0
	for _, f := range families {
		for _, m := range f.Metric {
			series++
			for _, l := range m.Label {
				if !slices.Contains(known, l.GetName()) || strings.ContainsAny(l.GetValue(), "</") {
					t.Errorf("ATTACK WORKED: %s has the label %s=%q", f.GetName(), l.GetName(), l.GetValue())
				}
			}
		}
	}

	if series < 20 || series > 200 {
		t.Errorf("got %d series, want 20 to 200", series)
	}

	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}

	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		if made := regexp.MustCompile(`prometheus\.New(Counter|Gauge|Histogram|Summary)(Vec|Func)?\(|promauto`).Find(b); made != nil &&
			!strings.HasSuffix(f, "_test.go") {
			t.Errorf("%s counts in a metric of its own (%s): a label of it may come from a request", f, made)
		}
	}
}

// The listener answers /metrics to GET alone, and ends with its context.
func TestServeMetrics(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- serveMetrics(ctx, l, slog.New(slog.DiscardHandler), hsmMetrics{sampleStats}, sampleHealth(audit.ErrUnavailable))
	}()

	base := "http://" + l.Addr().String()
	for path, want := range map[string]int{"/metrics": 200, "/": 404, "/debug/pprof/": 404} {
		resp, err := await.Client.Get(base + path)
		if err != nil {
			t.Fatal(err)
		}
		b, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != want || want == 200 && !strings.Contains(string(b), `chancery_hsm_queue_waiting{class="ocsp"} 6`) {
			t.Errorf("GET %s: status %d, want %d, and with 200 the queue of OCSP:\n%s", path, resp.StatusCode, want, b)
		}
	}

	resp, err := await.Client.Post(base+"/metrics", "text/plain", http.NoBody)
	if err != nil || resp.StatusCode != http.StatusMethodNotAllowed {
		t.Errorf("POST /metrics: %v %v", resp, err)
	}

	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
