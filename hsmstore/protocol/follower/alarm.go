package follower

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/protocol/refusals"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

// The file "missing" has a line of JSON for each use that the audit log lacks, and the line "acknowledged" after those that an operator has
// seen.
const acknowledged = "acknowledged\n"

// stop is a reason for which the workers sign little. It holds while its file has a length of one byte. That takes neither a block nor an
// inode of the disk, which an intruder may have filled.
type stop string

const (
	stopMissing stop = "stopped-missing"
	stopOverdue stop = "stopped-overdue"
	stopRetired stop = "stopped-retired"
)

func (s stop) holds(folder protocol.SignerFolder) bool {
	info, err := os.Lstat(path(folder, string(s)))
	return err == nil && info.Size() > 0
}

func (s stop) set(folder protocol.SignerFolder, holds bool) error {
	file := path(folder, string(s))
	if err := protocol.Share(file); err != nil {
		return err
	}

	if holds {
		return os.Truncate(file, 1)
	}
	return os.Truncate(file, 0)
}

// ErrStopped is wrapped by the errors of [Stopped].
var ErrStopped = errors.New("the signer signs only CRLs and checkpoints")

// Stopped returns why the workers sign no messages of a kind, or nil. Revocations must still be recorded and published, so CRLs and
// checkpoints never stop, and neither does what a server needs to start.
func Stopped(folder protocol.SignerFolder, kind keyuse.Kind) error {
	switch kind {
	case keyuse.KindCRL, keyuse.KindCheckpoint, keyuse.KindProbe, keyuse.KindProof, keyuse.KindSecret:
		return nil
	}

	switch {
	case stopMissing.holds(folder):
		return fmt.Errorf("%w, because the audit log lacks a use of a key", ErrStopped)
	case stopOverdue.holds(folder):
		return fmt.Errorf("%w until the server shows it the audit log", ErrStopped)
	case stopRetired.holds(folder):
		return protocol.ErrRetired
	}
	return nil
}

// IsOverdue reports whether the signer has stopped because the server does not show it the audit log.
func IsOverdue(folder protocol.SignerFolder) bool { return stopOverdue.holds(folder) }

// maxLogged is how many uses one alarm names in the signer's log.
const maxLogged = 20

// raiseMissing stops the workers, and raises the alarm for uses that the audit log lacks.
func raiseMissing(folder protocol.SignerFolder, uses []journal.Use) error {
	if len(uses) == 0 {
		return nil
	}
	stopErr := stopMissing.set(folder, true)

	var lines []byte
	for _, u := range uses {
		line, err := json.Marshal(u)
		if err != nil {
			return err
		}
		lines = append(append(lines, line...), '\n')
	}

	raise(folder, "the audit log lacks", uses)
	return errors.Join(stopErr, appendShared(path(folder, "missing"), lines))
}

// raise records an alarm that begins with a text, and names its uses in the signer's log.
func raise(folder protocol.SignerFolder, text string, uses []journal.Use) {
	for _, u := range uses[:min(len(uses), maxLogged)] {
		names := plaintext.Normalize(strings.Join(u.Names, " "), 500)
		fmt.Fprintf(os.Stderr, "ALARM: %s a key use: hsm=%q use=%q names=%q\n", text, u.HSM, u.Summary(), names)
	}
	refusals.ReportMissing(folder, uses[0].HSM, fmt.Sprintf("%s key uses: %d; the first: %s", text, len(uses), uses[0].Summary()))
}

// Missing returns all uses that the audit log has ever lacked, oldest first, and how many of them an operator has acknowledged.
func Missing(folder protocol.SignerFolder) (uses []journal.Use, seen int, err error) {
	text, err := safefile.ReadShared(path(folder, "missing"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, 0, fmt.Errorf("reading the key uses that the audit log lacks: %w", err)
	}

	for line := range bytes.Lines(text) {
		if string(line) == acknowledged {
			seen = len(uses)
			continue
		}

		var u journal.Use
		if err := json.Unmarshal(line, &u); err != nil {
			return nil, 0, fmt.Errorf("reading the key uses that the audit log lacks: %w", err)
		}
		uses = append(uses, u)
	}
	return uses, seen, nil
}

// Acknowledge lets the workers sign again after uses were missing, and returns those uses.
func Acknowledge(folder protocol.SignerFolder) ([]journal.Use, error) {
	unlock, err := folder.Lock(statelog.LockName)
	if err != nil {
		return nil, err
	}
	defer unlock()

	uses, seen, err := Missing(folder)
	if err != nil {
		return nil, err
	}
	if seen < len(uses) {
		if err := appendShared(path(folder, "missing"), []byte(acknowledged)); err != nil {
			return nil, err
		}
	}
	return uses[seen:], stopMissing.set(folder, false)
}
