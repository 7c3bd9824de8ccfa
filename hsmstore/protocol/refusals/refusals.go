// Package refusals keeps the signer's record of what it has refused the server. An honest server asks for nothing that is refused,
// so each entry is an alarm. The server shows the record too, but an intruder would not, and so the signer keeps it until an
// operator has acknowledged it.
package refusals

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/internal/plaintext"
	"chancery/internal/safefile"
)

// An intruder chooses how often the signer refuses, and a part of each reason. These limits keep that from filling the disk.
const (
	maxListed  = 50
	maxReason  = 500 // bytes
	maxHistory = 20  // a report must fit into an entry
)

// Record has the refusals that no operator has acknowledged yet.
type Record struct {
	Count  uint64    `json:"count"`
	Last   time.Time `json:"last,omitzero"`
	Listed []Refusal `json:"listed"` // the first of each reason, oldest first; the others are only counted

	History []Alarm `json:"history,omitempty"` // the newest listed refusals, also those that were acknowledged
}

// Alarm is a refusal as a signer's report has it (docs/reference/encodings.md).
type Alarm struct {
	Number uint64    `json:"number"`
	Time   time.Time `json:"time"`
	Kind   string    `json:"kind"` // "refusal", or "missing" for uses that the audit log lacks
	HSM    string    `json:"hsm"`
	Text   string    `json:"text"`
}

// AlarmCount returns how many alarms there have ever been.
func (r Record) AlarmCount() uint64 {
	if len(r.History) == 0 {
		return 0
	}
	return r.History[len(r.History)-1].Number
}

// Refusal is one request that the signer did not carry out.
type Refusal struct {
	Time   time.Time `json:"time"`
	HSM    string    `json:"member,omitempty"`
	Reason string    `json:"reason"`
}

func path(folder protocol.SignerFolder) string {
	return filepath.Join(folder.Journals(), "refusals.json")
}

// lostMark is an empty file that gets a length of one byte if a refusal cannot be recorded. That takes no block of the disk, which
// an intruder may have filled in order to hide their attempts.
func lostMark(folder protocol.SignerFolder) string {
	return filepath.Join(folder.Journals(), "refusals.lost")
}

// Prepare creates what the record needs on a full disk.
func Prepare(folder protocol.SignerFolder) error { return protocol.Share(lostMark(folder)) }

// Read returns the record, which is empty if nothing was refused.
func Read(folder protocol.SignerFolder) (Record, error) {
	r, err := readListed(folder)
	if err != nil {
		return r, err
	}

	if mark, err := os.Stat(lostMark(folder)); err == nil && mark.Size() > 0 {
		lost := Refusal{Time: mark.ModTime().UTC(), Reason: "refusals could not be recorded, as on a full disk; the signer's log has them"}
		r.Count++
		r.Listed = append(r.Listed, lost)
		if lost.Time.After(r.Last) {
			r.Last = lost.Time
		}
	}
	return r, nil
}

func readListed(folder protocol.SignerFolder) (r Record, err error) {
	text, err := os.ReadFile(path(folder))
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil {
		return r, fmt.Errorf("reading the signer's refusals: %w", err)
	}
	return r, nil
}

// Report records a refusal, and writes it to standard error, which is the signer's log. A refusal that is only counted is logged at every
// power of two, so that a flood cannot push the other messages out of the log.
func Report(folder protocol.SignerFolder, hsm, reason string) { report(folder, "refusal", hsm, reason) }

// ReportMissing is [Report] for uses of keys that the server has not shown in the audit log.
func ReportMissing(folder protocol.SignerFolder, hsm, reason string) {
	report(folder, "missing", hsm, reason)
}

func report(folder protocol.SignerFolder, kind, hsm, reason string) {
	one := Refusal{Time: time.Now().UTC(), HSM: plaintext.Normalize(hsm, 64), Reason: plaintext.Normalize(reason, maxReason)}
	count, listed, err := add(folder, kind, one)
	if err != nil {
		fmt.Fprintf(os.Stderr, "ALARM: a refusal could not be recorded: %v\n", errors.Join(err, os.Truncate(lostMark(folder), 1)))
	}
	if powerOfTwo := count&(count-1) == 0; listed || powerOfTwo {
		fmt.Fprintf(os.Stderr, "ALARM: the signer refused the server: hsm=%q reason=%q count=%d\n", one.HSM, one.Reason, count)
	}
}

func add(folder protocol.SignerFolder, kind string, one Refusal) (count uint64, listed bool, err error) {
	unlock, err := folder.Lock("refusals")
	if err != nil {
		return 0, false, err
	}
	defer unlock()

	r, err := readListed(folder)
	if err != nil {
		return 0, false, err
	}

	r.Count++
	r.Last = one.Time
	repeated := slices.ContainsFunc(r.Listed, func(old Refusal) bool { return old.HSM == one.HSM && old.Reason == one.Reason })
	listed = !repeated && len(r.Listed) < maxListed
	if listed {
		r.Listed = append(r.Listed, one)
	}

	// A flood of refusals must not hide a missing use.
	if listed || kind == "missing" {
		alarm := Alarm{Number: r.AlarmCount() + 1, Time: one.Time, Kind: kind, HSM: one.HSM, Text: one.Reason}
		r.History = append(r.History[max(0, len(r.History)-maxHistory+1):], alarm)
	}
	return r.Count, listed, write(folder, r)
}

func write(folder protocol.SignerFolder, r Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return safefile.Write(path(folder), text, protocol.SharedMode)
}

// Acknowledge empties the record, and returns its entries.
func Acknowledge(folder protocol.SignerFolder) (Record, error) {
	unlock, err := folder.Lock("refusals")
	if err != nil {
		return Record{}, err
	}
	defer unlock()

	r, err := Read(folder)
	if err != nil || r.Count == 0 {
		return r, err
	}

	for _, err := range []error{write(folder, Record{History: r.History}), os.Truncate(lostMark(folder), 0)} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return r, err
		}
	}
	return r, nil
}
