package hsmconfig

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"

	"chancery/hsmstore/protocol"
)

// InstalledFile is where the package and the manual put the configuration.
const InstalledFile = "/etc/chancery/chancery.yaml"

// DefaultSignerFolder is where the package has the signer keep its state.
const DefaultSignerFolder protocol.SignerFolder = "/var/lib/chancery-hsm"

// DefaultJournal is where the package has the server keep its intent journal.
const DefaultJournal = "/var/lib/chancery-journal/intents"

// ChildSigner is the value of hsm.signer with which the server starts the signer itself, under its own user.
const ChildSigner = "child"

// IsChild reports whether a value of hsm.signer means the server's child. Configurations of earlier releases can lack the setting.
func IsChild(setting string) bool { return setting == ChildSigner || setting == "" }

// Signer says how a process reaches the HSMs. With a nil Signer or an empty Folder, it only tries a token, such as one that belongs to no
// CA yet. It then starts unguarded processes that keep no state of a node, and can neither open a store nor start a signing worker.
type Signer struct {
	Folder protocol.SignerFolder

	// Socket is where the server asks the signer's service for each process. It is "" in the service itself, and in an operator's
	// command, which start the processes themselves.
	Socket string

	// Run calls a function with the rights of the signer's user. It is nil in a process that has no others.
	Run func(func() error) error

	// ServerFolder is where the server keeps its own notes about tokens, since it cannot write beside their journals.
	ServerFolder string
}

// IsRemote reports whether this process must ask the signer's service for everything.
func (s *Signer) IsRemote() bool { return s != nil && s.Socket != "" }

// AsItsUser calls do with the rights of the user who owns the journals and starts the processes, if this process can have them.
// do must not leave any of its work to another goroutine.
func (s *Signer) AsItsUser(do func() error) error {
	if s == nil || s.Run == nil {
		return do()
	}
	return s.Run(do)
}

// JournalName returns the name of the file to which the worker of an HSM writes its uses of keys. A backup HSM has no worker, but its state
// log is named after such a file.
func JournalName(token string, backup bool) string {
	if backup {
		token = "backup-" + token
	}
	return "hsm-" + filepath.Base(token) + ".journal"
}

// NotesPath returns the path after which the server names its own files about a token.
func (c HSM) NotesPath() string {
	if c.Signer == nil {
		return c.JournalPath
	}
	return filepath.Join(c.Signer.ServerFolder, filepath.Base(c.JournalPath))
}

// Setup returns what a child process for the HSM is told, apart from its PINs.
func (c HSM) Setup() protocol.Setup {
	setup := protocol.Setup{
		HSM:            c.Name,
		Module:         c.Module,
		Reserved:       c.Reserved,
		Label:          c.TokenLabel,
		Serial:         c.TokenSerial,
		Sessions:       c.Sessions,
		Role:           c.Role,
		Backup:         c.Backup,
		DeviceSettings: c.DeviceSettings,
		Native:         c.Replication == ReplicateNative,
		Weak:           c.WeakUnwrap,
		DeviceSO:       c.DeviceSO,
		Journal:        c.JournalPath,
		InParts:        c.JournalInParts,
	}
	if c.Signer != nil {
		setup.Folder = c.Signer.Folder
	}
	return setup
}

// ReadPIN reads one of the token's PINs, and says where it is from. It returns "" for a PIN that the configuration file does not specify.
func (c HSM) ReadPIN(of protocol.PINOf) (pin string, source protocol.PINSource, err error) {
	read, describe := c.PIN, c.PINSource
	if of == protocol.PINOfSO {
		read, describe = c.SOPIN, c.SOPINSource
	}
	if read == nil {
		return "", source, nil
	}

	// A rejected PIN is remembered by its source and the time at which that was written. The source is looked at before the PIN is
	// read, so that a correction in between is not taken for the rejected PIN.
	if describe != nil {
		source = describe()
	}
	if pin, err = read(); err != nil {
		return "", source, err
	}

	name, _ := pinValues.LoadOrStore(sha256.Sum256([]byte(pin)), rand.Text())
	source.Value = name.(string)
	return pin, source, nil
}

// AwaitsSOPIN reports whether an error of reading the SO PIN means only that its file has not been supplied.
func (c HSM) AwaitsSOPIN(err error) bool {
	return errors.Is(err, fs.ErrNotExist) && c.SOPINSource != nil && strings.HasPrefix(c.SOPINSource().Name, "file:")
}

// pinValues has the [protocol.PINSource.Value] of each PIN that this process has read, by its hash.
var pinValues sync.Map
