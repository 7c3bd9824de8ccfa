package approvalcheck_test

import (
	"errors"
	"path/filepath"
	"testing"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/hsmconfig"
	"chancery/hsmstore/internal/approvalcheck"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/hsmstore/rollback"
)

// A member that cannot be told is named, unless it knows already, or its cluster is retired.
func TestHSM11HSMThatIsAway(t *testing.T) {
	a := officertest.New(t)
	first := a.UserList.Digest()
	ab, b := a.Succeed(t, 1, officertest.Without("ada"))
	now := protocol.NewUserListChain(a.Ledger, first, []quorum.UserListChange{ab})
	for what, c := range map[string]struct {
		known   [][32]byte
		retired bool
		chain   protocol.UserListChain
		want    error
	}{
		"it does not know":        {[][32]byte{first}, false, now, approvalcheck.ErrNotTold},
		"it never had a ceremony": {nil, false, now, approvalcheck.ErrNotTold},
		"it knows":                {[][32]byte{first, b.UserList.Digest()}, false, now, nil},
		"nothing changed":         {nil, false, protocol.NewUserListChain(a.Ledger, first, nil), nil},
		"it is retired":           {[][32]byte{first}, true, now, nil},
		"it knows later ones": {[][32]byte{first, b.UserList.Digest()}, false, protocol.NewUserListChain(a.Ledger, first, nil),
			audit.ErrTampered},
		"it knows others of leaf 0": {[][32]byte{{1}}, false, now, audit.ErrTampered},
	} {
		journal := filepath.Join(t.TempDir(), "hsm-m1.journal")
		acct, err := statelog.Read(journal + ".mandates")
		check(t, err)

		for _, d := range c.known {
			check(t, acct.RecordUserLists([]quorum.Tenure{quorum.TenureOf(d)}))
		}
		if c.retired {
			check(t, acct.Append("retired"))
		}

		m := hsmconfig.HSM{Name: "m1", JournalPath: journal}
		if err := approvalcheck.SendUserLists(t.Context(), m, nil, c.chain); !errors.Is(err, c.want) || c.want == nil && err != nil {
			t.Errorf("%s: %v, want %v", what, err, c.want)
		}

		history := admin.History{Base: a.UserList, Changes: c.chain.Changes}
		err = rollback.CheckUserLists([]hsmconfig.HSM{m}, a.Ledger, first, history)
		if refused := errors.Is(err, quorum.ErrNotGranted); refused != (c.want == audit.ErrTampered) {
			t.Errorf("%s: a recovery: %v", what, err)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
