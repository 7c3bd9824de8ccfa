package server

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/internal/ops/backup"
	"chancery/internal/ops/notices"
)

// copyMetrics show how old the backups at other sites are.
type copyMetrics struct{ states func() []backup.CopyState }

var copyAge = prometheus.NewDesc("chancery_backup_copy_age_seconds",
	"Age of the newest manifest that was read back from the site; -1 before the first.", []string{"recipient", "site"}, nil)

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

// copyTroubles are the sites to which copies have failed for an hour.
func copyTroubles(states []backup.CopyState) (out []notices.Trouble) {
	for _, st := range states {
		if time.Duration(st.Failures)*backup.CheckInterval > time.Hour {
			out = append(out, notices.Trouble{
				Event:   notices.BackupOld,
				Subject: st.Recipient + " at " + st.Site,
				Text:    fmt.Sprintf("The newest manifest of the backups to %s cannot be copied to %s.", st.Recipient, st.Site),
				Cure:    "The server log says why (ALARM: backup failed); check that entry of hsm.backup_copies.",
			})
		}
	}
	return out
}
