package clienterror_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/clienterror"
	"chancery/hsmstore"
)

func TestErrorsGetTheAnswerOfTheirCause(t *testing.T) {
	own := clienterror.New("no slot", clienterror.Busy, "wait for a slot")
	for _, c := range []struct {
		err                error
		status, retryAfter int
		says               string
	}{
		{errors.Join(hsmstore.ErrNoKey, hsmstore.ErrKeyStopped), 503, 5, "disabled or quarantined"},
		{errors.Join(audit.ErrUnavailable, audit.ErrDiskFull), 503, 5, "a disk of the server is full"},
		{errors.Join(context.DeadlineExceeded, archive.ErrUnreadable), 503, 5, "in the archive"},
		{hsmstore.ErrBusy, 503, 1, "waiting for the HSMs"},
		{ca.ErrBusy, 503, 1, "waiting for the processor"},
		{hsmstore.ErrPIN, 503, 5, "no HSM can sign"},
		{errors.Join(audit.ErrUnavailable, audit.ErrTampered), 503, 5, "the audit log is closed"},
		{audit.ErrConflict, 409, 0, "changed by another request"},
		{own, 503, 1, "wait for a slot"},
		{errors.Join(own, audit.ErrUnavailable), 503, 5, "the audit log cannot be written"},
		{errors.New("unforeseen"), 500, 0, "its log has the cause"},
	} {
		got := clienterror.For(fmt.Errorf("at /secret/path: %w", c.err))
		if got.Status() != c.status || got.RetryAfter() != c.retryAfter || !strings.Contains(got.Message, c.says) {
			t.Errorf("For(%q) = %d, retry after %d, %q; want %d, %d, %q",
				c.err, got.Status(), got.RetryAfter(), got.Message, c.status, c.retryAfter, c.says)
		}
		if strings.Contains(got.Message, "secret") {
			t.Errorf("For(%q) = %q, which repeats the error", c.err, got.Message)
		}
	}
}
