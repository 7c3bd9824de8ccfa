package server

import (
	"context"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/ca"
	"chancery/feature/healthcheck"
	"chancery/ops/health"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/ops/publish"
)

// healthMetrics are the model of health, and what is counted in the database. The latter is left out while the database is unavailable.
type healthMetrics struct {
	report func(context.Context) *health.Report
	jobs   func(context.Context) ([]jobs.Count, error)
	expiry func(ctx context.Context, from, until time.Time) ([]ca.ExpiryCount, error)
	log    *slog.Logger
}

// The label for a job of the model is area, because Prometheus sets job itself.
var (
	healthState = describe("chancery_health_state",
		"State of each area of chancery status: 0 ok, 1 warning, 2 broken.", "area")
	healthFindings = describe("chancery_health_findings",
		"Number of findings of each health check; absent if there are none.", "area", "check", "severity")
	endTime = describe("chancery_end_timestamp_seconds",
		"Expiry of each issuer, root, subordinate-ca, crl and ocsp-responder. The kinds signing-certificate, "+
			"timestamp-certificate, https-certificate and credential have no name, and give the earliest expiry.",
		"kind", "name")
	databaseUp = describe("chancery_database_up", "1 while the database can be read.")
	diskFree   = describe("chancery_disk_free_bytes",
		"Free space for journal, database (SQLite), signer, backups and spool (uploads).", "use")
	manifestTime = describe("chancery_backup_manifest_timestamp_seconds",
		"When the latest manifest for a backup HSM (recipient) was written; 0 if there is none.",
		"recipient")
	restorable = describe("chancery_restorable", "1 while the keys and the database could be restored after the loss of the machine.")

	jobCount = describe("chancery_jobs",
		"Notifications and CRL uploads of all nodes that are waiting, running or have failed permanently.",
		"kind", "state")
	unexpired = describe("chancery_certificates_valid",
		"Certificates of all nodes that are not revoked, and expire today or later.", "issuer", "profile")
	expiring = describe("chancery_certificates_expiring",
		"Certificates of all nodes that expire within 7 days and have not been renewed.", "issuer", "profile")
)

// Describe implements prometheus.Collector.
func (healthMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		healthState, healthFindings, endTime, databaseUp, diskFree, manifestTime, restorable, jobCount, unexpired, expiring,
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
	for _, job := range healthcheck.Jobs {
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

	if r.Facts.Readiness().Ready() {
		g.set(restorable, 1)
	} else {
		g.set(restorable, 0)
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
	for _, kind := range []string{notifications.JobKind, publish.JobKind} { // a series exists before it is needed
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
