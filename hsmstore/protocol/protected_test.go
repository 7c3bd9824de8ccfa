package protocol_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestCheckProtected(t *testing.T) {
	const nobody = 65534

	for name, c := range map[string]struct {
		change    func(folder, file string) error
		needsRoot bool
		refusal   string
	}{
		"as it was made":           {change: func(_, _ string) error { return nil }},
		"a sticky folder":          {change: func(folder, _ string) error { return os.Chmod(folder, 0o777|os.ModeSticky) }},
		"a folder for everybody":   {change: func(folder, _ string) error { return os.Chmod(folder, 0o777) }, refusal: "can be written"},
		"a file for everybody":     {change: func(_, file string) error { return os.Chmod(file, 0o666) }, refusal: "can be written"},
		"a folder of another user": {func(folder, _ string) error { return os.Chown(folder, nobody, -1) }, true, "another user"},
		"a file of another group": {
			func(_, file string) error { return errors.Join(os.Chown(file, -1, nobody), os.Chmod(file, 0o660)) }, true, "can be written",
		},
		"a circle of links": {
			change:  func(_, file string) error { return errors.Join(os.Remove(file), os.Symlink(file, file)) },
			refusal: "too many levels",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.needsRoot && os.Geteuid() != 0 {
				t.Skip("only root can become another user")
			}

			// The file is named through a link, so its folder is on the way only as that link's target.
			top := t.TempDir()
			folder := filepath.Join(top, "folder")
			file := filepath.Join(folder, "file")
			link := filepath.Join(top, "link")
			private := errors.Join(os.Chmod(filepath.Dir(top), 0o700), os.Chmod(top, 0o700))
			made := errors.Join(os.Mkdir(folder, 0o700), os.WriteFile(file, nil, 0o600), os.Symlink("folder/file", link))
			expect.ErrorIs(t, "the preparation", errors.Join(private, made, c.change(folder, file)), nil)

			expect.Outcome(t, "CheckProtected", protocol.CheckProtected(link), c.refusal)
		})
	}
}
