package install

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"slices"

	"chancery/cmd/internal/config"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/softhsm/distro"
	"chancery/internal/exit"
)

// CheckMachine refuses a machine that cannot get a new CA, whatever the plan is.
func CheckMachine() error {
	if _, err := user.Lookup(config.SignerUser); err != nil {
		return exit.Errorf(exit.Config, "there is no user %s: install the package first, or name your own configuration with --config. "+
			"To try Chancery without installing it: chancery dev", config.SignerUser)
	}
	if os.Geteuid() != 0 {
		return exit.Errorf(exit.Usage, "this command sets up the machine; run it with sudo")
	}

	if exists(config.DefaultJournal) && !exists(Draft) {
		return exit.Errorf(exit.Config, "this machine has the data of a CA in %s, but no %s; chancery backup settings restores it",
			filepath.Dir(config.DefaultJournal), config.InstalledFile)
	}
	return nil
}

// Check refuses a plan that would fail on this machine. It changes nothing.
func (p Plan) Check(ctx context.Context) error {
	if len(p.HSMs) > len(hsmNames) {
		return exit.Errorf(exit.Usage, "a new CA has at most %d HSMs; add the others afterwards with chancery hsm add", len(hsmNames))
	}

	cfg, _, err := p.draft()
	if err != nil {
		return err
	}
	if err := p.checkTokens(cfg); err != nil {
		return err
	}
	if p.RecoveryKey != "" {
		if _, err := readRecoveryKey(p.RecoveryKey); err != nil {
			return err
		}
	}
	if p.Database == LocalPostgreSQL {
		if _, err := askPostgreSQL(ctx, "SELECT 1"); err != nil {
			return exit.Errorf(exit.Config, "PostgreSQL does not answer on this machine; install and start it first: %w", err)
		}
	}

	// The services would fail only after the CA has been created.
	for _, address := range []string{cfg.Listen.HTTPS, cfg.Listen.HTTP, cfg.Listen.Admin, cfg.Listen.Metrics} {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
		if err != nil {
			return exit.Errorf(exit.Config, "the server needs the address %s: %w; stop the program that uses it",
				address, exit.RootCause(err))
		}
		listener.Close()
	}
	return nil
}

// draft returns the configuration of the plan, and its text.
func (p Plan) draft() (*config.Config, string, error) {
	module, installed := distro.Module()
	if !installed && slices.ContainsFunc(p.Tokens(), Token.isSoft) {
		return nil, "", exit.Errorf(exit.Config, "SoftHSM is not installed; run %s", distro.InstallCommands)
	}

	text, err := p.configuration(module)
	if err != nil {
		return nil, "", fmt.Errorf("writing the configuration: %w", err)
	}
	cfg, err := config.ParseChecked(Draft, text)
	return cfg, text, err
}

func (t Token) isSoft() bool { return t.Store == SoftHSM }

func (p Plan) checkTokens(cfg *config.Config) error {
	members, err := cfg.HSMs()
	if err != nil {
		return err
	}
	backups, err := cfg.Backups()
	if err != nil {
		return err
	}
	for _, m := range slices.Concat(members, backups) {
		if !exists(m.Module) {
			return exit.Errorf(exit.Config, "HSM %s: there is no file %s", m.Name, m.Module)
		}
	}

	// What an interrupted installation has left is its own. Anything else may be the only way into a token.
	if exists(Draft) {
		return nil
	}
	taken := []string{config.SecretsFolder}
	for _, t := range p.Tokens() {
		taken = append(taken, t.pinPath())
	}
	if at := slices.IndexFunc(taken, exists); at >= 0 {
		return exit.Errorf(exit.Config, "%s exists, and another CA may need it; move it away first", taken[at])
	}
	return nil
}

// pinPath returns where the signer reads the token's user PIN.
func (t Token) pinPath() string {
	return filepath.Join(string(hsmconfig.SignerCredentials), t.PINFile())
}

// soPINPath returns where the token's SO PIN waits to be taken off the machine.
func (t Token) soPINPath() string { return filepath.Join(config.SecretsFolder, t.SOPINFile()) }

// exists also reports a file that cannot be examined, so that nothing replaces it.
func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
