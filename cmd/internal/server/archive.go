package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"chancery/cmd/internal/config"
	"chancery/ops/archiver"
)

// newArchiver comes after the sweeper.
func (s *openCA) newArchiver() (*archiver.Archiver, error) {
	after, err := s.cfg.Archive.Retention()
	if err != nil {
		return nil, err
	}
	if risk := s.cfg.Archive.Risk(); risk != "" {
		s.log.Warn(risk)
	}

	history := s.db.History()
	return archiver.New(archiver.Config{
		After:       after,
		Files:       s.db.DB().Archive(),
		Storage:     history,
		Tree:        s.db,
		Ledger:      s.ledger,
		Checkpoints: s.checkpoint,
		Swept:       func() uint64 { return s.sweeper.State().Swept },
		Checked:     ArchiveCheckedFile(s.cfg),
		Place:       s.cfg.Archive.Place(),
		Members:     s.tokens().configured,
		Log:         s.log,
	}), nil
}

// ArchiveCheckedFile names the file in which a node notes how far it has checked the archive.
func ArchiveCheckedFile(cfg *config.Config) string { return cfg.Ledger.Journal + ".archived" }

// archiveMetrics show how far history is archived.
type archiveMetrics struct{ state func() archiver.State }

var archivedEntries = describe("chancery_archive_entries", "Entries of the audit log that are in the archive.")

// Describe implements prometheus.Collector.
func (m archiveMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- archivedEntries }

// Collect implements prometheus.Collector.
func (m archiveMetrics) Collect(ch chan<- prometheus.Metric) {
	ch <- prometheus.MustNewConstMetric(archivedEntries, prometheus.GaugeValue, float64(m.state().Entries))
}
