package protocol

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"chancery/internal/safefile"
)

// Setup is what a child process is told by the process that starts it, before the first frame: which token it serves, and where its files
// are. For the server's processes, the signer takes all of it from the configuration file, and no message of the server can change it.
type Setup struct {
	HSM      string `json:"member"`
	Module   string `json:"module"`
	Reserved string `json:"reserved,omitempty"`
	Label    string `json:"label,omitempty"`
	Serial   string `json:"serial,omitempty"` // if the configuration file names a serial number
	Sessions int    `json:"sessions,omitempty"`
	Role     Role   `json:"role,omitempty"`
	Backup   bool   `json:"backup,omitempty"` // the configuration file lists the token as a backup HSM
	DeviceSettings

	Native   bool `json:"native,omitempty"`    // a vendor's cluster, where throttling and lagging nodes are not faults
	Weak     bool `json:"weak,omitempty"`      // a module without unwrap templates, which the operator has accepted
	DeviceSO bool `json:"device_so,omitempty"` // the SO logs in at the device

	Journal string `json:"journal"`
	InParts bool   `json:"in_parts,omitempty"` // the journal is closed when it is full

	UserPIN PINSource `json:"user_pin,omitzero"`
	SOPIN   PINSource `json:"so_pin,omitzero"`

	Folder SignerFolder `json:"folder,omitempty"` // "" if the process only tries a token
	Guard  *Guard       `json:"guard,omitempty"`  // nil unless the signer's service has started the process
}

// Guard is given to a process whose peer is the server. Such a process is "guarded": it treats that peer as an intruder. The processes of
// an operator's command are not.
type Guard struct {
	Secret       []byte `json:"secret"`   // with which the ceremonies of one run of the signer vouch for what they send each other
	Identity     []byte `json:"identity"` // PKCS #8 of the key with which the signer endorses keys for users
	ExportCAKeys bool   `json:"export_ca_keys,omitempty"`
}

// Guarded reports whether the process takes its peer for an intruder.
func (s Setup) Guarded() bool { return s.Guard != nil }

// Account returns the path of the token's state log.
func (s Setup) Account() string { return s.Journal + StateLogSuffix }

// Authority returns the path of the state log that knows the officers and the signed approvals that were spent. A signer keeps one state
// log for the whole node, so that a token which is new there does not have to trust the first user list that it is shown. A process that
// only tries a token has no folder, and uses the token's state log.
func (s Setup) Authority() string {
	if s.Folder == "" {
		return s.Account()
	}
	return s.Folder.Authority()
}

// EnrolledSerial returns the serial number that the token must have, given the number that the peer has enrolled. If the signer's
// configuration file names no serial number, the token must also have the configured label, so an intruder cannot have the PIN tried on
// another token.
func (s Setup) EnrolledSerial(claimed string) (string, error) {
	if !s.Guarded() {
		return claimed, nil
	}

	if s.Serial != "" && claimed != "" && s.Serial != claimed {
		return "", Faultf(ExitForeign, "%w: token %.80q is enrolled, but the signer's configuration names %s",
			ErrForeign, claimed, s.Serial)
	}
	return cmp.Or(s.Serial, claimed), nil
}

// SignerFolder is the folder in which a signer keeps its state.
type SignerFolder string

// childPrefix cannot begin the folder of a separate signer, which is an absolute path.
const childPrefix = "child:"

// ChildFolder returns the folder of a signer that runs as the server's child. Both have one user, so all its files are directly in the
// server's folder of journals. The workers of releases that had no signer have left theirs there too.
func ChildFolder(journals string) SignerFolder {
	if abs, err := filepath.Abs(journals); err == nil {
		journals = abs
	}
	return SignerFolder(childPrefix + journals)
}

// IsChild reports whether f is a [ChildFolder].
func (f SignerFolder) IsChild() bool { return strings.HasPrefix(string(f), childPrefix) }

// Path returns the folder's path.
func (f SignerFolder) Path() string { return strings.TrimPrefix(string(f), childPrefix) }

// ChildSocket returns where a signer that runs as the server's child listens.
func (f SignerFolder) ChildSocket() string { return filepath.Join(f.Path(), "signer.socket") }

// SharedMode is the mode of the files in [SignerFolder.Journals]. The server is in their group, so it can read and not change them.
const SharedMode os.FileMode = 0o640

// Journals returns the folder of the journals and state logs.
func (f SignerFolder) Journals() string { return f.below("journals") }

// Private returns the folder that only the signer's user can enter.
func (f SignerFolder) Private() string { return f.below("private") }

func (f SignerFolder) below(name string) string {
	if f.IsChild() {
		return f.Path()
	}
	return filepath.Join(f.Path(), name)
}

// Authority returns the path of the node's state log.
func (f SignerFolder) Authority() string {
	return filepath.Join(f.Journals(), "hsm-signer"+StateLogSuffix)
}

// Create makes the two folders below f, unless they exist.
func (f SignerFolder) Create() error {
	if f.IsChild() {
		return os.MkdirAll(f.Path(), 0o700)
	}

	for folder, mode := range map[string]os.FileMode{f.Journals(): 0o750, f.Private(): 0o700} {
		err := os.Mkdir(folder, mode)
		if errors.Is(err, fs.ErrExist) {
			continue
		}
		if err == nil {
			err = os.Chmod(folder, mode) // the umask has taken the group's rights
		}
		if err != nil {
			return fmt.Errorf("creating the signer's folders: %w", err)
		}
	}
	return nil
}

// Lock waits until no other process of the signer has the lock of that name. The lock is a file that the server cannot open.
func (f SignerFolder) Lock(name string) (unlock func(), err error) {
	lock, err := safefile.LockFile(filepath.Join(f.Private(), name+".lock"))
	if err != nil {
		return nil, fmt.Errorf("locking %s: %w", name, err)
	}
	return func() { lock.Close() }, nil
}

// Share creates a file of a signer's journals if it is missing, and lets the server read it.
func Share(path string) error {
	file, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, SharedMode)
	if err != nil {
		return err
	}
	defer file.Close()
	return file.Chmod(SharedMode)
}
