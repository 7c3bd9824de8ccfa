// Package pintries keeps an HSM's failed logins in a file beside its worker's journal, so that a server which is started again and again
// does not lock the token. The worker writes the file; the server and the command line only remove it.
//
// Nothing in the file is derived from a PIN. Whatever could tell a corrected PIN from the rejected PIN would also let its reader test
// guesses, and a rejected PIN is often close to the right PIN, or is the right PIN of another token. So the file says where the PIN came
// from, and a PIN counts as corrected when it comes from somewhere else or its file was written again.
//
// Only the last source is remembered, so returning to an earlier name, as helm rollback may, tries that PIN again. A container whose
// journal volume is not persistent remembers nothing. A module that neither blames the PIN nor sets the token's flags looks like an
// unavailable HSM, and is retried indefinitely. chancery doctor neither obeys nor changes the record.
package pintries

import (
	"bytes"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

const (
	// maxRejected allows one correction in place. More would let a script that writes the file at each start lock the token.
	maxRejected = 2
	// maxUnanswered allows for a power cut or an outage of the HSM during a login, on a token that reports no wrong PIN.
	maxUnanswered = 3
	// size is the size of a disk sector. The file is overwritten in place, so that a server can start on a full disk.
	size = 512
)

// Record counts the failed logins with the PIN of one source, since the token last accepted it.
type Record struct {
	Serial     string    `json:"serial"`
	Source     string    `json:"source"`
	Rejected   int       `json:"rejected"`
	Written    time.Time `json:"written,omitzero"` // modification time of the PIN's file at the last rejection
	Unanswered int       `json:"unanswered"`       // logins that began, and whose outcome was never recorded

	Accepted string `json:"accepted,omitempty"` // the [protocol.PINSource.Value] of the last login, if that succeeded
}

// Path returns the file that belongs to a worker's journal.
func Path(journal string) string { return journal + ".logins" }

// OfSO returns what takes the place of a journal's path for the logins of its token's SO. Only guarded processes record them.
func OfSO(journal string) string { return journal + ".so" }

// Read returns the record beside a worker's journal. If that is about another token or another source, it returns a clean one.
func Read(journal, serial string, pin protocol.PINSource) (Record, error) {
	fresh := Record{Serial: serial, Source: pin.Name}
	b, err := os.ReadFile(Path(journal))
	if errors.Is(err, fs.ErrNotExist) {
		return fresh, nil
	}
	if err != nil {
		return Record{}, fmt.Errorf("reading the record of logins: %w", err)
	}

	// A damaged file may have recorded a rejection, so it fails closed.
	r, ok := parse(b)
	if !ok {
		r = fresh
		r.Unanswered = maxUnanswered
	}
	if r.Serial != serial || r.Source != pin.Name {
		return fresh, nil
	}

	return r, nil
}

// Failed reports whether the file beside a worker's journal records a failed login with any token and source, or cannot be read.
func Failed(journal string) bool {
	b, err := os.ReadFile(Path(journal))
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	r, ok := parse(b)
	return !ok || !r.Clean()
}

func parse(b []byte) (r Record, ok bool) {
	line, _, _ := bytes.Cut(b, []byte("\n"))
	err := json.Unmarshal(line, &r)
	return r, err == nil && r.Rejected >= 0 && r.Unanswered >= 0
}

// Clean reports whether no login has failed.
func (r Record) Clean() bool { return r.Rejected == 0 && r.Unanswered == 0 }

// Withheld returns why the PIN must not be tried, or nil. count is what the token reports now. The error wraps [protocol.ErrPIN].
func (r Record) Withheld(hsm string, pin protocol.PINSource, count protocol.PINCount) error {
	rewritten := !pin.Written.IsZero() && !pin.Written.Equal(r.Written)

	// After a rejection, the PIN gets another try only if its file has changed. After an interrupted login, the token's own flag
	// is the only sign that the PIN was wrong.
	var why error
	switch {
	case r.Rejected >= maxRejected, r.Rejected > 0 && !rewritten:
		why = fmt.Errorf("the token has rejected the PIN in %s, so it is not tried again", r.Source)
	case r.Unanswered >= maxUnanswered, r.Unanswered > 0 && count.Low:
		why = fmt.Errorf("a login with the PIN in %s was interrupted and may have failed, so it is not tried again", r.Source)
	default:
		return nil
	}

	return protocol.Faultf(protocol.ExitPIN, "%w: %w; once the PIN is right, store it under a new name, or run chancery hsm retry-pin %s",
		protocol.ErrPIN, why, hsm)
}

// Try calls login, and records its outcome. A failure that wraps [protocol.ErrPIN] counts as a rejection.
func (r Record) Try(journal string, pin protocol.PINSource, login func() error) error {
	// A PIN that officers give is gone after a restart, so it needs no record.
	if pin.Name == "" {
		return login()
	}

	// This is a write-ahead record: if the process dies in the login, the attempt counts as unanswered. A PIN that the token has
	// already accepted gets none. A login that hangs is then an outage, which may last for any number of tries.
	if r.Accepted == "" || r.Accepted != pin.Value {
		begun := r
		begun.Unanswered++
		if err := begun.Write(journal); err != nil {
			return errNotWritten(err)
		}
	}

	// Success clears the counts. A failure that was not about the PIN restores them as they were before the attempt.
	failure := login()
	switch {
	case failure == nil:
		r = Record{Serial: r.Serial, Source: r.Source, Accepted: pin.Value}
	case errors.Is(failure, protocol.ErrPIN):
		r.Rejected++
		r.Written = pin.Written
		r.Accepted = ""
	}

	// The login's failure outranks an error of the disk, after which the process would be started again with the same PIN.
	err := r.Write(journal)
	if failure == nil && err != nil {
		return errNotWritten(err)
	}
	return failure
}

func errNotWritten(err error) error {
	return &protocol.Fault{Code: protocol.ExitJournal, Err: fmt.Errorf("writing the record of logins: %w", err)}
}

// Write makes the record durable.
func (r Record) Write(journal string) error {
	b, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encoding the record: %w", err)
	}

	// The padding overwrites a longer record, and an existing file needs no new block on a full disk.
	b = append(b, bytes.Repeat([]byte("\n"), max(1, size-len(b)))...)
	return safefile.WriteInPlace(Path(journal), b)
}

// Forget removes the record, which allows another login. It is called when an operator says that the PIN is right.
func Forget(journal string) error {
	for _, path := range []string{Path(journal), Path(OfSO(journal))} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing the record of logins: %w", err)
		}
	}
	return nil
}
