package server

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"chancery/audit/integrity"
	"chancery/hsmstore"
)

// hsmMetrics turns the cluster's counters into Prometheus metrics when it is asked for
// them; nothing is counted twice.
type hsmMetrics struct{ stats func() hsmstore.Stats }

// describe declares a metric. The reference of metrics is generated from the calls of this function.
func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	hsmState = describe("chancery_hsm_member_state",
		"1 for the state that an HSM is in. The label member is the name of the HSM.", "member", "state")
	inFlight = describe("chancery_hsm_in_flight",
		"Signatures that have been sent to an HSM and are not finished. An HSM gets two for each session.",
		"member")
	sessions       = describe("chancery_hsm_sessions", "Sessions of an HSM that can sign concurrently.", "member")
	signatureCount = describe("chancery_hsm_signatures_total",
		"Signatures that were verified, by the key's purpose and the PKCS#11 mechanism.", "member", "purpose", "mechanism")
	signSeconds = describe("chancery_hsm_sign_seconds", "Histogram of the time from request to verified signature.", "member")
	failures    = describe("chancery_hsm_failures_total", "Signing attempts that failed.", "member")
	deadlines   = describe("chancery_hsm_deadlines_total",
		"Signing attempts that timed out, after which the HSM's worker process was stopped.", "member")
	starts    = describe("chancery_hsm_worker_starts_total", "Starts of the worker process that talks to an HSM.", "member")
	failovers = describe("chancery_hsm_failovers_total", "Signing attempts that were retried.")
	waiting   = describe("chancery_hsm_queue_waiting", "Operations that are waiting for an HSM, by class.", "class")
	running   = describe("chancery_hsm_queue_running", "Signatures in progress in the cluster.")
	findings  = describe("chancery_hsm_drift_findings",
		"Keys whose attributes differed from their records at the last check, such as chancery hsm check.")
)

var allMetrics = []*prometheus.Desc{
	hsmState, inFlight, sessions, signatureCount, signSeconds, failures, deadlines, starts, failovers, waiting, running, findings,
}

var hsmStates = []hsmstore.State{
	hsmstore.Starting, hsmstore.Up, hsmstore.Suspect, hsmstore.Down, hsmstore.Fenced, hsmstore.Out, hsmstore.Joining, hsmstore.Absent,
	hsmstore.Inactive,
}

// Describe implements prometheus.Collector.
func (m hsmMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range allMetrics {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m hsmMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	counter := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}

	s := m.stats()
	for _, one := range s.HSMs {
		for _, state := range hsmStates {
			v := 0.0
			if one.State == state {
				v = 1
			}
			gauge(hsmState, v, one.Name, string(state))
		}

		gauge(inFlight, float64(one.Outstanding), one.Name)
		gauge(sessions, float64(one.Sessions), one.Name)
		counter(failures, one.Failures, one.Name)
		counter(deadlines, one.Deadlines, one.Name)
		counter(starts, one.Starts, one.Name)

		for use, n := range one.Signatures {
			counter(signatureCount, n, one.Name, use.Purpose.String(), use.Mechanism)
		}

		var n uint64
		buckets := map[float64]uint64{}
		for i, bound := range hsmstore.Buckets {
			n += one.Latency[i]
			buckets[bound.Seconds()] = n
		}

		n += one.Latency[len(hsmstore.Buckets)]
		ch <- prometheus.MustNewConstHistogram(signSeconds, n, one.Sum.Seconds(), buckets, one.Name)
	}

	counter(failovers, s.Failovers)
	for class, n := range s.Waiting {
		gauge(waiting, float64(n), class.String())
	}

	gauge(running, float64(s.Running))
	gauge(findings, float64(s.Findings))
}

// ledgerMetrics are what the sweeper has found.
type ledgerMetrics struct{ sweep func() integrity.Sweep }

var (
	violations = describe("chancery_ledger_violations",
		"Unresolved violations that the server's check of the audit log has found, by promise.",
		"promise")
	closed   = describe("chancery_ledger_closed", "1 while all signing has stopped because the audit log is inconsistent.")
	swept    = describe("chancery_ledger_swept", "Index of the audit log up to which new entries have been checked.")
	sweptAge = describe("chancery_ledger_swept_age_seconds",
		"Time since that check last reached the newest entry; -1 before the first time.")
	reread    = describe("chancery_ledger_reread", "Progress of the daily check of the whole audit log, in entries.")
	rereadAge = describe("chancery_ledger_reread_age_seconds",
		"Time since the daily check last finished; -1 before the first time.")
)

// promises are the values of the label, so that a series exists before it is needed.
var promises = []string{"P1", "P3", "P4", "P7", "P8", "P9", "surplus", "sweep"}

// Describe implements prometheus.Collector.
func (m ledgerMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{violations, closed, swept, sweptAge, reread, rereadAge} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m ledgerMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	s := m.sweep()

	count, shut := map[string]int{}, 0.0
	for _, a := range s.Alarms {
		count[a.Promise]++
		if a.Closed {
			shut = 1
		}
	}

	for _, p := range promises {
		gauge(violations, float64(count[p]), p)
	}

	age := func(t time.Time) float64 {
		if t.IsZero() {
			return -1
		}
		return time.Since(t).Seconds()
	}

	gauge(closed, shut)
	gauge(swept, float64(s.Swept))
	gauge(sweptAge, age(s.At))
	gauge(reread, float64(s.Reread))
	gauge(rereadAge, age(s.Whole))
}

// buildMetric is the version of the program, so that a dashboard shows which nodes have been upgraded.
type buildMetric string

var buildInfo = describe("chancery_build_info", "Always 1; the label is the version of this node.", "version")

// Describe implements prometheus.Collector.
func (buildMetric) Describe(ch chan<- *prometheus.Desc) { ch <- buildInfo }

// Collect implements prometheus.Collector.
func (m buildMetric) Collect(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(buildInfo, prometheus.GaugeValue, 1, string(m))
}

// serveMetrics serves /metrics on a listener of its own until ctx ends. There is no secret in it, and no access control: bind
// it where only monitoring can reach it.
func serveMetrics(ctx context.Context, l net.Listener, log *slog.Logger, ours ...prometheus.Collector) error {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	registry.MustRegister(ours...)
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog:            slog.NewLogLogger(log.Handler(), slog.LevelWarn),
		ErrorHandling:       promhttp.ContinueOnError, // one series that fails must not take the others with it
		MaxRequestsInFlight: 4,
	}))

	srv := &http.Server{
		Handler:        mux,
		ReadTimeout:    10 * time.Second,
		WriteTimeout:   30 * time.Second,
		MaxHeaderBytes: 8 << 10,
		ErrorLog:       slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}

	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()

	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}

	return nil
}
