package spentapprovals_test

import (
	"testing"

	"chancery/admin/approvalterms"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject/filefaults"
)

func TestSpendReportsEachFaultOfTheFileSystem(t *testing.T) {
	filefaults.EachFault(t, "Spend", func() error {
		return spentapprovals.Of(emptyFolder(t)).Spend(approvalterms.Use{Request: [32]byte{1}, Message: [32]byte{2}})
	}, "emptyFolder", "os.Stat")
}

func emptyFolder(t *testing.T) protocol.SignerFolder {
	folder := protocol.SignerFolder(t.TempDir())
	expect.ErrorIs(t, "creating the signer's folder", folder.Create(), nil)
	return folder
}
