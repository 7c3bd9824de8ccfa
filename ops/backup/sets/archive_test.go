package sets

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"chancery/audit/archive"
	"chancery/test/kit/expect"
)

const (
	archivedLedger = "0123456789abcdef"
	archivedTile   = archivedLedger + "/000000256000-00112233445566ff/tile/entries/x001/000"
	archivedPiece  = archivedLedger + "/journals/intents/ff"
)

// newArchivingNode has an archive with two files, and a set.
func newArchivingNode(t *testing.T) (*node, Place) {
	n := newNode(t)
	n.cfg.Source.Ledger = archivedLedger + "rest"
	n.cfg.Source.Secret = []byte("secret")
	n.cfg.Source.Archive = InFolder(t.TempDir())
	for _, name := range []string{archivedTile, archivedPiece} {
		expect.Outcome(t, "archiving", n.cfg.Source.Archive.Put(t.Context(), name, []byte("www.example.org")), "")
	}
	n.restart()
	n.backUp()

	copied, err := ArchiveIn(InFolder(n.folder), n.cfg.Source.Secret)
	expect.Outcome(t, "ArchiveIn", err, "")
	return n, copied
}

func (n *node) completeArchive(newest archive.Segment) error {
	return n.keeper.completeArchive(n.Context(), n.keeper.sites[0], newest)
}

func TestUnmountedArchiveDoesNotCountAsCopied(t *testing.T) {
	n, _ := newArchivingNode(t)
	n.keeper.cfg.Source.Archive = InFolder(t.TempDir())

	newest := archive.Segment{Record: archive.Record{Folder: archivedLedger + "/000000256000-00112233445566ff"}}
	expect.ErrorIs(t, "completeArchive", n.completeArchive(newest), archive.ErrMissing)
	expect.ErrorIs(t, "the backup", n.restorable(0), ErrNoArchive)
}

func TestArchiveComesBackFromTheBackup(t *testing.T) {
	n, copied := newArchivingNode(t)
	expect.Outcome(t, "completeArchive", n.completeArchive(archive.Segment{}), "")
	expect.Outcome(t, "BackUpArchived", n.keeper.BackUpArchived(t.Context(), archivedPiece+"2", []byte("later")), "")

	restored := InFolder(t.TempDir())
	for _, want := range []int{3, 0} {
		files := 0
		expect.Outcome(t, "CopyArchive", CopyArchive(t.Context(), copied, restored, archivedLedger, func() { files++ }), "")
		expect.Equal(t, "the files that were missing", files, want)
	}

	tile, err := restored.Get(t.Context(), archivedTile)
	expect.Outcome(t, "reading a file", err, "")
	expect.Equal(t, "its content", string(tile), "www.example.org")
}

func TestArchiveCopyIsEncryptedAndAuthenticated(t *testing.T) {
	n, copied := newArchivingNode(t)
	expect.Outcome(t, "completeArchive", n.completeArchive(archive.Segment{}), "")

	folder := filepath.Join(n.folder, copied.(archiveCopy).folder)
	stored, err := os.ReadFile(filepath.Join(folder, archivedTile))
	expect.Outcome(t, "reading the stored file", err, "")
	expect.Equal(t, "it shows a name", bytes.Contains(stored, []byte("example")), false)

	expect.Outcome(t, "storing it under another name", os.WriteFile(filepath.Join(folder, archivedPiece), stored, 0o600), "")
	_, err = copied.Get(t.Context(), archivedPiece)
	expect.ErrorIs(t, "reading that", err, archive.ErrAltered)

	other, err := ArchiveIn(InFolder(n.folder), []byte("another secret"))
	expect.Outcome(t, "ArchiveIn", err, "")
	_, err = other.Get(t.Context(), archivedTile)
	expect.ErrorIs(t, "reading with another secret", err, fs.ErrNotExist)
}

func TestBackupWithoutTheArchiveIsNotRestorable(t *testing.T) {
	n, copied := newArchivingNode(t)
	obstacle := filepath.Join(n.folder, copied.(archiveCopy).folder)
	expect.Outcome(t, "blocking the copy", os.WriteFile(obstacle, nil, 0o600), "")
	expect.Error(t, "completeArchive", n.completeArchive(archive.Segment{}), "not a directory")
	expect.ErrorIs(t, "without the archive", n.restorable(0), ErrNoArchive)

	expect.Outcome(t, "unblocking it", os.Remove(obstacle), "")
	expect.Outcome(t, "completeArchive", n.completeArchive(archive.Segment{}), "")
	expect.Outcome(t, "with the archive", n.restorable(0), "")
}

func TestNothingIsArchivedIntoAnEmptyMountPoint(t *testing.T) {
	n, _ := newArchivingNode(t)
	expect.Outcome(t, "unmounting", os.Rename(n.folder, n.folder+".away"), "")
	expect.Outcome(t, "making the mount point", os.Mkdir(n.folder, 0o700), "")
	expect.ErrorIs(t, "BackUpArchived", n.keeper.BackUpArchived(t.Context(), archivedPiece, nil), errEmptied)
}
