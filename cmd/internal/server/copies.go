package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/ops/backup"
)

// copyMetrics show how old the backups at other sites are.
type copyMetrics struct{ states func() []backup.CopyState }

var copyAge = describe("chancery_backup_copy_age_seconds",
	"Age of the latest backup manifest that was read back from another site; -1 before the first.",
	"recipient", "site")

// Describe implements prometheus.Collector.
func (m copyMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- copyAge }

// Collect implements prometheus.Collector.
func (m copyMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, st := range m.states() {
		age := -1.0
		if !st.Made.IsZero() {
			age = time.Since(st.Made).Seconds()
		}
		ch <- prometheus.MustNewConstMetric(copyAge, prometheus.GaugeValue, age, st.Recipient, st.Site)
	}
}
