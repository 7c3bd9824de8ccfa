package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"

	"chancery/cmd/internal/config"
	"chancery/internal/safefile"
)

// RecordsName is the file in [config.SecretsFolder] with the values that identify the CA.
const RecordsName = "ca.txt"

// Finish makes the draft the configuration, once the ceremony has created the CA. It stores the CA's records with the secrets, and
// removes the PINs that the ceremony has replaced.
func (p Plan) Finish(records string) error {
	if err := safefile.Write(filepath.Join(config.SecretsFolder, RecordsName), []byte(records), 0o600); err != nil {
		return err
	}
	if err := os.Rename(Draft, config.InstalledFile); err != nil {
		return err
	}
	if err := safefile.SyncFolder(filepath.Dir(config.InstalledFile)); err != nil {
		return err
	}

	obsolete := []string{filepath.Dir(Draft)}
	for _, t := range p.Tokens() {
		if t.Split {
			obsolete = append(obsolete, t.soPINPath())
		}
		if t.Offline {
			obsolete = append(obsolete, t.pinPath())
		}
	}
	for _, path := range obsolete {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}

	return giveSecretsToOperator()
}

// giveSecretsToOperator lets the user who ran sudo copy the secrets to another machine. sudo(8) names that user in SUDO_UID.
func giveSecretsToOperator() error {
	uid, err := strconv.Atoi(os.Getenv("SUDO_UID"))
	if err != nil {
		return nil //nolint:nilerr // root has logged in itself
	}

	files, err := filepath.Glob(filepath.Join(config.SecretsFolder, "*"))
	if err != nil {
		return err
	}

	// The folder changes its owner last, so that the user cannot put a link in root's way.
	for _, path := range append(files, config.SecretsFolder) {
		if err := os.Lchown(path, uid, -1); err != nil {
			return err
		}
	}
	return nil
}

// StartCommand enables and starts both services.
const StartCommand = "sudo systemctl enable --now chancery-hsm chancery"

// Start starts both services, and returns when they are ready. It does nothing on a machine without systemd; see sd_booted(3).
func Start(ctx context.Context) (started bool, err error) {
	if !exists("/run/systemd/system") {
		return false, nil
	}

	if _, err := run(ctx, "systemctl", "daemon-reload"); err != nil {
		return false, err
	}
	if _, err := run(ctx, "systemctl", "enable", "--now", "chancery-hsm", "chancery"); err != nil {
		return false, fmt.Errorf("the services did not start; sudo journalctl -u chancery -u chancery-hsm has the cause: %w", err)
	}
	return true, nil
}
