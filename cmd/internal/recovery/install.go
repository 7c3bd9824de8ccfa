package recovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/cmd/internal/server"
	"chancery/dbstore"
	"chancery/dbstore/tables"
	"chancery/internal/safefile"
	"chancery/ops/archiver"
)

// installer writes the files of a node. It deletes nothing: a file that is in the way is set aside.
type installer struct {
	cfg      *config.Config
	progress Progress
	found    []inputs.Journals
	secret   []byte // the database secret if the node lacks it
}

func (s *Site) installer() installer {
	return installer{cfg: s.cfg, progress: s.env.Progress, found: s.inputs.Journals, secret: s.foundSecret}
}

// install gives the node the files that it has lost, and describes what it did. The journals come before the database, with a mark
// that keeps a server from starting on the copy if this is interrupted.
func (in installer) install(
	ctx context.Context, db *candidateDatabase, journals chosenJournals, checked checkedRecovery,
) ([]string, error) {
	if err := in.installSecret(); err != nil {
		return nil, err
	}
	notes, err := in.installJournals(journals)
	if err != nil {
		return nil, err
	}

	if !checked.recorded && !db.inPlace() {
		if err := in.markJournal(checked); err != nil {
			return nil, err
		}
	}
	if newest := checked.lostArchive; newest != nil {
		if err := archiver.AcceptUpTo(server.ArchiveCheckedFile(in.cfg), *newest); err != nil {
			return nil, err
		}
	}
	if err := server.ExpectLists(in.cfg, checked.lists); err != nil {
		return nil, err
	}

	installed, err := in.installDatabase(ctx, db)
	return append(notes, installed...), err
}

func (in installer) markJournal(checked checkedRecovery) error {
	journal, err := audit.OpenJournal(in.cfg.Ledger.Journal)
	if err != nil {
		return err
	}
	return errors.Join(journal.BeginRecovery(checked.common, checked.grant), journal.Close())
}

// installSecret gives the secret to a node that has lost it.
func (in installer) installSecret() error {
	if in.secret == nil {
		return nil
	}
	return safefile.Write(in.cfg.SecretFile(), fmt.Appendf(nil, "%s\n", in.secret), 0o600)
}

// installJournals puts back the files of a backup's journals that this node has lost. The intent journal is last, because its presence
// stands for all.
func (in installer) installJournals(j chosenJournals) (done []string, err error) {
	if j.own == nil {
		return nil, in.installSignerFiles()
	}

	if err := in.installWorkerFiles(filepath.Dir(j.own.Intents)); err != nil {
		return nil, err
	}
	anchor, _, err := in.cfg.Anchors()
	if err != nil {
		return nil, err
	}

	type move struct{ from, to string }
	intents := in.cfg.Ledger.Journal
	moves := []move{
		{j.own.Anchor, anchor},
		{j.own.Intents + audit.DecisionsSuffix, intents + audit.DecisionsSuffix},
		{j.own.Intents, intents},
	}

	for _, m := range moves {
		if err := installFile(m.from, m.to); err != nil {
			return nil, err
		}
	}
	return []string{"The journals are those of " + j.own.From + "."}, nil
}

// installWorkerFiles restores the workers' journals and the tokens' state logs from a folder of a backup.
func (in installer) installWorkerFiles(from string) error {
	_, err := copyTokenFiles(in.cfg, from)
	return err
}

// installSignerFiles is for a node that has lost the signer's folder, and still has the journals of the server.
func (in installer) installSignerFiles() error {
	served, err := server.ServedLedger(in.cfg)
	if err != nil {
		return err
	}
	if served != "" {
		return nil
	}

	for _, found := range in.found {
		if found.Label != nil && found.Label.Node == in.cfg.NodeID {
			return in.installWorkerFiles(filepath.Dir(found.Intents))
		}
	}
	return nil
}

// installFile copies a file, unless it is empty, has no place, or would replace one that is not empty.
func installFile(from, to string) error {
	if to == "" || !hasContent(from) || hasContent(to) {
		return nil
	}

	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()

	return safefile.Stream(to, 0o600, func(w io.Writer) error {
		_, err := io.Copy(w, source)
		return err
	})
}

// installDatabase replaces the configured database with a copy, and says what it did.
func (in installer) installDatabase(ctx context.Context, db *candidateDatabase) (done []string, err error) {
	if db.inPlace() {
		return nil, nil
	}

	in.progress.Show("putting the database in place")
	done = []string{"The database is that of " + db.from + "."}
	target, isSQLite := strings.CutPrefix(in.cfg.Database, "sqlite:")
	if !isSQLite {
		return done, tables.LoadPostgres(ctx, in.cfg.Database, db.file, in.cfg.DatabaseWithout...)
	}

	fresh, err := safefile.Temp(target)
	if err != nil {
		return nil, err
	}
	defer os.Remove(fresh.Name())
	defer fresh.Close()
	if err := dbstore.Copy(ctx, "sqlite:"+db.file, fresh.Name()); err != nil {
		return nil, err
	}

	aside, err := setAsideSQLite(target)
	if err != nil {
		return nil, err
	}
	if aside != "" {
		done = append(done, "The previous database is in "+aside+".")
	}
	return done, safefile.Commit(fresh, target, 0o600)
}

// makeRoomForRestore sets aside the journals of the previous audit log, and a SQLite file that cannot be read. Auditors may want both.
func (in installer) makeRoomForRestore() (done []string, err error) {
	// Its lock shows that no server uses them.
	intents := in.cfg.Ledger.Journal
	journal, err := audit.OpenJournal(intents)
	if err != nil {
		return nil, err
	}
	defer journal.Close()

	files, err := filepath.Glob(filepath.Join(filepath.Dir(intents), "hsm-*"))
	if err != nil {
		return nil, err
	}
	anchor, _, err := in.cfg.Anchors()
	if err != nil {
		return nil, err
	}
	files = slices.DeleteFunc(append(files, intents, intents+audit.DecisionsSuffix), func(f string) bool { return !hasContent(f) })

	note := func(what, folder string) {
		if folder != "" {
			done = append(done, fmt.Sprintf("The previous %s in %s.", what, folder))
		}
	}
	folder, err := setAside(filepath.Dir(intents), files...)
	if err != nil {
		return nil, err
	}
	note("journals are", folder)

	if folder, err = setAsideSignerFiles(in.cfg); err != nil {
		return nil, err
	}
	note("files of the signer are", folder)

	if hasContent(anchor) {
		if folder, err = setAside(filepath.Dir(anchor), anchor); err != nil {
			return nil, err
		}
		note("anchor is", folder)
	}

	if file, isSQLite := strings.CutPrefix(in.cfg.Database, "sqlite:"); isSQLite {
		if folder, err = setAsideSQLite(file); err != nil {
			return nil, err
		}
		note("database is", folder)
	}
	return done, nil
}

// setAsideSQLite takes the write-ahead log too, because SQLite would apply an old one to the next database of that name.
func setAsideSQLite(file string) (folder string, err error) {
	return setAside(filepath.Dir(file), file, file+"-wal", file+"-shm")
}

// setAside moves those of the files that exist into a new folder, and returns that; "" if none did. A recovery deletes nothing.
func setAside(below string, files ...string) (folder string, err error) {
	for _, file := range files {
		if _, err := os.Lstat(file); err != nil {
			continue
		}

		if folder == "" {
			if folder, err = os.MkdirTemp(below, "before-recovery-"+time.Now().UTC().Format("20060102")+"-"); err != nil {
				return "", err
			}
		}
		if err := os.Rename(file, filepath.Join(folder, filepath.Base(file))); err != nil {
			return "", err
		}
	}
	return folder, nil
}
