//go:build !linux

package userfile

import (
	"errors"
	"os"

	"chancery/internal/safefile"
)

// createSecret creates a private file. These systems have no files without a name.
func createSecret(path string) (f *os.File, unnamed bool, err error) {
	f, err = safefile.Temp(path)
	return f, false, err
}

func link(*os.File, string) error { return errors.ErrUnsupported }
