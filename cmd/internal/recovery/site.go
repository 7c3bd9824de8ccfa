package recovery

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/cmd/internal/config"
	"chancery/cmd/internal/recovery/inputs"
	"chancery/internal/exit"
	"chancery/ops/backup/sets"
)

// Site is what has survived a disaster: this node's files and HSMs, and the backups and files that the operator has named. Until the
// officers have signed, everything is tried on copies in a work folder.
//
// A Site is for one call of [Site.Plan], [Site.Apply], [Site.Rehearse] or [Site.ConfigInBackup]. If the process is root, that call
// changes it to the server's user.
type Site struct {
	env             Env
	cfg             *config.Config
	ledger          string // the audit log's ID from the operator's own records, in lower-case hex
	replacementKeys ReplacementKeys

	scope       scope
	inputs      *inputs.Set
	warnings    []string // about what is there and is not used
	foundSecret []byte   // the database secret, if it is not this node's own
}

// scope says which data a [Site] considers.
type scope int

const (
	nodeAndBackups scope = iota
	backupsOnly          // a rehearsal ignores the node's database, journals and secret, so a server may be using them
)

// ReplacementKeys are the checkpoint keys of earlier HSM replacements that the operator has confirmed.
type ReplacementKeys interface {
	// Check refuses the audit log entry of a replacement with another key. It accepts nil.
	Check(entry []byte) error
}

// OpenSite copies the files that the operator has named into a work folder, while the process may still be root and able to read them.
// The caller must close the site.
func OpenSite(ctx context.Context, env Env, cfg *config.Config, search inputs.Search, keys ReplacementKeys) (*Site, error) {
	env.Progress.Show("looking at what is left")
	found, err := inputs.Gather(ctx, search)
	if err != nil {
		return nil, err
	}
	return &Site{env: env, cfg: cfg, ledger: search.Ledger, replacementKeys: keys, inputs: found}, nil
}

// Close deletes the work folder.
func (s *Site) Close() error { return s.inputs.Remove() }

// prepareNode is [Site.leaveRoot] for a node that is to run the CA again.
func (s *Site) prepareNode(ctx context.Context) error {
	if err := s.makeJournalFolder(); err != nil {
		return fmt.Errorf("ledger.journal: %w", err)
	}
	return s.leaveRoot(ctx)
}

// leaveRoot continues as the server's user, who then owns the work folder. The destinations of the configuration are read as that user, as
// the server reads them.
func (s *Site) leaveRoot(ctx context.Context) error {
	if err := s.cfg.GiveToServiceUser(s.inputs.Dir); err != nil {
		return err
	}
	if err := s.cfg.BecomeOperator(config.UserPIN, config.SOPIN); err != nil {
		return err
	}
	if _, err := os.ReadDir(s.inputs.Dir); err != nil {
		return exit.Errorf(exit.Usage, "the server's user cannot reach the work folder: %w; name another place in TMPDIR", err)
	}

	// An operator's command reaches no more than the operator can, so a bucket may be on this machine.
	network, err := s.cfg.Network(true)
	if err != nil {
		return err
	}
	destinations, err := s.cfg.BackupDestinations(network)
	if err != nil {
		return err
	}

	if err := s.inputs.AddDestinations(ctx, destinations); err != nil {
		return err
	}
	if err := s.findSecret(); err != nil {
		return err
	}
	return s.findArchive()
}

// makeJournalFolder makes the folder again if it was lost with the machine. Its owner is the server's user for all commands, so root
// gives it to the owner of the database's folder.
func (s *Site) makeJournalFolder() error {
	folder := filepath.Dir(s.cfg.Ledger.Journal)
	if _, err := os.Stat(folder); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := os.Mkdir(folder, 0o700); err != nil {
		return fmt.Errorf("%w; create the folder for the server's user", err)
	}
	if os.Geteuid() != 0 {
		return nil
	}

	if file, isSQLite := strings.CutPrefix(s.cfg.Database, "sqlite:"); isSQLite {
		var owner unix.Stat_t
		if unix.Stat(filepath.Dir(file), &owner) == nil {
			return os.Lchown(folder, int(owner.Uid), int(owner.Gid))
		}
	}

	s.env.Log.Warn("the folder of the journals was missing, and now belongs to root; if the server runs as another user, give the folder "+
		"to that user before the next command", "folder", folder)
	return nil
}

// ConfigInBackup returns the text of the configuration files in the newest backup.
func (s *Site) ConfigInBackup(ctx context.Context) (text []byte, err error) {
	s.cfg.IgnoreSigner()
	if err := s.leaveRoot(ctx); err != nil {
		return nil, err
	}
	if s.inputs.Backup == nil {
		return nil, s.errNoBackup()
	}

	files, err := filepath.Glob(filepath.Join(s.inputs.Backup.Dir, sets.Settings, "*"))
	if err != nil {
		return nil, err
	}
	if len(files) == 0 {
		return nil, exit.Errorf(exit.Failure, "%s holds no configuration file", s.inputs.Backup.From)
	}

	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		text = append(text, content...)
	}
	return text, nil
}

// errNoBackup says why none was opened.
func (s *Site) errNoBackup() error {
	causes := s.warnings
	if len(causes) == 0 {
		causes = s.inputs.Unused
	}

	switch {
	case s.inputs.Locked:
		return exit.Errorf(exit.Usage, "backups are encrypted; give the recovery key with --key FILE")
	case len(causes) > 0:
		return exit.Errorf(exit.Verify, "no backup was found: %s", strings.Join(causes, "; "))
	}
	return exit.Errorf(exit.Verify, "no backup was found; name its folder, or give a configuration file with backup.to")
}
