package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/ca"
	"chancery/feature/checkup"
	"chancery/ops/health"
	"chancery/ops/jobs"
	"chancery/ops/notices"
	"chancery/ops/publish"
)

// healthMetrics are the model of health, and what is counted in the database. The latter is left out while that is away.
type healthMetrics struct {
	report func(context.Context) *health.Report
	jobs   func(context.Context) ([]jobs.Count, error)
	expiry func(ctx context.Context, from, until time.Time) ([]ca.ExpiryCount, error)
	log    *slog.Logger
}

// The label for a job of the model is area, because Prometheus sets job itself.
var (
	healthState = prometheus.NewDesc("chancery_health_state", "State of a job of the CA: 0 ok, 1 warning, 2 broken.",
		[]string{"area"}, nil)
	healthFindings = prometheus.NewDesc("chancery_health_findings", "Findings of a check; chancery status shows them with their cures.",
		[]string{"area", "check", "severity"}, nil)
	endTime = prometheus.NewDesc("chancery_end_timestamp_seconds",
		"When something in use ends. Of the certificates of keys and of credentials only the earliest is given, without a name.",
		[]string{"kind", "name"}, nil)
	databaseUp = prometheus.NewDesc("chancery_database_up", "1 while the database can be read.", nil, nil)
	diskFree   = prometheus.NewDesc("chancery_disk_free_bytes", "Room on the disk of a folder that the server writes to.",
		[]string{"use"}, nil)
	manifestTime = prometheus.NewDesc("chancery_backup_manifest_timestamp_seconds",
		"When the newest manifest for a backup token was made; 0: never.", []string{"recipient"}, nil)

	jobCount = prometheus.NewDesc("chancery_jobs", "Jobs across all nodes that are waiting, running, or have failed permanently.",
		[]string{"kind", "state"}, nil)
	unexpired = prometheus.NewDesc("chancery_certificates_valid", "Certificates of all nodes that end today or later.",
		[]string{"issuer", "profile"}, nil)
	expiring = prometheus.NewDesc("chancery_certificates_expiring", "Those of them that end within 7 days and have no successor.",
		[]string{"issuer", "profile"}, nil)
)

// Describe implements prometheus.Collector.
func (healthMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		healthState, healthFindings, endTime, databaseUp, diskFree, manifestTime, jobCount, unexpired, expiring,
	} {
		ch <- d
	}
}

// gauges collects constant gauges.
type gauges chan<- prometheus.Metric

func (g gauges) set(d *prometheus.Desc, v float64, labels ...string) {
	g <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

// countTime bounds the queries of a scrape. With the wait for the report, it stays below the 10 s that Prometheus allows.
const countTime = 3 * time.Second

// Collect implements prometheus.Collector.
func (m healthMetrics) Collect(ch chan<- prometheus.Metric) {
	g := gauges(ch)
	r := m.report(context.Background())
	collectReport(g, r)
	if r.Facts.Unread != nil {
		g.set(databaseUp, 0)
		return
	}

	g.set(databaseUp, 1)
	ctx, cancel := context.WithTimeout(context.Background(), countTime)
	defer cancel()

	if err := m.collectJobs(ctx, g); err != nil {
		m.log.Warn("the metrics lack the jobs", "err", err)
	}
	if err := m.collectCertificates(ctx, g, r.At); err != nil {
		m.log.Warn("the metrics lack the numbers of certificates", "err", err)
	}
}

func collectReport(g gauges, r *health.Report) {
	for _, job := range checkup.Jobs {
		g.set(healthState, float64(r.State(job)), string(job))
	}

	found := map[[3]string]int{}
	for _, f := range r.Findings {
		found[[3]string{string(f.Kind.Job), f.Kind.Name, f.Severity.String()}]++
	}
	for labels, n := range found {
		g.set(healthFindings, float64(n), labels[:]...)
	}

	seen := map[[2]string]bool{}
	for _, e := range r.Ends { // earliest first
		labels := [2]string{string(e.Kind), ""}
		switch e.Kind {
		case health.EndOfIssuer, health.EndOfRoot, health.EndOfSubordinate, health.EndOfCRL, health.EndOfResponder: // issuers are few
			labels[1] = e.Name
		}
		if !seen[labels] {
			seen[labels] = true
			g.set(endTime, float64(e.At.Unix()), labels[:]...)
		}
	}

	for _, d := range r.Facts.Disks {
		if d.Size > 0 {
			g.set(diskFree, float64(d.Free), d.Use)
		}
	}

	for _, token := range r.Facts.Recipients {
		if !token.Searching {
			g.set(manifestTime, float64(max(token.Manifest.At.Unix(), 0)), token.Name)
		}
	}
}

func (m healthMetrics) collectJobs(ctx context.Context, g gauges) error {
	list, err := m.jobs(ctx)
	if err != nil {
		return err
	}

	n := map[[2]string]int{}
	for _, kind := range []string{notices.JobKind, publish.JobKind} { // a series exists before it is needed
		for _, state := range []string{"waiting", "running", "failed"} {
			n[[2]string{kind, state}] = 0
		}
	}

	for _, c := range list {
		state := "waiting"
		switch {
		case c.State == jobs.Failed:
			state = "failed"
		case c.Active:
			state = "running"
		}
		n[[2]string{c.Kind, state}] += c.N
	}

	for labels, count := range n {
		g.set(jobCount, float64(count), labels[:]...)
	}

	return nil
}

func (m healthMetrics) collectCertificates(ctx context.Context, g gauges, now time.Time) error {
	days, err := m.expiry(ctx, now, now.AddDate(1000, 0, 0))
	if err != nil {
		return err
	}

	all, soon := map[[2]string]int{}, map[[2]string]int{}
	for _, d := range days {
		labels := [2]string{d.Issuer, d.Profile}
		all[labels] += d.Certificates
		if d.Day.Before(now.AddDate(0, 0, 7)) {
			soon[labels] += d.Certificates - d.Renewed
		}
	}

	for labels, n := range all {
		g.set(unexpired, float64(n), labels[:]...)
		g.set(expiring, float64(soon[labels]), labels[:]...)
	}

	return nil
}
