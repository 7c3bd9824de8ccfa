package server

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"chancery/dbstore"
	"chancery/hsmstore/protocol"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
)

// buildSets builds what backs up the database and the journals.
func (s *openCA) buildSets(ctx context.Context) error {
	destinations, err := s.cfg.BackupDestinations(s.network)
	if err != nil {
		return err
	}
	keep, err := s.cfg.Backup.Retention()
	if err != nil {
		return err
	}
	anchor, _, err := s.cfg.Anchors()
	if err != nil {
		return err
	}

	archived, err := s.cfg.ArchivePlace(s.network)
	if err != nil {
		return err
	}

	source := sets.Source{
		Ledger:        fmt.Sprintf("%x", [32]byte(s.ledger.ID())),
		Node:          s.cfg.NodeID,
		Intents:       s.cfg.Ledger.Journal,
		Anchor:        anchor,
		Secret:        s.secret,
		StateLogs:     s.stateLogsOfTokens,
		Settings:      s.cfg.Files(),
		Files:         s.filesOfSet,
		CopyDatabase:  func(ctx context.Context, file string) error { return dbstore.Copy(ctx, s.cfg.Database, file) },
		WorkDir:       s.cfg.BackupWorkDir(),
		Redo:          s.db,
		Archive:       archived,
		NewestSegment: s.db.History().Newest,
		Checkpoint:    s.newestCheckpoint,
		Damage:        s.damage,
		Disasters:     s.disasters,
		Protected:     func() time.Time { return time.Unix(s.db.Protection().Adopted, 0) },
	}
	s.sets = sets.NewKeeper(ctx, sets.Config{
		Source:       source,
		Destinations: destinations,
		Keys:         s.cfg.Backup.Keys,
		Keep:         keep,
		StateDir:     filepath.Dir(s.cfg.Ledger.Journal),
		Log:          s.log,
	})
	s.db.DB().Archive().BackUpWith(s.sets.BackUpArchived)
	return nil
}

// newestCheckpoint returns a note that is proved to be of this audit log, so that a writer of the database can neither spoil an update
// with it nor feign a rollback.
func (s *openCA) newestCheckpoint(ctx context.Context) (string, error) {
	log := witnessedLedger{Ledger: s.ledger, stored: s.db, checkpoints: s.checkpoint}
	newest, err := log.Newest(ctx)
	return newest.Note, err
}

// damage returns what the background checks have found in the database. A recovery would refuse its snapshot, or miss rows in it.
func (s *openCA) damage() error {
	tables, _ := s.tables.findings()
	tables = slices.DeleteFunc(tables, func(table string) bool { return table == "inventory" }) // a repair rebuilds it
	if len(tables) > 0 {
		return fmt.Errorf("somebody else has written to these tables of the database: %s", strings.Join(tables, ", "))
	}

	for _, alarm := range s.sweeper.State().Alarms {
		if alarm.Closed {
			return errors.New(alarm.String())
		}
	}
	return nil
}

func (s *openCA) disasters(ctx context.Context) (sets.Disasters, error) {
	recoveries, err := s.db.Recoveries(ctx)
	return sets.Disasters{Recoveries: len(recoveries), Replaced: s.ledger.Replaced()}, err
}

// stateLogsOfTokens looks for the tokens' state logs in their folder, because HSMs and backup HSMs join without a restart.
func (s *openCA) stateLogsOfTokens() (paths []string) {
	entries, err := os.ReadDir(s.cfg.WorkerFolder())
	if err != nil {
		s.log.Warn("the backup gets no state logs of the tokens", "err", err)
	}

	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "hsm-") && strings.HasSuffix(entry.Name(), ".journal"+protocol.StateLogSuffix) {
			paths = append(paths, filepath.Join(s.cfg.WorkerFolder(), entry.Name()))
		}
	}
	return paths
}

// filesOfSet writes new manifests, and returns them with the workers' journals.
func (s *openCA) filesOfSet(ctx context.Context) map[string]string {
	files := map[string]string{}
	add := func(folder, file string) { files[path.Join(folder, filepath.Base(file))] = file }

	for _, m := range s.hsm.HSMs() {
		add(sets.Journals, s.cfg.WorkerJournal(m.Name))
	}

	// A manifest needs an HSM, and a set must be written without one too. Its database has the wrapped keys all the same.
	manifests, err := s.backups().SaveAll(ctx, s.backupDir())
	if err != nil {
		s.log.Warn("the backup gets no new manifest", "err", err)
	}
	for _, file := range manifests {
		add(sets.Manifests, file)
		add(sets.Manifests, backup.ProofOf(file))
	}
	return files
}

// setMetrics show how old the backups are.
type setMetrics struct{ states func() []sets.State }

var setTime = describe("chancery_backup_set_timestamp_seconds",
	"When this node wrote its latest backup to a destination; 0 if there is none.", "to")

// Describe implements prometheus.Collector.
func (m setMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- setTime }

// Collect implements prometheus.Collector.
func (m setMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, st := range m.states() {
		ch <- prometheus.MustNewConstMetric(setTime, prometheus.GaugeValue, float64(max(st.Made.Unix(), 0)), st.Name)
	}
}
