package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/internal/exit"
)

// operator has what a command needs to start the HSM processes of an installation with a signer itself.
type operator struct {
	run  func(func() error) error // see [hsmconfig.Signer.Run]
	home string                   // of the signer's user, where some modules look for their settings; "": this process's
}

// Signer returns how this process reaches the HSMs, or nil in an installation without a separate signer. That is through the signer's
// service, unless [Config.BecomeServiceUser] has found that this is an operator's command.
func (c *Config) Signer() *hsmconfig.Signer {
	if c.HSM.Signer == "" {
		return nil
	}

	s := &hsmconfig.Signer{Folder: c.signerFolder(), ServerFolder: filepath.Dir(c.Ledger.Journal)}
	if c.operator == nil {
		s.Socket = c.HSM.Signer
	} else {
		s.Run = c.operator.run
	}

	// A process that is not told of the folder writes nothing there.
	if c.onlyTries {
		s.Folder = ""
	}
	return s
}

func (c *Config) signerFolder() protocol.SignerFolder {
	return cmp.Or(protocol.SignerFolder(c.HSM.SignerFolder), hsmconfig.DefaultSignerFolder)
}

// WorkerFolder returns the folder of the workers' journals and the tokens' state logs: the signer's, or else the folder of the intent
// journal, away from the database.
func (c *Config) WorkerFolder() string {
	if c.HSM.Signer != "" {
		return c.signerFolder().Journals()
	}
	return filepath.Dir(c.Ledger.Journal)
}

// checkSigner checks the two settings of the signer.
func (c *Config) checkSigner() error {
	switch {
	case c.HSM.Signer == "" && c.HSM.SignerFolder != "":
		return errors.New("hsm.signer_folder: it needs hsm.signer, the path of the signer's socket")
	case c.HSM.Signer == "":
		return nil
	case !filepath.IsAbs(c.HSM.Signer):
		return fmt.Errorf("hsm.signer: %q must be the whole path of a socket, such as /run/chancery-hsm/socket", c.HSM.Signer)
	case !filepath.IsAbs(string(c.signerFolder())):
		return fmt.Errorf("hsm.signer_folder: %q must begin with /", c.HSM.SignerFolder)
	}
	return nil
}

// CheckSeparation refuses a server that has what the signer is there to keep from it. Such an installation would only seem safer than one
// without a separate signer.
func (c *Config) CheckSeparation() error {
	if c.HSM.Signer == "" {
		return nil
	}

	for _, m := range slices.Concat(c.HSM.Members, c.HSM.Backups) {
		ofSigner := strings.Replace(m.PIN, "credential:", "file:"+string(hsmconfig.SignerCredentials)+"/", 1)
		if hsmconfig.ServerCredentials.Readable(m.PIN) || hsmconfig.ServerCredentials.Readable(ofSigner) {
			return exit.Errorf(exit.Config, "config: the server can read the PIN %s of %s; with hsm.signer only the signer may, "+
				"whose credentials are in %s, as files of root with mode 0600", m.PIN, m.Name, hsmconfig.SignerCredentials)
		}
	}

	for _, path := range append([]string{string(c.signerFolder()), c.WorkerFolder()}, c.files...) {
		if unix.Access(path, unix.W_OK) == nil {
			return exit.Errorf(exit.Config, "config: the server's user can change %s, on which the signer relies; "+
				"run the server and the signer as two users, and make root the owner of the configuration file", path)
		}
	}
	return nil
}

// operateAsSigner makes this an operator's command if its own user may write the signer's files, as in a container that has the
// volumes of both services. Any other user can do no more than the server.
func (c *Config) operateAsSigner() error {
	if c.HSM.Signer == "" || unix.Access(string(c.signerFolder()), unix.W_OK) != nil {
		return nil
	}

	c.operator = &operator{}
	return c.createSignerFolders()
}

func (c *Config) createSignerFolders() error {
	if c.onlyTries {
		return nil
	}
	return c.signerFolder().Create()
}

// signerUser returns the user who owns the signer's folder.
func (c *Config) signerUser() (uid int, err error) {
	st, err := os.Stat(string(c.signerFolder()))
	if err != nil {
		return 0, exit.Errorf(exit.Config, "config: hsm.signer_folder: %w; create it, and give it to the signer's user", err)
	}
	return ownerOf(st), nil
}
