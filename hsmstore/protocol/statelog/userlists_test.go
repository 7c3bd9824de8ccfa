package statelog

import (
	"encoding/hex"
	"path/filepath"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// userListAccount returns an account that knows a roster, or a fresh one.
func userListAccount(t *testing.T, known ...[32]byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "m1.mandates")
	for _, d := range known {
		a, err := Read(path)
		check(t, err)
		check(t, a.RecordUserLists([]quorum.Tenure{quorum.TenureOf(d)}))
	}
	return path
}

func knows(t *testing.T, path string) string {
	t.Helper()
	a, err := Read(path)
	check(t, err)
	return a.UserList
}

// A token follows the officers by what they decided, whatever the server and its database say: a removed officer decides
// nothing there any more, and no older roster comes back.
func TestAttack_HSM_11_UserListInTheCeremony(t *testing.T) {
	a := officertest.New(t)
	ab, b := a.Succeed(t, 1, officertest.Without("ada"))
	bc, c := b.Succeed(t, 2, func(r *quorum.UserList) {
		r.Groups = []quorum.Group{{Name: "board", Quorum: 1, Members: []string{"bob"}}}
	})
	first := a.UserList.Digest()
	act := quorum.RotateSOPINAct("m1", 2)
	hexOf := func(r quorum.UserList) string { d := r.Digest(); return hex.EncodeToString(d[:]) }
	foreign := *a
	foreign.Ledger = audit.LedgerID{8}

	elsewhere, _ := foreign.Succeed(t, 3, officertest.Without("ada"))
	forged, _ := a.Succeed(t, 4, officertest.Without("ada"))
	forged.SignedApproval.Votes[1].Signature[9] ^= 1
	alone, _ := a.Succeed(t, 5, officertest.Without("ada"))
	alone.SignedApproval.Votes = alone.SignedApproval.Votes[:1]
	swapped := ab
	swapped.UserList = a.UserList.Successor()

	back, _ := c.Succeed(t, 6, func(r *quorum.UserList) { r.Version = 1 })
	byRevoked := bc // the previous officers approve their successors
	byRevoked.SignedApproval = *a.Signed(t, quorum.Proposal{
		Ledger: a.Ledger, Action: quorum.ChangeUserList, Parameters: [32]byte{1},
		Acts:   []string{quorum.ChangeUserListAct(2, b.UserList.Digest(), c.UserList.Digest())},
		Policy: a.UserList.PolicyDigest(), UserList: a.UserList.Digest(), Requester: "admin-token", Nonce: [32]byte{7},
		NotBefore: a.Now.Add(-1e9), Expires: a.Now.Add(3600e9),
	})

	none := [][32]byte(nil)
	for _, x := range []struct {
		what    string
		known   [][32]byte
		changes []quorum.UserListChange
		by      *officertest.Officers // who signed the current signed approval
		ok      bool
		then    string // what the account knows afterwards
	}{
		{"no change", [][32]byte{first}, nil, a, true, hexOf(a.UserList)},
		{"one change", [][32]byte{first}, []quorum.UserListChange{ab}, b, true, hexOf(b.UserList)},
		{"two changes at once", [][32]byte{first}, []quorum.UserListChange{ab, bc}, c, true, hexOf(c.UserList)},
		{"the second change", [][32]byte{first, b.UserList.Digest()}, []quorum.UserListChange{ab, bc}, c, true, hexOf(c.UserList)},
		{"first use", none, []quorum.UserListChange{ab, bc}, c, true, hexOf(c.UserList)},
		{"an old warrant teaches all the same", [][32]byte{first}, []quorum.UserListChange{ab}, a, false, hexOf(b.UserList)},
		{"first use, of a warrant by the revoked", none, []quorum.UserListChange{ab}, a, false, ""},
		{"rows taken away", [][32]byte{first, b.UserList.Digest()}, nil, a, false, hexOf(b.UserList)},
		{"the first change again, after the second", [][32]byte{first, b.UserList.Digest(), c.UserList.Digest()},
			[]quorum.UserListChange{ab}, b,
			false, hexOf(c.UserList)},
		{"another first change, after the first", [][32]byte{first, b.UserList.Digest()}, []quorum.UserListChange{swapped}, a,
			false, hexOf(b.UserList)},
		{"a hole", [][32]byte{first}, []quorum.UserListChange{bc}, c, false, hexOf(a.UserList)},
		{"a hole, first use", none, []quorum.UserListChange{bc}, c, false, ""},
		{"turned round", [][32]byte{first}, []quorum.UserListChange{bc, ab}, b, false, hexOf(a.UserList)},
		{"a forged vote", [][32]byte{first}, []quorum.UserListChange{forged}, b, false, hexOf(a.UserList)},
		{"one vote", [][32]byte{first}, []quorum.UserListChange{alone}, b, false, hexOf(a.UserList)},
		{"another roster under the warrant", [][32]byte{first}, []quorum.UserListChange{swapped}, b, false, hexOf(a.UserList)},
		{"a change of another ledger", [][32]byte{first}, []quorum.UserListChange{elsewhere}, b, false, hexOf(a.UserList)},
		{"a change of another ledger, first use", none, []quorum.UserListChange{elsewhere}, b, false, ""},
		{"the version goes back", [][32]byte{first}, []quorum.UserListChange{ab, bc, back}, c, false, hexOf(a.UserList)},
		{"the revoked decide about the next", [][32]byte{first, b.UserList.Digest()}, []quorum.UserListChange{ab, byRevoked}, c,
			false, hexOf(b.UserList)},
	} {
		t.Run(x.what, func(t *testing.T) {
			account := userListAccount(t, x.known...)
			m := protocol.Approval{
				Acts: []string{act}, Session: "one", SignedApproval: x.by.SignedApproval(t, 9, act),
				UserListChain: protocol.NewUserListChain(a.Ledger, first, x.changes),
			}
			expect.ErrorIs(t, "Accept", acceptOn(account, m, a.Now), refusalUnless(x.ok))
			expect.Equal(t, "the roster that the account knows", knows(t, account), x.then)
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
