package protocol_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestFileThatCannotBeInspectedIsNotTrusted(t *testing.T) {
	dir := t.TempDir()
	link := filepath.Join(dir, "link.so")
	err := errors.Join(os.WriteFile(filepath.Join(dir, "module.so"), nil, 0o600), os.Symlink("module.so", link))
	expect.ErrorIs(t, "creating the module", err, nil)

	filefaults.EachFault(t, "CheckModule", func() error { return protocol.CheckModule(link) })
	filefaults.EachFault(t, "CheckProtected", func() error { return protocol.CheckProtected(link) })
}

func TestRelativePathNeedsAWorkingFolder(t *testing.T) {
	parent := t.TempDir()
	gone := filepath.Join(parent, "gone")
	err := errors.Join(os.WriteFile(filepath.Join(parent, "module.so"), nil, 0o600), os.Mkdir(gone, 0o700))
	expect.ErrorIs(t, "creating the files", err, nil)
	t.Chdir(gone)
	expect.ErrorIs(t, "removing the working folder", os.Remove(gone), nil)

	expect.Error(t, "CheckModule", protocol.CheckModule("../module.so"), "getwd")
	expect.Error(t, "CheckProtected", protocol.CheckProtected("../module.so"), "getwd")
}
