package install

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"chancery/cmd/internal/config"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/ops/backup/sets"
)

// RecoveryKeyName is the file of a generated recovery key in [config.SecretsFolder].
const RecoveryKeyName = "recovery.key"

// PINs are the PINs of a token that the operator has initialized. An offline HSM needs no user PIN.
type PINs struct{ User, SO string }

// Prepare gives the machine all that the ceremony needs, apart from the users' keys. pins has the PINs of each token that is not
// SoftHSM, by its name.
func (p Plan) Prepare(ctx context.Context, pins map[string]PINs) error {
	// The draft comes first, because it marks all that follows as this installation's own.
	if err := p.writeDraft(); err != nil {
		return err
	}
	if err := os.MkdirAll(config.SecretsFolder, 0o700); err != nil {
		return err
	}

	for _, t := range p.Tokens() {
		if err := t.prepare(ctx, pins[t.Name]); err != nil {
			return fmt.Errorf("HSM %s: %w", t.Name, err)
		}
	}

	if err := p.writeRecoveryKey(); err != nil {
		return fmt.Errorf("the recovery key: %w", err)
	}
	if err := p.prepareBackupFolder(); err != nil {
		return fmt.Errorf("the folder for backups: %w", err)
	}
	if p.Database == LocalPostgreSQL {
		return createDatabase(ctx)
	}
	return nil
}

func (p Plan) writeDraft() error {
	_, text, err := p.draft()
	if err != nil {
		return err
	}
	_, group, err := serverIDs()
	if err != nil {
		return err
	}

	folder := filepath.Dir(Draft)
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return err
	}
	if err := safefile.Write(Draft, []byte(text), 0o600); err != nil {
		return err
	}

	// Both services read the file, and only root may change it. The modes are set here, because root's umask may be any.
	return errors.Join(os.Chown(folder, 0, group), os.Chmod(folder, 0o750), os.Chown(Draft, 0, group), os.Chmod(Draft, 0o640))
}

func serverIDs() (uid, gid int, err error) {
	server, err := user.Lookup(config.ServerUser)
	if err != nil {
		return 0, 0, err
	}
	if uid, err = strconv.Atoi(server.Uid); err != nil {
		return 0, 0, err
	}
	gid, err = strconv.Atoi(server.Gid)
	return uid, gid, err
}

// prepare stores the PINs of a device, or creates a SoftHSM token.
func (t Token) prepare(ctx context.Context, pins PINs) error {
	if !t.isSoft() {
		if err := safefile.Write(t.soPINPath(), []byte(pins.SO+"\n"), 0o600); err != nil || t.Offline {
			return err
		}
		return safefile.Write(t.pinPath(), []byte(pins.User+"\n"), 0o600)
	}

	if exists(t.soPINPath()) {
		return nil
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	_, err = run(ctx, filepath.Join(filepath.Dir(self), "..", "sbin", "chancery-softhsm-token"), t.Name, config.SecretsFolder)
	return err
}

// writeRecoveryKey installs the public half of the recovery key.
func (p Plan) writeRecoveryKey() error {
	file := p.RecoveryKey
	if file == "" {
		file = filepath.Join(config.SecretsFolder, RecoveryKeyName+".pub")
		if err := generateRecoveryKey(file); err != nil {
			return err
		}
	}

	public, err := readRecoveryKey(file)
	if err != nil {
		return err
	}
	if err := safefile.Write(recoveryKeyFile, []byte(public), 0o644); err != nil {
		return err
	}
	return os.Chmod(recoveryKeyFile, 0o644)
}

// generateRecoveryKey keeps the key of an earlier attempt. The public half is written last, so no backup needs a key that lacks it.
func generateRecoveryKey(publicFile string) error {
	if exists(publicFile) {
		return nil
	}

	private, public, err := sets.NewKey()
	if err != nil {
		return err
	}
	if err := safefile.Write(strings.TrimSuffix(publicFile, ".pub"), private, 0o600); err != nil {
		return err
	}
	return safefile.Write(publicFile, public, 0o600)
}

func readRecoveryKey(file string) (string, error) {
	text, err := config.ReadKeyFile(file)
	if err == nil {
		_, err = sets.ParsePublicKeys(text)
	}
	if err != nil {
		return "", exit.Errorf(exit.Usage, "--recovery-key %s: %w", file, err)
	}
	return text, nil
}

// backupDropIn lets the server's unit write to another folder than the package's.
const backupDropIn = "/etc/systemd/system/chancery.service.d/backup.conf"

// prepareBackupFolder creates the folder for the server. A folder that exists keeps its owner, and the ceremony tests it.
func (p Plan) prepareBackupFolder() error {
	folder := p.Backup.Folder
	if folder == "" || folder == PackagedBackups {
		return nil
	}

	if !exists(folder) {
		uid, gid, err := serverIDs()
		if err != nil {
			return err
		}

		// A missing parent is more likely a share that is not mounted than a folder to create.
		if err := os.Mkdir(folder, 0o700); err != nil {
			return exit.With(exit.Config, err)
		}
		if err := os.Chown(folder, uid, gid); err != nil {
			return err
		}
	}

	// With the dash, the server also starts while the folder is missing (systemd.exec(5), ReadWritePaths).
	if err := os.MkdirAll(filepath.Dir(backupDropIn), 0o755); err != nil {
		return err
	}
	return safefile.Write(backupDropIn, []byte("[Service]\nReadWritePaths=\"-"+folder+"\"\n"), 0o644)
}

// createDatabase creates the server's role and database in this machine's PostgreSQL, unless they exist.
func createDatabase(ctx context.Context) error {
	const name = config.ServerUser
	for _, step := range []struct{ find, create string }{
		{"SELECT 1 FROM pg_roles WHERE rolname = '" + name + "'", "CREATE ROLE " + name + " LOGIN"},
		{
			"SELECT 1 FROM pg_database WHERE datname = '" + name + "'",
			"CREATE DATABASE " + name + " OWNER " + name + " ENCODING 'UTF8' TEMPLATE template0",
		},
	} {
		found, err := askPostgreSQL(ctx, step.find)
		if err == nil && found == "" {
			_, err = askPostgreSQL(ctx, step.create)
		}
		if err != nil {
			return fmt.Errorf("creating the database: %w", err)
		}
	}
	return nil
}

func askPostgreSQL(ctx context.Context, statement string) (string, error) {
	return run(ctx, "runuser", "-u", "postgres", "--", "psql", "--no-psqlrc", "--tuples-only", "--no-align", "--command", statement)
}

// run returns what a program prints. Its error quotes the program's own.
func run(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = "/" // other users may not enter the operator's folder

	out, err := cmd.Output()
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		return "", fmt.Errorf("%s: %s", failed, bytes.TrimSpace(failed.Stderr))
	}
	return string(bytes.TrimSpace(out)), err
}
