package pintries_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestLoginWhoseOutcomeCannotBeRecordedFails(t *testing.T) {
	journal := filepath.Join(t.TempDir(), "journal")

	filefaults.EachFault(t, "Try", func() error {
		return pintries.Record{}.Try(journal, protocol.PINSource{Name: "file:pin"}, func() error { return nil })
	}, "os.Stat", "os.Lstat", "os.Readlink", "os.Remove")
}

func TestOnlyAMissingRecordShowsNoFailure(t *testing.T) {
	journal := filepath.Join(t.TempDir(), "journal")
	expect.Equal(t, "Failed without a record", pintries.Failed(journal), false)

	expect.ErrorIs(t, "making the record unreadable", os.Mkdir(pintries.Path(journal), 0o700), nil)
	expect.Equal(t, "Failed with an unreadable record", pintries.Failed(journal), true)
}
