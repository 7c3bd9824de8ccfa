package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
)

// BecomeOperator is [Config.BecomeServiceUser] for a command that does what a signer does not offer the server.
func (c *Config) BecomeOperator(needs ...func(HSMConfig) string) error {
	if err := c.BecomeServiceUser(needs...); err != nil {
		return err
	}
	return c.CheckOperator()
}

// CheckOperator refuses a command that has to reach the HSMs through the signer's socket, and so can do no more than the server.
func (c *Config) CheckOperator() error {
	if c.Signer().IsRemote() {
		return exit.Errorf(exit.Usage, "the configuration file has hsm.signer, so this command must write to %s; run it with sudo",
			c.SignerFolder())
	}
	return nil
}

// LeaveSignerAlone makes this a command that only tries tokens. Its processes run as the signer's user, and create nothing in the
// signer's folder. Call it before the command changes its user.
func (c *Config) LeaveSignerAlone() { c.onlyTries = true }

// IgnoreAbsentSigner lets a machine without the signer's folder do without it. A backup site may have
// a copy of the configuration.
func (c *Config) IgnoreAbsentSigner() {
	if _, err := os.Stat(c.SignerFolder().Path()); errors.Is(err, fs.ErrNotExist) {
		c.IgnoreSigner()
	}
}

// IgnoreSigner is for a command that reaches no token at all.
func (c *Config) IgnoreSigner() {
	c.HSM.Signer = hsmconfig.ChildSigner
	c.HSM.SignerFolder = ""
}

// BorrowSignerUser is for a command that tries tokens and opens no database. With a separate signer, root starts the HSM
// processes as the signer's user, and stays root for the files that the command writes: the server must not own a device's profile.
func (c *Config) BorrowSignerUser(needs ...func(HSMConfig) string) error {
	c.LeaveSignerAlone()
	if c.HasChildSigner() || os.Geteuid() != 0 {
		return c.operateAsSigner()
	}

	uid, err := c.signerUser()
	if err != nil {
		return err
	}
	if err := c.checkFilesProtected(); err != nil {
		return err
	}

	c.preloadPINs(needs)
	if c.operator, err = lendThread(uid); err != nil {
		return fmt.Errorf("the command cannot switch to the signer's user: %w", err)
	}

	return c.operator.run(c.checkDevicesProtected)
}

// checkFilesProtected refuses settings that the server's user could have written. They choose the code that gets the PINs.
func (c *Config) checkFilesProtected() error {
	for _, file := range c.files {
		if err := protocol.CheckProtected(file); err != nil {
			return exit.Errorf(exit.Config, "config: with hsm.signer, only root may be able to change the configuration file: %w", err)
		}
	}
	return nil
}

// checkDevicesProtected refuses a module or a profile that the server's user could have replaced, as the signer's service does. A file that
// is missing is reported by the process that needs it, since its HSM may be lost.
func (c *Config) checkDevicesProtected() error {
	for _, settings := range slices.Concat(c.HSM.Members, c.HSM.Backups) {
		m, _ := settings.HSM(c.pinSources()) // [Config.HSMs] reports a mistake
		for _, path := range []string{m.Module, settings.Profile} {
			if path == "" {
				continue
			}
			if err := protocol.CheckProtected(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return exit.Errorf(exit.Config, "config: HSM %s: %w", settings.Name, err)
			}
		}
	}

	return nil
}

// SignerRisks says what on this machine would keep the signer or the server from starting with this configuration.
func (c *Config) SignerRisks() (risks []string) {
	if c.HasChildSigner() {
		return nil
	}

	if _, err := c.signerUser(); err != nil {
		risks = append(risks, err.Error())
	}
	if slices.Contains(c.files, InstalledFile) {
		if err := c.checkFilesProtected(); err != nil {
			risks = append(risks, err.Error())
		}
	}
	if !c.signerCanListen() {
		risks = append(risks, fmt.Sprintf("hsm.signer: the signer could not create %s; name a socket in a folder of its own, such as "+
			"/run/chancery-hsm/socket", c.HSM.Signer))
	}

	for _, m := range slices.Concat(c.HSM.Members, c.HSM.Backups) {
		name, isCredential := strings.CutPrefix(m.PIN, "credential:")
		left := string(hsmconfig.ServerCredentials) + "/" + name
		if isCredential && unix.Access(left, unix.F_OK) == nil {
			risks = append(risks, fmt.Sprintf("the server would get the PIN %s, and refuse to start; move it to %s",
				left, hsmconfig.SignerCredentials))
		}
	}

	return risks
}

// signerCanListen reports whether the socket's folder is the signer's. systemd creates the folder of the packaged unit only at its start.
func (c *Config) signerCanListen() bool {
	folder := filepath.Dir(c.HSM.Signer)
	st, err := os.Stat(folder)
	if err != nil {
		return folder == "/run/chancery-hsm"
	}

	user, _ := c.signerUser() // [Config.SignerRisks] reports the error
	return ownerOf(st) == user
}
