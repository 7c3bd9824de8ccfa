package disks

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/test/kit/expect"
)

func TestLostWith(t *testing.T) {
	for name, c := range map[string]struct {
		path   string
		others []string
		want   bool
	}{
		"on the same file system": {t.TempDir(), []string{"/absent", t.TempDir()}, true},
		"in memory":               {"/dev/shm", nil, true},
		"on another file system":  {"/proc", []string{"/absent", t.TempDir()}, false},
	} {
		lost, err := LostWith(c.path, c.others...)
		expect.Outcome(t, name, err, "")
		expect.Equal(t, name, lost, c.want)
	}

	_, err := LostWith("/absent")
	expect.ErrorIs(t, "a missing folder", err, fs.ErrNotExist)
}

func TestVolumesLeadToTheirDisks(t *testing.T) {
	sysfs := t.TempDir()
	for _, folder := range []string{"sda/sda2/partition", "sdb", "dm-0/slaves"} {
		expect.Outcome(t, "making "+folder, os.MkdirAll(filepath.Join(sysfs, folder), 0o700), "")
	}
	for _, part := range []string{"sda/sda2", "sdb"} {
		link := filepath.Join(sysfs, "dm-0/slaves", filepath.Base(part))
		expect.Outcome(t, "linking "+part, os.Symlink(filepath.Join(sysfs, part), link), "")
	}

	found := strings.Join(below(filepath.Join(sysfs, "dm-0")), " ")
	expect.Equal(t, "the disks of a logical volume", strings.ReplaceAll(found, sysfs+"/", ""), "sda sdb")
}
