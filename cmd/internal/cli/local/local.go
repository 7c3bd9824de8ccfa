package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"chancery/cmd/internal/config"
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
		hsmQualifyCommand(), hsmRetryPINCommand(), hsmTrustCommand(), hsmSupplyCommand(), hsmPrepareCommand(), hsmIAMPolicyCommand(),
		hsmInitSoftHSMCommand(),
	}
}

// BackupCommands returns the commands that belong below chancery backup.
func BackupCommands() []*cobra.Command {
	return []*cobra.Command{backupSettingsCommand(), backupVerifyCommand()}
}

// AuditCommands returns the commands that belong below chancery audit.
func AuditCommands() []*cobra.Command {
	return []*cobra.Command{
		auditOpenCommand(), auditKeysCommand(), auditSurplusCommand(), auditRepairCommand(), auditRevokeMissingCommand(),
		auditAdoptCommand(), auditConfirmCommand(),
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
