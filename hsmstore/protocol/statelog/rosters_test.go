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

// rosterAccount returns an account that knows a roster, or a fresh one.
func rosterAccount(t *testing.T, known ...[32]byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "m1.mandates")
	for _, d := range known {
		a, err := Read(path)
		check(t, err)
		check(t, a.RecordRosters([]quorum.Tenure{quorum.TenureOf(d)}))
	}
	return path
}

func knows(t *testing.T, path string) string {
	t.Helper()
	a, err := Read(path)
	check(t, err)
	return a.Roster
}

// A token follows the officers by what they decided, whatever the server and its database say: a removed officer decides
// nothing there any more, and no older roster comes back.
func TestAttack_HSM_11_RosterInTheCeremony(t *testing.T) {
	a := officertest.New(t)
	ab, b := a.Succeed(t, 1, officertest.Without("ada"))
	bc, c := b.Succeed(t, 2, func(r *quorum.Roster) {
		r.Groups = []quorum.Group{{Name: "board", Quorum: 1, Members: []string{"bob"}}}
	})
	first := a.Roster.Digest()
	act := quorum.RotateSOPINAct("m1", 2)
	hexOf := func(r quorum.Roster) string { d := r.Digest(); return hex.EncodeToString(d[:]) }
	foreign := *a
	foreign.Ledger = audit.LedgerID{8}

	elsewhere, _ := foreign.Succeed(t, 3, officertest.Without("ada"))
	forged, _ := a.Succeed(t, 4, officertest.Without("ada"))
	forged.Warrant.Votes[1].Signature[9] ^= 1
	alone, _ := a.Succeed(t, 5, officertest.Without("ada"))
	alone.Warrant.Votes = alone.Warrant.Votes[:1]
	swapped := ab
	swapped.Roster = a.Roster.Successor()

	back, _ := c.Succeed(t, 6, func(r *quorum.Roster) { r.Version = 1 })
	byRevoked := bc // the previous officers approve their successors
	byRevoked.Warrant = *a.Signed(t, quorum.Proposal{
		Ledger: a.Ledger, Action: quorum.ChangeRoster, Parameters: [32]byte{1},
		Acts:   []string{quorum.ChangeRosterAct(2, b.Roster.Digest(), c.Roster.Digest())},
		Policy: a.Roster.PolicyDigest(), Roster: a.Roster.Digest(), Requester: "admin-token", Nonce: [32]byte{7},
		NotBefore: a.Now.Add(-1e9), Expires: a.Now.Add(3600e9),
	})

	none := [][32]byte(nil)
	for _, x := range []struct {
		what    string
		known   [][32]byte
		changes []quorum.RosterChange
		by      *officertest.Officers // who signed the current warrant
		ok      bool
		then    string // what the account knows afterwards
	}{
		{"no change", [][32]byte{first}, nil, a, true, hexOf(a.Roster)},
		{"one change", [][32]byte{first}, []quorum.RosterChange{ab}, b, true, hexOf(b.Roster)},
		{"two changes at once", [][32]byte{first}, []quorum.RosterChange{ab, bc}, c, true, hexOf(c.Roster)},
		{"the second change", [][32]byte{first, b.Roster.Digest()}, []quorum.RosterChange{ab, bc}, c, true, hexOf(c.Roster)},
		{"first use", none, []quorum.RosterChange{ab, bc}, c, true, hexOf(c.Roster)},
		{"an old warrant teaches all the same", [][32]byte{first}, []quorum.RosterChange{ab}, a, false, hexOf(b.Roster)},
		{"first use, of a warrant by the revoked", none, []quorum.RosterChange{ab}, a, false, ""},
		{"rows taken away", [][32]byte{first, b.Roster.Digest()}, nil, a, false, hexOf(b.Roster)},
		{"the first change again, after the second", [][32]byte{first, b.Roster.Digest(), c.Roster.Digest()}, []quorum.RosterChange{ab}, b,
			false, hexOf(c.Roster)},
		{"another first change, after the first", [][32]byte{first, b.Roster.Digest()}, []quorum.RosterChange{swapped}, a,
			false, hexOf(b.Roster)},
		{"a hole", [][32]byte{first}, []quorum.RosterChange{bc}, c, false, hexOf(a.Roster)},
		{"a hole, first use", none, []quorum.RosterChange{bc}, c, false, ""},
		{"turned round", [][32]byte{first}, []quorum.RosterChange{bc, ab}, b, false, hexOf(a.Roster)},
		{"a forged vote", [][32]byte{first}, []quorum.RosterChange{forged}, b, false, hexOf(a.Roster)},
		{"one vote", [][32]byte{first}, []quorum.RosterChange{alone}, b, false, hexOf(a.Roster)},
		{"another roster under the warrant", [][32]byte{first}, []quorum.RosterChange{swapped}, b, false, hexOf(a.Roster)},
		{"a change of another ledger", [][32]byte{first}, []quorum.RosterChange{elsewhere}, b, false, hexOf(a.Roster)},
		{"a change of another ledger, first use", none, []quorum.RosterChange{elsewhere}, b, false, ""},
		{"the version goes back", [][32]byte{first}, []quorum.RosterChange{ab, bc, back}, c, false, hexOf(a.Roster)},
		{"the revoked decide about the next", [][32]byte{first, b.Roster.Digest()}, []quorum.RosterChange{ab, byRevoked}, c,
			false, hexOf(b.Roster)},
	} {
		t.Run(x.what, func(t *testing.T) {
			account := rosterAccount(t, x.known...)
			m := protocol.Mandate{
				Acts: []string{act}, Session: "one", Warrant: x.by.Warrant(t, 9, act),
				RosterChain: protocol.NewRosterChain(a.Ledger, first, x.changes),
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
