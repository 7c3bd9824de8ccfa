package approvalcheck

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

func TestOutageNeedsAPositionToCompareWith(t *testing.T) {
	folder := protocol.SignerFolder(t.TempDir())
	s := &Source{Signer: &hsmconfig.Signer{Socket: "socket", Folder: folder}}
	expect.Equal(t, "IsOutage without a position", s.IsOutage(protocol.ErrSigner), false)

	expect.ErrorIs(t, "creating the folder", os.MkdirAll(folder.Journals(), 0o700), nil)
	expect.ErrorIs(t, "writing a position", os.WriteFile(filepath.Join(folder.Journals(), "hsm-signer.position"), []byte("{}"), 0o600), nil)
	expect.Equal(t, "IsOutage with a position", s.IsOutage(protocol.ErrSigner), true)
	expect.Equal(t, "IsOutage after a rollback", s.IsOutage(audit.ErrOtherHistory), false)
}
