package spentapprovals

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"chancery/admin/quorum"
	"chancery/hsmstore/protocol"
	"chancery/internal/safefile"
)

// State is what the audit log says about a request. It is "" while the signer has read no grant and no end of it.
type State string

// The states.
const (
	Granted       State = "granted"
	ChangingUsers State = "changing-users" // granted, and the entry with the new user list is still to come
	Done          State = "done"
	Failed        State = "failed"
	Cancelled     State = "cancelled" // or rejected, or expired
)

// Request is the state of a request, with the index of the entry that has brought it.
type Request struct {
	State State
	Entry uint64
}

// HasEnded reports whether the request has an outcome.
func (q Request) HasEnded() bool { return q.State == Done || q.State == Failed || q.State == Cancelled }

// ErrFailed refuses a request that has failed. An honest server can still be working on it, because other nodes end the requests of a node
// that they take for dead.
var ErrFailed = errors.New("the request has ended as failed")

// Request returns what the signer has read about a request.
func (r Records) Request(hash [32]byte) (Request, error) { return readRequest(r.path("request", hash)) }

func readRequest(path string) (q Request, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return q, nil
	}
	if err == nil {
		_, err = fmt.Sscan(string(text), &q.State, &q.Entry)
	}
	if err != nil {
		return q, fmt.Errorf("reading the state of a request: %w", err)
	}
	return q, nil
}

// SetRequest durably records the state of a request.
func (r Records) SetRequest(hash [32]byte, q Request) error {
	unlock, err := r.lock()
	if err != nil {
		return err
	}
	defer unlock()

	if err := safefile.Write(r.path("request", hash), fmt.Appendln(nil, q.State, q.Entry), protocol.SharedMode); err != nil {
		return fmt.Errorf("recording the state of a request: %w", err)
	}
	return nil
}

// ForgetFrom forgets what the entries from an index on have said about requests, because the signer is going to read other entries there.
func (r Records) ForgetFrom(index uint64) error {
	files, err := os.ReadDir(r.folder())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("listing the states of requests: %w", err)
	}

	for _, file := range files {
		if !strings.HasPrefix(file.Name(), "request-") {
			continue
		}

		path := filepath.Join(r.folder(), file.Name())
		q, err := readRequest(path)
		if err == nil && q.Entry >= index {
			err = os.Remove(path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Use says what a signed approval is shown for.
type Use struct {
	Intent      uint64 // the index of the intent; base.NoIndex for a ceremony
	IsSignature bool   // of a file, which a requester collects after the request is done
}

// CheckInForce refuses a request unless the audit log has granted it and has not ended it. An intent from before its end may still be
// signed, as the certificate of a new CA is after a crash.
func (r Records) CheckInForce(hash [32]byte, use Use) error {
	q, err := r.Request(hash)
	if err != nil {
		return &protocol.Fault{Code: protocol.ExitJournal, Err: err}
	}

	begunBefore := use.Intent < q.Entry
	switch {
	case q.State == Granted, q.State == Done && (use.IsSignature || begunBefore), q.State == Failed && begunBefore:
		return nil
	case q.State == Failed:
		return fmt.Errorf("%w: %s: %w", quorum.ErrNotGranted, quorum.ProposalID(hash), ErrFailed)
	case q.State == "":
		return fmt.Errorf("%w: the audit log has no grant of request %s", quorum.ErrNotGranted, quorum.ProposalID(hash))
	}
	return fmt.Errorf("%w: the audit log says that request %s is %s", quorum.ErrNotGranted, quorum.ProposalID(hash), q.State)
}
