package pintries_test

import (
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/pintries"
	"chancery/test/kit/inject/filefaults"
)

func TestLoginWhoseOutcomeCannotBeRecordedFails(t *testing.T) {
	journal := filepath.Join(t.TempDir(), "journal")

	filefaults.EachFault(t, "Try", func() error {
		return pintries.Record{}.Try(journal, protocol.PINSource{Name: "file:pin"}, func() error { return nil })
	}, "os.Stat", "os.Lstat", "os.Readlink", "os.Remove")
}
