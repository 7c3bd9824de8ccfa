package local

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"chancery/audit"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
	"chancery/ops/backup/sets"
)

func moveDatabaseCommand() *cobra.Command {
	var at snapshotFlags
	var without []string
	c := &cobra.Command{
		Use: "move-database URL", Short: "Move a stopped CA from SQLite to an empty PostgreSQL database",
		Example: "  chancery config move-database 'postgres://chancery@db.example/chancery?sslmode=verify-full'",
		Long: "Verifies the SQLite database, copies it, verifies the copy, and changes the database setting. Nothing is lost, and no\n" +
			"vote is needed. The server then refuses the SQLite file. Stop the server first, and run this as root. If it is\n" +
			"interrupted, run it again.",
		RunE: func(c *cobra.Command, args []string) error {
			isURL := len(args) == 1 && (strings.HasPrefix(args[0], "postgres://") || strings.HasPrefix(args[0], "postgresql://"))
			if !isURL {
				return exit.Errorf(exit.Usage, "give the URL of an empty PostgreSQL database: postgres://USER@HOST/DATABASE")
			}

			cfg, err := at.config(c)
			if err != nil {
				return err
			}

			m := databaseMove{from: cfg, url: args[0], without: without, progress: command.ProgressOf(c)}
			defer m.progress.End()
			return m.run(c.Context(), c.OutOrStdout())
		},
	}

	at.flags(c)
	c.Flags().StringSliceVar(&without, "without", nil, "PostgreSQL `SETTING` that may be off, as in the database_without setting")
	return command.NeedsNone(c, "copies the database of this machine")
}

// databaseMove runs chancery config move-database.
//
// The marker beside the SQLite file is written before the copy begins, and PostgreSQL is filled in one transaction. So after a crash the
// SQLite database has not changed, and the target is either empty or a complete copy.
type databaseMove struct {
	from     *config.Config
	url      string
	without  []string
	progress *command.Progress
}

func (m databaseMove) run(ctx context.Context, out io.Writer) error {
	file, isSQLite := strings.CutPrefix(m.from.Database, "sqlite:")
	switch {
	case m.from.Database == m.url:
		return plaintext.Printf(out, "The CA already uses this database.\n")
	case !isSQLite:
		return exit.Errorf(exit.Config, "the CA already uses PostgreSQL; copy that database with pg_dump or by replication")
	}

	files := m.from.Files()
	configFile := files[len(files)-1]
	editor := config.OpenEditor(configFile)
	defer editor.Close()

	m.from.LeaveSignerAlone()
	if err := m.from.BecomeServiceUser(); err != nil {
		return err
	}

	journal, err := lockStoppedServer(m.from)
	if err != nil {
		return err
	}
	defer journal.Close()

	// The server's backups will work in another folder from now on.
	if err := sets.RemoveCopies(filepath.Dir(file)); err != nil {
		return err
	}

	entries, err := m.move(ctx, file)
	if err != nil {
		return err
	}
	m.progress.End()
	plaintext.Printf(out, "The CA is now in PostgreSQL, with all %d entries of its audit log. The copy has been verified.\n", entries)

	if err := editor.Apply(config.SetDatabase(m.url, m.without)); err != nil {
		lines := plaintext.Verbatim(config.DatabaseLines(config.DatabaseName(m.url), m.without))
		plaintext.Printf(out, "Before you start the server, set this in %s:\n\n%s\n\n", configFile, lines)
		return exit.Errorf(exit.Config, "the configuration file was not changed: %w", err)
	}
	return plaintext.Printf(out, "%s names the new database. Start the server, and delete %s once there is a new backup.\n",
		configFile, file)
}

// move copies the database unless an earlier run has done so, and returns the size of the audit log.
func (m databaseMove) move(ctx context.Context, file string) (entries uint64, err error) {
	to := *m.from
	to.Database = m.url
	to.DatabaseWithout = m.without

	resumed := errors.Is(dbstore.CheckNotMoved(file), dbstore.ErrMoved)
	filled, err := hasAuditLog(ctx, &to)
	if err != nil {
		return 0, err
	}
	if filled && !resumed {
		return 0, exit.Errorf(exit.Config, "the PostgreSQL database is not empty, and nothing in it is ever overwritten; name an empty one")
	}

	m.progress.Show("verifying %s", file)
	source, err := nodeOf(m.from, file).Verify(ctx)
	if err != nil {
		return 0, err
	}

	marker := file + dbstore.MovedSuffix
	if err := safefile.Write(marker, []byte("This CA has moved to PostgreSQL.\n"), 0o600); err != nil {
		return 0, err
	}
	audit.Failpoint("move-database-marked")

	if !filled {
		m.progress.Show("copying %s", file)
		if err := tables.LoadPostgres(ctx, m.url, file, m.without...); err != nil {
			return 0, unfinishedMove(err, marker)
		}
	}
	audit.Failpoint("move-database-copied")

	m.progress.Show("verifying the copy")
	copied, err := nodeOf(&to, "the PostgreSQL database").Verify(ctx)
	if err != nil {
		return 0, unfinishedMove(err, marker)
	}
	if copied.Size != source.Size || copied.Root != source.Root {
		return 0, unfinishedMove(exit.Errorf(exit.Verify, "the PostgreSQL database holds a different audit log from %s", file), marker)
	}

	return source.Size, nil // the redo log was not copied, so the server begins with a new backup
}

// lockStoppedServer takes the lock of the intent journal, which shows that the server is stopped, and keeps it from starting.
func lockStoppedServer(cfg *config.Config) (io.Closer, error) {
	journal, err := audit.OpenJournal(cfg.Ledger.Journal)
	if err != nil {
		return nil, fmt.Errorf("stop the server first: %w", err)
	}
	return journal, nil
}

func unfinishedMove(cause error, marker string) error {
	return fmt.Errorf("%w. The move is not finished: run this again, or delete %s to stay on SQLite", cause, marker)
}

// hasAuditLog opens a database as a server does, so that it refuses whatever a server would refuse.
func hasAuditLog(ctx context.Context, cfg *config.Config) (bool, error) {
	db, err := database.OpenForCommand(ctx, cfg)
	if err != nil {
		return false, err
	}
	defer db.Close()

	head, err := db.Head(ctx)
	return head.Size > 0, err
}
