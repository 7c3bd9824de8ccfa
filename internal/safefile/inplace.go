package safefile

import (
	"errors"
	"io/fs"
	"os"
)

// Overwrite writes data at an offset of an existing file, and syncs the file. The write is atomic if it stays within one sector.
func Overwrite(path string, data []byte, offset int64) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}

	_, err = f.WriteAt(data, offset)
	return errors.Join(err, f.Sync(), f.Close())
}

// WriteInPlace stores a record of a fixed size, at most one sector, as the only content of a file. Only the first call, which creates
// the file with mode 0600, needs free space.
func WriteInPlace(path string, record []byte) error {
	err := Overwrite(path, record, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return Write(path, record, 0o600)
	}
	return err
}
