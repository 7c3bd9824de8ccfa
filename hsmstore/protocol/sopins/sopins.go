// Package sopins keeps SO PINs from staying on a machine. Together with the user PIN, an SO PIN can take every key out of its HSM
// (promise P5).
//
// The command that supplies a PIN first writes a [Lease] beside it. The signer removes the PIN when the lease is over, whatever has become
// of the command. A PIN without a lease may be the only copy, so it is never removed: the signer lists it as [Stray] for the server's
// health check.
package sopins

import (
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// Lease says how long a supplied PIN may stay.
type Lease struct {
	Request [32]byte  `json:"request"` // the hash of the request whose end ends the lease
	Until   time.Time `json:"until"`
}

// ErrNotSupplied means that somebody else has put a PIN's file there.
var ErrNotSupplied = errors.New("the file is already there, and will not be removed")

func leasePath(pinFile string) string { return pinFile + ".lease" }

// Supply writes a PIN's file under a lease, which replaces any earlier lease. It returns [ErrNotSupplied] if the file exists without one.
func Supply(pinFile string, pin []byte, l Lease) error {
	if exists(pinFile) && !exists(leasePath(pinFile)) {
		return ErrNotSupplied
	}

	text, err := json.Marshal(l)
	if err != nil {
		return fmt.Errorf("encoding the lease: %w", err)
	}

	// The lease comes first, so that no crash leaves a PIN without one.
	if err := safefile.Write(leasePath(pinFile), text, 0o600); err != nil {
		return err
	}
	if err := os.Remove(pinFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return safefile.WriteNew(pinFile, pin, 0o600)
}

// RemoveIf removes a supplied PIN if its lease is over or damaged. It reports whether a lease remains.
func RemoveIf(pinFile string, isOver func(Lease) bool) (leased bool, err error) {
	text, err := os.ReadFile(leasePath(pinFile))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	var l Lease
	if json.Unmarshal(text, &l) == nil && !isOver(l) {
		return true, nil
	}

	// The lease goes last, so that a crash repeats the removal.
	for _, path := range []string{pinFile, leasePath(pinFile)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return false, err
		}
	}
	return false, nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// Stray is an SO PIN that the signer can read, and that has no lease.
type Stray struct {
	HSM  string `json:"hsm"`
	File string `json:"file"`
}

func strayPath(folder protocol.SignerFolder) string {
	return filepath.Join(folder.Journals(), "stray-so-pins.json")
}

// WriteStray replaces the signer's list.
func WriteStray(folder protocol.SignerFolder, all []Stray) error {
	text, err := json.Marshal(all)
	if err != nil {
		return fmt.Errorf("encoding the list of SO PINs: %w", err)
	}
	return safefile.Write(strayPath(folder), text, protocol.SharedMode)
}

// ReadStray returns the signer's list, which is empty until it has written one.
func ReadStray(folder protocol.SignerFolder) (all []Stray, err error) {
	text, err := os.ReadFile(strayPath(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("reading the signer's list of SO PINs: %w", err)
	}
	return all, nil
}
