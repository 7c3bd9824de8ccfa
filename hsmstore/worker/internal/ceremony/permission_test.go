package ceremony

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"chancery/admin/quorum"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/journal"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/test/kit/expect"
)

// A worker is told once of each recovery: an earlier one does not let it sign small checkpoints again after a later one.
func TestAttack_AUD_04_RecoveryToldAgain(t *testing.T) {
	c := officertest.New(t)
	journalPath := filepath.Join(t.TempDir(), "hsm-m1.journal")
	path := journalPath + ".mandates"
	tell := func(nonce byte, size uint64, records int64) statelog.Recovery {
		t.Helper()

		check(t, os.WriteFile(journalPath, bytes.Repeat([]byte{1}, int(records)*journal.RecordSize), 0o600))
		act := quorum.RecoverAct(size, [32]byte{}, size, size+10)
		ceremony := &ceremony{
			setup: protocol.Setup{Journal: journalPath},
			open:  protocol.OpenCeremony{Approval: protocol.Approval{Acts: []string{act}, SignedApproval: c.SignedApproval(t, nonce, act)}},
		}
		_, err := ceremony.recordRecovery(protocol.Recovery{Act: act, Size: size})
		check(t, err)

		a, err := statelog.Read(path)
		check(t, err)
		return a.LastRecovery
	}

	if got := tell(1, 100, 51); got != (statelog.Recovery{Size: 100, Seq: 50, Known: 110}) {
		t.Errorf("first recovery: %+v", got)
	}

	second := tell(2, 90, 71)
	if second != (statelog.Recovery{Size: 90, Seq: 70, Known: 100}) {
		t.Errorf("second recovery: %+v", second)
	}
	if got := tell(1, 100, 81); got != second {
		t.Errorf("the first recovery again: %+v", got)
	}
}

// The server does not choose who gets shares of a new SO PIN, nor that fewer are enough.
func TestAttack_HSM_11_SharesForOfficersOnly(t *testing.T) {
	c := officertest.New(t)
	act := quorum.RotateSOPINAct("m1", 2)
	cer := &ceremony{
		setup:  protocol.Setup{Journal: filepath.Join(t.TempDir(), "m1")},
		open:   protocol.OpenCeremony{Approval: protocol.Approval{Acts: []string{act}, SignedApproval: c.SignedApproval(t, 1, act)}},
		serial: "0a1b",
	}

	shares := &pinShares{ceremony: cer}
	stranger := officertest.New(t).UserList.Officers
	for what, officers := range map[string][]quorum.Officer{
		"strangers": stranger, "too few": c.UserList.Officers[:2], "one twice": {c.UserList.Officers[0], c.UserList.Officers[0],
			c.UserList.Officers[1]}, "one stranger": {c.UserList.Officers[0], stranger[1]},
	} {
		if _, err := shares.newShares(protocol.NewShares{HSM: "m1", Officers: officers, Threshold: 2}); !errors.Is(err,
			quorum.ErrNotGranted) {
			t.Errorf("ATTACK WORKED: %s: %v", what, err)
		}
	}

	if _, err := shares.newShares(protocol.NewShares{HSM: "m1", Officers: c.UserList.Officers, Threshold: 3}); !errors.Is(err,
		quorum.ErrNotGranted) {
		t.Errorf("another threshold than the officers approved: %v", err)
	}
	if _, err := shares.newShares(protocol.NewShares{HSM: "m1", Officers: c.UserList.Officers, Threshold: 2}); err != nil {
		t.Fatal(err)
	}

	// After a ceremony for something else that used the shares.
	cer.open.Acts, shares = []string{"other"}, &pinShares{ceremony: cer, joined: &protocol.ShareSet{Threshold: 3}}
	for threshold, want := range map[int]error{2: quorum.ErrNotGranted, 3: nil} {
		_, err := shares.newShares(protocol.NewShares{HSM: "m1", Officers: c.UserList.Officers, Threshold: threshold})
		expect.ErrorIs(t, fmt.Sprintf("new shares of which %d are enough, where 3 were needed", threshold), err, want)
	}
}
