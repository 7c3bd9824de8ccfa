package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"chancery/hsmstore/hsmconfig"
	"chancery/internal/exit"
)

// BecomeServiceUser permanently switches a command run by root to the user who owns the CA's files: what it writes must
// belong to the server (a database, a token), and PostgreSQL knows that user by peer authentication. The PINs that the
// command needs are read first, as only root may have access; the SO PIN is read for ceremonies only (P5). It does nothing
// for other users, and where the files are root's own.
//
// With a separate signer, it also makes this an operator's command, which starts the HSM processes itself and as the
// signer's user. They do what the server cannot ask for, such as a genesis.
func (c *Config) BecomeServiceUser(needs ...func(HSMConfig) string) error {
	uid, err := c.serviceUser()
	if err != nil {
		return err
	}
	if !c.HasChildSigner() && os.Geteuid() == 0 {
		return c.becomeBothUsers(uid, needs)
	}
	if uid == 0 {
		return c.operateAsSigner()
	}

	c.preloadPINs(needs)
	c.preloadBucketKeys()
	c.preloadDatabaseSecret()
	if err := switchUser(uid); err != nil {
		return fmt.Errorf("%s belongs to another user, but the command cannot switch to that user: %w", filepath.Dir(c.Ledger.Journal), err)
	}

	return nil
}

func (c *Config) becomeBothUsers(server int, needs []func(HSMConfig) string) error {
	signer, err := c.signerUser()
	if err != nil {
		return err
	}
	if server == 0 || signer == 0 || server == signer {
		return exit.Errorf(exit.Config, "config: with hsm.signer, %s must belong to the server's user and %s to the signer's; "+
			"they must be two users, and neither of them root", filepath.Dir(c.Ledger.Journal), c.SignerFolder())
	}
	if err := c.checkFilesProtected(); err != nil {
		return err
	}

	c.preloadPINs(needs)
	c.preloadBucketKeys()
	c.preloadDatabaseSecret()
	if c.operator, err = switchToBothUsers(server, signer); err != nil {
		return fmt.Errorf("the command cannot switch to the users of the server and the signer: %w", err)
	}
	if err := c.operator.run(c.checkDevicesProtected); err != nil {
		return err
	}
	return c.operator.run(c.createSignerFolders)
}

// serviceUser returns the user to whom root must switch, or 0 if there is none or this is not root.
func (c *Config) serviceUser() (uid int, err error) {
	if os.Geteuid() != 0 || c.Ledger.Journal == "" { // a machine may have no configuration file
		return 0, nil
	}

	st, err := os.Stat(filepath.Dir(c.Ledger.Journal))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil // it will be created, owned by root
	}
	if err != nil {
		return 0, fmt.Errorf("folder of ledger.journal: %w", err)
	}

	return ownerOf(st), nil
}

func ownerOf(st fs.FileInfo) (uid int) {
	if owner, ok := st.Sys().(*syscall.Stat_t); ok {
		return int(owner.Uid)
	}
	return 0
}

// GiveToServiceUser hands a private folder of this process to the user of [Config.BecomeServiceUser]. The folder itself changes its
// owner last, so that the user cannot put a link in root's way.
func (c *Config) GiveToServiceUser(folder string) error {
	uid, err := c.serviceUser()
	if err != nil || uid == 0 {
		return err
	}

	err = filepath.WalkDir(folder, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || path == folder {
			return err
		}
		return os.Lchown(path, uid, -1)
	})
	if err != nil {
		return err
	}
	return os.Lchown(folder, uid, -1)
}

// UserPIN selects the user PINs for [Config.BecomeServiceUser].
func UserPIN(m HSMConfig) string { return m.PIN }

// SOPIN selects the SO PINs for [Config.BecomeServiceUser].
func SOPIN(m HSMConfig) string { return m.SOPIN }

// preloadPINs reads the needed PINs of all HSMs that can be read now. A PIN that cannot is read when it is needed, and reported as missing
// then.
func (c *Config) preloadPINs(needs []func(HSMConfig) string) {
	c.held = map[string]hsmconfig.Secret{}
	for _, list := range [][]HSMConfig{c.HSM.Members, c.HSM.Backups} {
		for _, m := range list {
			for _, need := range needs {
				source := need(m)
				if pin, ok := preload(c.pinSources().Credentials, source); ok {
					c.held[source] = pin
				}
			}
		}
	}
}

// preloadBucketKeys reads the secret keys of the buckets that hold the backups and the archive.
func (c *Config) preloadBucketKeys() {
	buckets := []*S3Config{c.Archive.S3}
	for _, d := range c.Backup.To {
		buckets = append(buckets, d.S3)
	}

	for _, b := range buckets {
		if b != nil {
			b.held, _ = preload(hsmconfig.ServerCredentials, b.SecretKey)
		}
	}
}

// preload reads a secret now, if it can.
func preload(from hsmconfig.Credentials, source string) (held hsmconfig.Secret, ok bool) {
	read, err := from.Secret(source)
	if err != nil {
		return nil, false // shares:, device, or a mistake that the check of the configuration names
	}

	secret, err := read()
	if err != nil {
		return nil, false
	}
	return func() (string, error) { return secret, nil }, true
}
