package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"chancery/audit/witness"
	"chancery/cmd/internal/cli/command"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/database"
	"chancery/cmd/internal/export"
	"chancery/dbstore/tables"
	"chancery/internal/exit"
)

// Commands returns the commands at the top of the tree.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		devCommand(), initCommand(), serveCommand(), configCommand(), doctorCommand(), recoverCommand(), exportCommand(),
	}
}

// HSMCommands returns the commands that belong below chancery hsm.
func HSMCommands() []*cobra.Command {
	return []*cobra.Command{
		hsmQualifyCommand(), hsmRehearseCommand(), hsmReplaceCommand(), hsmRestoreCommand(), hsmRetryPINCommand(), hsmTrustCommand(),
		hsmSupplyCommand(), hsmPrepareCommand(),
	}
}

// BackupCommands returns the commands that belong below chancery backup.
func BackupCommands() []*cobra.Command { return []*cobra.Command{backupSettingsCommand()} }

// AuditCommands returns the commands that belong below chancery audit.
func AuditCommands() []*cobra.Command {
	return []*cobra.Command{
		auditListCommand(), auditEvidenceCommand(), auditVerifyCommand(), auditExportCommand(),
		auditWhyCommand(), auditOpenCommand(), auditKeysCommand(), auditSurplusCommand(),
		auditRecoverCommand(), auditRepairCommand(), auditRevokeMissingCommand(), auditAdoptCommand(),
	}
}

// snapshotFlags says which database a command examines.
type snapshotFlags struct{ dir, file string }

func (s *snapshotFlags) flags(c *cobra.Command) {
	c.Flags().StringVar(&s.dir, "dir", "./data", "`FOLDER` of chancery dev")
	c.Flags().StringVar(&s.file, "config", "",
		"configuration `FILE`, by default "+config.InstalledFile+" if there is no ./data; with --dir, it overrides DIR/chancery.yaml")
}

// files returns the configuration and its overlay, or "".
func (s *snapshotFlags) files(c *cobra.Command) (file, overlay string) {
	dev := filepath.Join(s.dir, "chancery.yaml")
	if c.Flags().Changed("dir") {
		return dev, s.file
	}
	if s.file != "" {
		return s.file, ""
	}
	if _, err := os.Stat(dev); err != nil {
		return config.InstalledFile, ""
	}

	return dev, ""
}

func (s *snapshotFlags) config(c *cobra.Command) (*config.Config, error) {
	cfg, err := config.Load(s.files(c))
	isElsewhere := errors.Is(err, fs.ErrNotExist) && s.name(c) == config.InstalledFile && checkReadable(config.InstalledFile) != nil
	if isElsewhere {
		return nil, fmt.Errorf("%w; %s needs the server's own files, and a login does not replace them: run it on the server",
			err, c.CommandPath())
	}
	return cfg, err
}

// name says whose audit log it is, for a message.
func (s *snapshotFlags) name(c *cobra.Command) string { file, _ := s.files(c); return file }

// export opens the database for an export in a format.
func (s *snapshotFlags) export(c *cobra.Command, p *command.Progress, format string) (*export.Snapshot, error) {
	cfg, err := s.config(c)
	if err != nil {
		return nil, err
	}

	// Lines carry no checkpoint, so they need not wait for its cosignatures.
	var witnesses []witness.Witness
	if format == export.FormatTiles {
		if witnesses, err = cfg.Ledger.TypedWitnesses(); err != nil {
			return nil, exit.With(exit.Config, err)
		}
	}

	snapshot := func(ctx context.Context) (*tables.Store, error) { return database.OpenSnapshot(ctx, cfg) }
	e, err := export.Open(c.Context(), snapshot, witness.Keys(witnesses), showSteps(p))
	if err != nil {
		return nil, fmt.Errorf("database of %s: %w", s.name(c), err)
	}
	return e, nil
}
