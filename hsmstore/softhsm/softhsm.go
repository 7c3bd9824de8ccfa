// Package softhsm sets up SoftHSM tokens for development and tests, and finds the disk of any SoftHSM token.
package softhsm

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/process"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/disks"
	"chancery/internal/safefile"
)

// WriteConfig lays out DIR/hsm/<member> for a software HSM in dev mode or a test: softhsm2.conf, tokens/, and random PINs in
// pin and so-pin (files 0600, directories 0700). Existing files are kept, so it can be called at every start. The token
// itself is created by [InitToken] with the label of the result.
func WriteConfig(dir, hsm string) (hsmconfig.HSM, error) {
	if err := hsmconfig.CheckName("HSM", hsm); err != nil {
		return hsmconfig.HSM{}, err
	}

	home, err := filepath.Abs(filepath.Join(dir, "hsm", hsm))
	if err != nil {
		return hsmconfig.HSM{}, err
	}

	module, installed := distro.Module()
	if !installed {
		return hsmconfig.HSM{}, fmt.Errorf("%w: SoftHSM is not installed; run %s", protocol.ErrModule, distro.InstallCommands)
	}

	c := hsmconfig.HSM{
		Name:        hsm,
		Module:      module,
		TokenLabel:  "chancery-dev-" + hsm,
		PIN:         hsmconfig.FileSecret(filepath.Join(home, "pin")),
		SOPIN:       hsmconfig.FileSecret(filepath.Join(home, "so-pin")),
		Env:         []string{"SOFTHSM2_CONF=" + filepath.Join(home, "softhsm2.conf")},
		JournalPath: filepath.Join(home, "worker.journal"),
	}

	tokens := filepath.Join(home, "tokens")
	if err := os.MkdirAll(tokens, 0o700); err != nil {
		return hsmconfig.HSM{}, fmt.Errorf("creating the token directory: %w", err)
	}

	files := map[string]string{
		"softhsm2.conf": "directories.tokendir = " + tokens + "\nobjectstore.backend = file\nlog.level = ERROR\nslots.removable = false\n",
		"pin":           rand.Text() + "\n",
		"so-pin":        rand.Text() + "\n",
	}

	for name, text := range files {
		if err := writeNew(filepath.Join(home, name), text); err != nil {
			return hsmconfig.HSM{}, fmt.Errorf("setting up HSM %s: %w", hsm, err)
		}
	}

	return c, nil
}

// writeNew writes a file atomically, unless it exists.
func writeNew(path, text string) error {
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return safefile.Write(path, []byte(text), 0o600)
}

// InitToken creates a token with that label in the first empty slot of the HSM's module, with the SO PIN and user PIN of cfg. It is for dev
// and tests; a token of that label is left alone. The directories of cfg.Env must exist.
func InitToken(ctx context.Context, cfg hsmconfig.HSM, label string) error {
	if cfg.PIN == nil || cfg.SOPIN == nil {
		return fmt.Errorf("%w: HSM %s: creating a token needs both PINs", protocol.ErrPIN, cfg.Name)
	}

	// The token does not exist yet, so the process must not look for it.
	cfg.TokenLabel = ""
	c, err := process.OpenCeremony(ctx, process.Launcher{HSM: cfg}, protocol.PINs{User: true, SO: true}, protocol.OpenCeremony{})
	if err != nil {
		return err
	}
	defer c.End()

	return c.Do(ctx, protocol.CmdInit, protocol.InitToken{Label: label}, &struct{}{})
}

// DiskOf returns the file system that has the files of a token; none if the token is not SoftHSM's. It needs no PIN. The error for a token
// that is not connected wraps protocol.ErrToken.
func DiskOf(ctx context.Context, token hsmconfig.HSM) (disks.FileSystem, error) {
	c, err := process.OpenCeremony(ctx, process.Launcher{HSM: token}, protocol.PINs{}, protocol.OpenCeremony{Serial: token.TokenSerial})
	if err != nil {
		return disks.FileSystem{}, err
	}
	defer c.End()

	return c.Token.Disk, nil
}
