package protection_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/dbstore/protection"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestMarkIsReadBackOrItsFaultIsReported(t *testing.T) {
	path := filepath.Join(t.TempDir(), "mark")
	written := protection.NewEpoch(protection.Position{}).After([]byte("a"))

	filefaults.EachFault(t, "OpenMark", func() error {
		mark, err := protection.OpenMark(path, written)
		if err != nil {
			return err
		}
		return mark.Close()
	}, "os.Stat\n", "os.Lstat", "os.Readlink", "os.Remove")

	var read protection.Position
	filefaults.EachFault(t, "ReadMark", func() (err error) {
		read, err = protection.ReadMark(path)
		return err
	}, "os.statOrZero")
	expect.Equal(t, "the position", read, written)

	expect.ErrorIs(t, "truncating the file", os.Truncate(path, 3), nil)
	_, err := protection.ReadMark(path)
	expect.Error(t, "a truncated mark", err, "is damaged")
}
