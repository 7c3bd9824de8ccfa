package pintries_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/test/kit/expect"
)

func TestWhenAPINIsWithheld(t *testing.T) {
	rejectedAt := time.Unix(1_800_000_000, 0)

	for _, c := range []struct {
		name                 string
		rejected, unanswered int
		isRewritten, isLow   bool
		want                 error
	}{
		{name: "no failure", isLow: true},
		{name: "a rejection", rejected: 1, want: protocol.ErrPIN},
		{name: "a rejection and a correction", rejected: 1, isRewritten: true},
		{name: "two rejections and a correction", rejected: 2, isRewritten: true, want: protocol.ErrPIN},
		{name: "two interruptions", unanswered: 2},
		{name: "three interruptions", unanswered: 3, want: protocol.ErrPIN},
		{name: "an interruption that the token has counted", unanswered: 1, isLow: true, want: protocol.ErrPIN},
	} {
		pin := protocol.PINSource{Written: rejectedAt}
		if c.isRewritten {
			pin.Written = rejectedAt.Add(time.Second)
		}
		record := pintries.Record{Rejected: c.rejected, Unanswered: c.unanswered, Written: rejectedAt}
		expect.ErrorIs(t, c.name, record.Withheld("m1", pin, protocol.PINCount{Low: c.isLow}), c.want)
	}
}

func TestALoginIsRecordedBeforeItIsTried(t *testing.T) {
	journal := filepath.Join(t.TempDir(), "journal")
	pin := protocol.PINSource{Name: "file:pin", Value: "first"}
	read := func() pintries.Record {
		record, err := pintries.Read(journal, "serial", pin)
		expect.ErrorIs(t, "Read", err, nil)
		return record
	}

	for _, outcome := range []error{protocol.ErrPIN, nil} {
		err := read().Try(journal, pin, func() error {
			expect.Equal(t, "the unanswered logins during a login", read().Unanswered, 1)
			return outcome
		})
		expect.ErrorIs(t, "Try", err, outcome)
		expect.Equal(t, "Failed", pintries.Failed(journal), outcome != nil)
	}
}

func TestNoLoginIsTriedWithoutItsRecord(t *testing.T) {
	journal := filepath.Join(t.TempDir(), "journal")
	pin := protocol.PINSource{Name: "file:pin"}
	expect.ErrorIs(t, "putting a folder in the record's place", os.MkdirAll(filepath.Join(pintries.Path(journal), "inside"), 0o700), nil)

	errTried := errors.New("the PIN was tried")
	expect.Error(t, "Try", pintries.Record{}.Try(journal, pin, func() error { return errTried }), "is a directory")

	_, err := pintries.Read(journal, "serial", pin)
	expect.Error(t, "Read", err, "is a directory")
	expect.Error(t, "Forget", pintries.Forget(journal), "not empty")
	expect.Equal(t, "Failed", pintries.Failed(journal), true)
}
