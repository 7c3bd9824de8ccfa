//go:build !unix

package safefile

import (
	"io/fs"
	"os"
)

// CopyOwner does nothing here, because a new file inherits its permissions from its folder.
func CopyOwner(*os.File, fs.FileInfo) error { return nil }
