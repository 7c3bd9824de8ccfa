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

// operator has what a command needs to start the HSM processes of an installation with a separate signer itself.
type operator struct {
	run  func(func() error) error // see [hsmconfig.Signer.Run]
	home string                   // of the signer's user, where some modules look for their settings; "": this process's
}

// HasChildSigner reports whether the server starts the signer itself, under its own user.
func (c *Config) HasChildSigner() bool { return hsmconfig.IsChild(c.HSM.Signer) }

// CheckSignerChosen refuses to create a production CA whose signer would run under the server's user only because a setting is missing.
func (c *Config) CheckSignerChosen() error {
	if c.HSM.Signer != "" {
		return nil
	}
	return exit.Errorf(exit.Config, "config: hsm.signer is missing. Add \"signer: %s\" to the section hsm, so that a separate service "+
		"keeps the PINs from the server. To run the signer under the server's user instead, which status reports as a weakness, "+
		"add \"signer: %s\"", PackagedSocket, hsmconfig.ChildSigner)
}

// ForServer returns a copy with which a process reaches the HSMs through its child signer, if it has no separate signer.
func (c *Config) ForServer() *Config { return c.withChildRunning(true) }

// ForOperator undoes [Config.ForServer].
func (c *Config) ForOperator() *Config { return c.withChildRunning(false) }

func (c *Config) withChildRunning(running bool) *Config {
	changed := *c
	changed.childRunning = running
	return &changed
}

// Signer returns how this process reaches the HSMs. An operator's command starts the HSM processes itself, and any other process asks the
// signer's service. With a separate signer, [Config.BecomeServiceUser] finds out which this is. With a child signer, it is an operator's
// command unless it has called [Config.ForServer].
func (c *Config) Signer() *hsmconfig.Signer {
	s := &hsmconfig.Signer{Folder: c.SignerFolder(), ServerFolder: filepath.Dir(c.Ledger.Journal)}
	switch {
	case c.HasChildSigner() && c.childRunning:
		s.Socket = s.Folder.ChildSocket()
	case c.HasChildSigner():
	case c.operator == nil:
		s.Socket = c.HSM.Signer
	default:
		s.Run = c.operator.run
	}

	// A process that is not told of the folder writes nothing there.
	if c.onlyTries {
		s.Folder = ""
	}
	return s
}

// SignerFolder returns where the signer keeps its state.
func (c *Config) SignerFolder() protocol.SignerFolder {
	if c.HasChildSigner() {
		return protocol.ChildFolder(filepath.Dir(c.Ledger.Journal))
	}
	return cmp.Or(protocol.SignerFolder(c.HSM.SignerFolder), hsmconfig.DefaultSignerFolder)
}

// WorkerFolder returns the folder of the workers' journals and the tokens' state logs.
func (c *Config) WorkerFolder() string { return c.SignerFolder().Journals() }

// checkSigner checks the two settings of the signer.
func (c *Config) checkSigner() error {
	switch {
	case c.HasChildSigner() && c.HSM.SignerFolder != "":
		return errors.New("hsm.signer_folder: it needs hsm.signer, the path of the signer's socket")
	case c.HasChildSigner():
		return nil
	case !filepath.IsAbs(c.HSM.Signer):
		return fmt.Errorf("hsm.signer: %q must be child, or the whole path of a socket, such as /run/chancery-hsm/socket", c.HSM.Signer)
	case !filepath.IsAbs(string(c.SignerFolder())):
		return fmt.Errorf("hsm.signer_folder: %q must begin with /", c.HSM.SignerFolder)
	}
	return nil
}

// CheckSeparation refuses a server that has what the signer is there to keep from it. Such an installation would only seem safer than one
// with a child signer.
func (c *Config) CheckSeparation() error {
	if c.HasChildSigner() {
		return nil
	}

	for _, m := range slices.Concat(c.HSM.Members, c.HSM.Backups) {
		ofSigner := strings.Replace(m.PIN, "credential:", "file:"+string(hsmconfig.SignerCredentials)+"/", 1)
		if hsmconfig.ServerCredentials.Readable(m.PIN) || hsmconfig.ServerCredentials.Readable(ofSigner) {
			return exit.Errorf(exit.Config, "config: the server can read the PIN %s of %s; with hsm.signer only the signer may, "+
				"whose credentials are in %s, as files of root with mode 0600", m.PIN, m.Name, hsmconfig.SignerCredentials)
		}
	}

	for _, path := range append([]string{string(c.SignerFolder()), c.WorkerFolder()}, c.files...) {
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
	if c.HasChildSigner() || unix.Access(string(c.SignerFolder()), unix.W_OK) != nil {
		return nil
	}

	c.operator = &operator{}
	return c.createSignerFolders()
}

func (c *Config) createSignerFolders() error {
	if c.onlyTries {
		return nil
	}
	return c.SignerFolder().Create()
}

// signerUser returns the user who owns the signer's folder.
func (c *Config) signerUser() (uid int, err error) {
	st, err := os.Stat(string(c.SignerFolder()))
	if err != nil {
		return 0, exit.Errorf(exit.Config, "config: hsm.signer_folder: %w; create it, and give it to the signer's user", err)
	}
	return ownerOf(st), nil
}
