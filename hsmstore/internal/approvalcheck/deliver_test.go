package approvalcheck_test

import (
	"context"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/follower"
	"chancery/test/kit/expect"
)

func TestSignerGetsNoDeliveryThatContradictsIt(t *testing.T) {
	officers := officertest.New(t)
	change, _ := officers.Succeed(t, 1, officertest.Without("ada"))
	forged := change
	forged.SignedApproval.Votes = forged.SignedApproval.Votes[:1]
	genesis, err := audit.Genesis{UserList: officers.UserList.Digest()}.Leaf(officers.Now)
	check(t, err)

	signer := &hsmconfig.Signer{Folder: protocol.SignerFolder(t.TempDir())}
	check(t, signer.Folder.Create())
	deliver := func(id audit.LedgerID, changes ...quorum.UserListChange) error {
		history := admin.History{Base: officers.UserList, Changes: changes}
		source := approvalcheck.Source{Signer: signer, History: func(context.Context) (admin.History, error) { return history, nil }}
		return source.Found(t.Context(), id, genesis, protocol.Start{}, follower.ByOperator)
	}
	expect.ErrorIs(t, "an unapproved roster", deliver(officers.Ledger, forged), audit.ErrTampered)
	check(t, deliver(officers.Ledger, change))

	expect.Outcome(t, "the same state", deliver(officers.Ledger, change), "")
	expect.Error(t, "another log", deliver(audit.LedgerID{8}, change), "the signer serves audit log")
	expect.Error(t, "an older roster", deliver(officers.Ledger), "the database was rolled back")
}
