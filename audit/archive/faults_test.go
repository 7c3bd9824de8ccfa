package archive_test

import (
	"testing"
	"time"

	"chancery/audit"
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

func TestEntryCommitsToTheRecordOfItsSegment(t *testing.T) {
	record := archive.Record{Version: archive.Version, From: 256, To: 768, Sums: archive.Hash{1}}
	entry, put, err := record.Announce()
	expect.ErrorIs(t, "Announce", err, nil)

	leaf := audit.Leaf{Kind: entry.Kind, Op: entry.Op, Fields: entry.Fields.Sorted()}
	expect.Equal(t, "AnnouncedBy", archive.Segment{Record: record, Raw: put.Raw}.AnnouncedBy(leaf), true)
	expect.Equal(t, "AnnouncedBy for other bytes", archive.Segment{Record: record, Raw: put.Raw[1:]}.AnnouncedBy(leaf), false)

	record.Horizon = time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC)
	_, _, err = record.Announce()
	expect.Error(t, "Announce with a horizon that JSON cannot have", err, "encoding the record")
}
