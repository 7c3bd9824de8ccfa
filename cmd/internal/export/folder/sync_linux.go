package folder

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// syncsAtOnce leaves the syncing to [syncAll], because a sync of each of tens of thousands of files would take minutes.
const syncsAtOnce = true

// syncAll syncs the file system of a folder (syncfs(2)).
func syncAll(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(unix.Syncfs(int(f.Fd())), f.Close())
}
