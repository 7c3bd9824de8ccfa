package server

import (
	"context"
	"errors"
	"time"

	"chancery/audit"
)

var errSilentDatabase = errors.New("the database does not answer; operations in flight will be closed at the next start")

// databaseAnswerTime is how long a stopping server waits for the answer to one read.
const databaseAnswerTime = 2 * time.Second

// runUntilStopped returns the result of run, which is to end after ctx. A commit has no deadline, so run can wait for a silent database
// for ever. It is then abandoned, which leaves what a crash would leave.
func runUntilStopped(ctx context.Context, db audit.Reader, run func() error) error {
	ended := make(chan error, 1)
	go func() { ended <- run() }()

	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
	}

	// A server that is slow for another reason, such as an HSM that generates a key, may take its time.
	silent := false
	for wait := closeTimeout; ; wait = time.Second {
		select {
		case err := <-ended:
			return err
		case <-time.After(wait):
		}
		if silent {
			return errSilentDatabase
		}

		read, cancel := context.WithTimeout(context.WithoutCancel(ctx), databaseAnswerTime)
		_, err := db.Head(read)
		cancel()
		silent = errors.Is(err, audit.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded)
	}
}
