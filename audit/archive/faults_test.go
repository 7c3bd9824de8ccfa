package archive_test

import (
	"testing"
	"time"

	"chancery/audit/archive"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestFolderReportsEachFaultOfARead(t *testing.T) {
	folder := archive.Folder(t.TempDir())
	expect.ErrorIs(t, "Put", folder.Put(t.Context(), "file", []byte("content")), nil)

	filefaults.EachFault(t, "Get", func() error {
		_, err := folder.Get(t.Context(), "file")
		return err
	})
}

func TestRecordThatJSONCannotHoldIsNotAnnounced(t *testing.T) {
	_, _, err := archive.Record{Horizon: time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)}.Announce()
	expect.Error(t, "Announce", err, "encoding the record")
}
