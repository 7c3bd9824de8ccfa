//go:build unix

package safefile_test

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"testing"

	"chancery/internal/safefile"
	"chancery/test/kit/expect"
)

func TestOnlyAFileWithoutAccessForOthersIsPrivate(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	for mode, want := range map[fs.FileMode]error{0o600: nil, 0o400: nil, 0o640: fs.ErrPermission, 0o602: fs.ErrPermission} {
		check(t, safefile.Write(path, nil, mode))
		expect.ErrorIs(t, fmt.Sprintf("CheckPrivate of mode %04o", mode), safefile.CheckPrivate(path), want)
	}
}
