package recovery

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/selfcheck"
	"chancery/dbstore"
	"chancery/internal/exit"
	"chancery/ops/backup/sets"
	"chancery/ops/health"
)

// candidateDatabase is a database that a recovery could continue from.
type candidateDatabase struct {
	from     string // in words
	file     string // the file of a copy in the work folder; "": it is the database of the configuration
	ofBackup bool

	size       uint64
	recoveries []uint64 // the indexes of their entries
	running    int      // nodes
	unread     []string // history that its verification could not read
	damaged    []string // tables that somebody else has written to, and that a recovery can do without
}

func (db *candidateDatabase) inPlace() bool { return db.file == "" }

// in returns a configuration that names this database.
func (db *candidateDatabase) in(cfg *config.Config) *config.Config {
	changed := *cfg
	if !db.inPlace() {
		changed.Database = "sqlite:" + db.file
		changed.DatabaseWithout = nil
	}
	return &changed
}

var errNoLedger = errors.New("it has no audit log")

// measure reads how far the database goes. It refuses the database of another CA.
func (db *candidateDatabase) measure(ctx context.Context, cfg *config.Config, ledger string) error {
	snapshot, err := database.OpenSnapshot(ctx, db.in(cfg))
	if errors.Is(err, fs.ErrNotExist) && !isPostgres(db.in(cfg)) {
		return errNoLedger
	}
	if err != nil {
		return err
	}
	defer snapshot.Close()

	if db.running, err = snapshot.RunningNodes(ctx); err != nil {
		return err
	}
	head, err := snapshot.Head(ctx)
	switch {
	case errors.Is(err, audit.ErrSchema), err == nil && head.Size == 0:
		return errNoLedger
	case err != nil:
		return err
	}
	db.size = head.Size

	id, _, _, err := audit.CheckpointKeys(ctx, snapshot, nil)
	if err != nil {
		return err
	}
	if fmt.Sprintf("%x", id[:]) != ledger {
		return exit.Errorf(exit.Verify, "%s holds %w, not the one that --ledger names; check the ID against your records. "+
			"If a new CA was created here by mistake, move its database and journals elsewhere", db.from, errOtherLedger)
	}

	db.recoveries, err = snapshot.Recoveries(ctx)
	return err
}

var errOtherLedger = errors.New("another audit log")

func isPostgres(cfg *config.Config) bool { return !strings.HasPrefix(cfg.Database, "sqlite:") }

// verify checks the database on its own. Its journals are expected to be ahead of it.
func (db *candidateDatabase) verify(ctx context.Context, cfg *config.Config) error {
	alone := db.in(cfg)
	alone.Ledger.Journal = ""
	alone.Ledger.Anchors = nil

	snapshot, report, unread, err := verifiedSnapshot(ctx, alone, db.from, db.checkRecoverable)
	if err != nil {
		return err
	}
	defer snapshot.Close()
	db.unread = unread

	// These numbers came from another snapshot. They have ranked this database, and decide which journals are too old to be used.
	if db.size > report.Size {
		return selfcheck.DamagedTables{"ledger_head"}
	}
	if len(db.recoveries) > report.Recovered {
		return selfcheck.DamagedTables{"ledger_recovery"}
	}
	return nil
}

// databases lists the databases that have an audit log, the best first. occupied says that the configured database is not empty.
func (s *Site) databases(ctx context.Context) (all []*candidateDatabase, occupied bool, err error) {
	var found []*candidateDatabase
	if s.scope == nodeAndBackups {
		found = append(found, &candidateDatabase{from: "the configured database"})
	}
	for _, c := range s.inputs.Copies {
		found = append(found, &candidateDatabase{from: c.From, file: c.Path})
	}

	for _, db := range found {
		err := db.measure(ctx, s.cfg, s.ledger)
		unreachable := db.inPlace() && isPostgres(s.cfg) && db.size == 0
		switch {
		case err == nil:
			all = append(all, db)
		case errors.Is(err, errNoLedger) && db.inPlace():
			continue
		case unreachable:
			return nil, false, fmt.Errorf("%w. If PostgreSQL has lost the database, create an empty one", err)
		case errors.Is(err, errOtherLedger), isNotDamage(ctx, err):
			return nil, false, err
		default:
			s.warnings = append(s.warnings, fmt.Sprintf("%s cannot be read: %v", db.from, err))
		}
		occupied = occupied || db.inPlace()
	}

	backup, err := s.backupDatabase(ctx)
	if err != nil {
		return nil, false, err
	}
	return withRanked(all, backup), occupied, nil
}

// isNotDamage reports whether an error says nothing about the database, so that it is no reason to use older data.
func isNotDamage(ctx context.Context, err error) bool {
	return ctx.Err() != nil || errors.Is(err, fs.ErrPermission) || sets.IsLocal(err) || dbstore.IsLocalFailure(err)
}

// withRanked adds a database, which may be nil, and sorts the best first. A recovery abandons entries, so the database that has gone
// through more of them is the newer one, even if it is shorter.
func withRanked(all []*candidateDatabase, db *candidateDatabase) []*candidateDatabase {
	if db != nil {
		all = append(all, db)
	}
	slices.SortStableFunc(all, func(a, b *candidateDatabase) int {
		return cmp.Or(cmp.Compare(len(b.recoveries), len(a.recoveries)), cmp.Compare(b.size, a.size))
	})
	return all
}

// backupDatabase brings the newest readable snapshot up to date. It returns nil if there is none.
func (s *Site) backupDatabase(ctx context.Context) (*candidateDatabase, error) {
	b := s.inputs.Backup
	if b == nil {
		return nil, nil
	}

	s.env.Progress.Show("applying the updates to %s", b.From)
	if err := s.inputs.Update(ctx); err != nil {
		return nil, err
	}

	db := &candidateDatabase{from: b.From, file: b.Path, ofBackup: true}
	err := db.measure(ctx, s.cfg, s.ledger)
	switch {
	case err == nil:
		return db, nil
	case errors.Is(err, errOtherLedger), isNotDamage(ctx, err):
		return nil, err
	}

	s.warnings = append(s.warnings, fmt.Sprintf("%s cannot be read: %v", db.from, err))
	return s.nextBackupDatabase(ctx)
}

func (s *Site) nextBackupDatabase(ctx context.Context) (*candidateDatabase, error) {
	found, err := s.inputs.NextBackup(ctx)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, nil
	}
	return s.backupDatabase(ctx)
}

// chooseDatabase returns the newest database that verifies, or nil if there is none at all.
//
// recordedAt is the index that the entry of the approval's recovery has; 0 if there is no approval. A database that has this entry is
// taken as it is, because it still has the open intents of the disaster, which only a server closes.
func (s *Site) chooseDatabase(ctx context.Context, recordedAt uint64) (*candidateDatabase, error) {
	defer func() { s.warnings = slices.Concat(s.inputs.Unused, s.warnings) }()

	untried, occupied, err := s.databases(ctx)
	if err != nil {
		return nil, err
	}

	var failure error
	for len(untried) > 0 {
		db := untried[0]
		if recordedAt > 0 && db.inPlace() && slices.Contains(db.recoveries, recordedAt) {
			return db, nil
		}
		if db.running > 0 {
			return nil, exit.Errorf(exit.Failure, "%d nodes are still running on the database; stop every node", db.running)
		}

		s.env.Progress.Show("verifying %s", db.from)
		err := db.verify(ctx, s.cfg)
		if err == nil {
			s.warnOfDamagedTables(db)
			return db, s.checkFits(ctx, db, occupied)
		}
		if isNotDamage(ctx, err) {
			return nil, err
		}
		failure = cmp.Or(failure, err)
		s.warnings = append(s.warnings, fmt.Sprintf("%s is damaged, and is not used: %v", db.from, err))

		var next *candidateDatabase
		if db.ofBackup {
			if next, err = s.nextBackupDatabase(ctx); err != nil {
				return nil, err
			}
		}
		untried = withRanked(untried[1:], next)
	}

	if failure != nil {
		return nil, fmt.Errorf("%w. No older backup is sound either; name another copy of the database", failure)
	}
	return nil, ctx.Err()
}

func (s *Site) warnOfDamagedTables(db *candidateDatabase) {
	if len(db.damaged) == 0 {
		return
	}
	s.warnings = append(s.warnings, fmt.Sprintf("somebody else has written to these tables of %s: %s. A recovery repairs only "+
		"those that grant access; see %s", db.from, strings.Join(db.damaged, ", "), health.ProtectionPage))
}

// checkFits refuses a copy that could not be put in place after the vote.
func (s *Site) checkFits(ctx context.Context, db *candidateDatabase, occupied bool) error {
	if db.inPlace() || s.scope == backupsOnly {
		return nil
	}
	if err := s.makeDatabaseFolder(); err != nil {
		return err
	}

	fromPostgres, err := dbstore.CopiedFromPostgres(ctx, db.file)
	switch {
	case err != nil:
		return err
	case fromPostgres && !isPostgres(s.cfg):
		return exit.Errorf(exit.Config, "%s comes from PostgreSQL; name an empty PostgreSQL database in the `database` setting", db.from)
	case isPostgres(s.cfg) && occupied:
		return exit.Errorf(exit.Config, "the configured PostgreSQL database is damaged or older than %s, "+
			"and nothing in it is ever overwritten. Rename it, create an empty one in its place, and run this again", db.from)
	}
	return nil
}

// makeDatabaseFolder sees to it that a SQLite database can be written, so that this does not fail after the vote.
func (s *Site) makeDatabaseFolder() error {
	file, isSQLite := strings.CutPrefix(s.cfg.Database, "sqlite:")
	if !isSQLite {
		return nil
	}
	if err := dbstore.CheckNotMoved(file); err != nil {
		return err
	}

	folder := filepath.Dir(file)
	err := os.MkdirAll(folder, 0o700)
	if err == nil {
		err = unix.Access(folder, unix.W_OK)
	}
	if err != nil {
		return exit.Errorf(exit.Config, "the database's folder %s cannot be written: %w; create it for the server's user", folder, err)
	}
	return nil
}
