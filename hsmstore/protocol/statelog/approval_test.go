package statelog

import (
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/test/kit/expect"
)

// A ceremony process checks each approval against its own account, whatever the server
// and its database say.
//
// Threat HSM-11 (HSMs and officers): Forged, replayed or own approval; old list of users. Defence: M signatures over the exact request,
// checked again in the ceremony. See also TestHSM11*, TestAttack_HSM_11*.
func TestAttack_HSM_11_CeremonyChecksTheSignedApproval(t *testing.T) {
	c := officertest.New(t)
	digest := c.UserList.Digest()
	act, other := quorum.RotateSOPINAct("m1", 2), quorum.RotateSOPINAct("m2", 2)
	account := filepath.Join(t.TempDir(), "m1.mandates")
	base := protocol.Approval{
		Acts: []string{act}, Session: "one", UserListChain: protocol.NewUserListChain(c.Ledger, digest, nil),
	}
	with := func(change func(*protocol.Approval)) protocol.Approval {
		m := base
		m.SignedApproval = c.SignedApproval(t, 1, act)
		change(&m)
		return m
	}
	accept := func(what string, m protocol.Approval, at time.Time, ok bool) {
		t.Helper()
		expect.ErrorIs(t, "Accept of "+what, acceptOn(account, m, at), refusalUnless(ok))
	}
	accept("genesis", base, c.Now, true)
	accept("genesis continues", base, c.Now, true)
	accept("only looking", protocol.Approval{}, c.Now, true)
	accept("an act that nobody signed", with(func(m *protocol.Approval) { m.Acts = []string{act, other} }), c.Now, false)
	accept("another ledger", with(func(m *protocol.Approval) { m.Ledger = hex.EncodeToString(make([]byte, 32)) }), c.Now, false)
	accept("another roster in the database",
		with(func(m *protocol.Approval) { m.UserList = hex.EncodeToString(make([]byte, 32)) }), c.Now, false)
	accept("another roster altogether", with(func(m *protocol.Approval) {
		d := officertest.New(t)
		m.SignedApproval = d.SignedApproval(t, 1, act)
		h := d.UserList.Digest()
		m.UserList = hex.EncodeToString(h[:])
	}), c.Now, false)
	accept("one vote", with(func(m *protocol.Approval) { m.SignedApproval.Votes = m.SignedApproval.Votes[:1] }), c.Now, false)
	accept("the quorum lowered",
		with(func(m *protocol.Approval) {
			m.SignedApproval.Votes, m.SignedApproval.UserList.Quorum = m.SignedApproval.Votes[:1], 1
		}), c.Now, false)
	accept("a vote altered", with(func(m *protocol.Approval) { m.SignedApproval.Votes[0].Signature[9] ^= 1 }), c.Now, false)
	accept("the proposal altered", with(func(m *protocol.Approval) {
		m.SignedApproval.Proposal[len(m.SignedApproval.Proposal)-1] ^= 1
	}), c.Now, false)
	accept("too late", with(func(m *protocol.Approval) {}), c.Now.Add(2*time.Hour), false)
	accept("genesis still open", base, c.Now, true)

	good := with(func(*protocol.Approval) {})
	accept("the warrant", good, c.Now, true)
	accept("the same act, its next process", good, c.Now.Add(time.Minute), true)
	accept("the same act, much later", good, c.Now.Add(signedApprovalLifetime+time.Minute), false)
	accept("used a second time", with(func(m *protocol.Approval) { m.Session = "two" }), c.Now, false)
	accept("another warrant", with(func(m *protocol.Approval) {
		m.Session, m.SignedApproval = "two", c.SignedApproval(t, 2, act)
	}), c.Now, true)
	accept("genesis after a warrant", base, c.Now, false)

	if err := os.WriteFile(account, []byte("rosster x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	expect.Error(t, "Accept with a damaged account", acceptOn(account, good, c.Now), "line 1 is damaged")
}

// refusalUnless returns the error that Accept must give: none if ok.
func refusalUnless(ok bool) error {
	if ok {
		return nil
	}
	return quorum.ErrNotGranted
}

// The account of a token follows the roster, by the officers' decisions alone: an officer who left has no vote there any
// more, whatever the server says, and no old decision counts again.
func TestAttack_HSM_11_UserListOfTheToken(t *testing.T) {
	c := officertest.New(t)
	act := quorum.RotateSOPINAct("m1", 2)
	first := c.UserList.Digest()
	account := filepath.Join(t.TempDir(), "m1.mandates")
	of := func(c *officertest.Officers, nonce byte, changes ...quorum.UserListChange) protocol.Approval {
		return protocol.Approval{
			Acts: []string{act}, Session: fmt.Sprint(nonce), SignedApproval: c.SignedApproval(t, nonce, act),
			UserListChain: protocol.NewUserListChain(c.Ledger, first, changes),
		}
	}
	accept := func(what string, m protocol.Approval, ok bool) {
		t.Helper()
		expect.ErrorIs(t, "Accept of "+what, acceptOn(account, m, c.Now), refusalUnless(ok))
	}
	accept("the first roster", of(c, 1), true)

	// ada and bob put eve out and mallory in her place.
	mallory, err := admin.NewOfficerKey("mallory")
	check(t, err)
	o, err := mallory.Officer()
	check(t, err)
	change := c.Successor(t, 10, func(n *quorum.UserList) { n.Officers[2].Name, n.Officers[2].SPKI = "mallory", o.SPKI })
	after := &officertest.Officers{Keys: []*admin.OfficerKey{c.Keys[0], mallory}, UserList: change.UserList, Ledger: c.Ledger, Now: c.Now}
	afterEve := &officertest.Officers{Keys: []*admin.OfficerKey{c.Keys[1], c.Keys[2]}, UserList: c.UserList, Ledger: c.Ledger, Now: c.Now}
	warp := func(edit func(*quorum.UserListChange)) quorum.UserListChange {
		bad := change
		bad.SignedApproval.Votes = slices.Clone(change.SignedApproval.Votes)
		edit(&bad)
		return bad
	}
	stranger := officertest.New(t)
	accept("a roster without a decision", of(after, 2), false)
	accept("one vote", of(after, 2, warp(func(b *quorum.UserListChange) { b.SignedApproval.Votes = b.SignedApproval.Votes[:1] })), false)
	accept("a forged vote", of(after, 2, warp(func(b *quorum.UserListChange) {
		b.SignedApproval.Votes[0].Signature = slices.Clone(b.SignedApproval.Votes[0].Signature)
		b.SignedApproval.Votes[0].Signature[9] ^= 1
	})), false)
	accept("another roster than was decided", of(stranger, 2, warp(func(b *quorum.UserListChange) {
		b.UserList = stranger.UserList
	})), false)
	otherLedger := *c
	otherLedger.Ledger = audit.LedgerID{9}
	accept("a decision for another ledger", of(after, 2,
		otherLedger.Successor(t, 10, func(n *quorum.UserList) { n.Officers[2].Name, n.Officers[2].SPKI = "mallory", o.SPKI })), false)
	if a, err := Read(account); err != nil || a.UserList != hex.EncodeToString(first[:]) {
		t.Fatalf("the account knows %s, %v", a.UserList, err)
	}
	accept("decided", of(after, 2, change), true)
	accept("who left votes on the old roster", of(afterEve, 3), false)
	accept("who left votes on the old roster, with the change", of(afterEve, 3, change), false)

	// And back again: the change does not count a second time.
	back := after.Successor(t, 11, func(n *quorum.UserList) { n.Officers = slices.Clone(c.UserList.Successor().Officers) })
	again := &officertest.Officers{Keys: c.Keys, UserList: back.UserList, Ledger: c.Ledger, Now: c.Now}
	a, err := Read(account)
	check(t, err)
	learn, err := a.NewUserLists(protocol.NewUserListChain(c.Ledger, first, []quorum.UserListChange{change, back}))
	check(t, err)
	check(t, a.RecordUserLists(learn))
	accept("the previous roster, again", of(again, 4, change, back), true)
	accept("the first change replayed", of(after, 5, change), false)
	accept("a hole", of(after, 5, back), false)
}

// A torn last line – the disk was full, or the power went – is cut: what it was for never happened. Everything before it is
// kept.
func TestAccountWithATornLine(t *testing.T) {
	path := filepath.Join(t.TempDir(), "m1.mandates")
	check(t, os.WriteFile(path, []byte("sealed\nspent aa one 5\nspent bb"), 0o600))

	a, err := Read(path)
	check(t, err)
	expect.Equal(t, "Sealed", a.Sealed, true)
	expect.Equal(t, "the number of spent warrants", len(a.spent), 1)

	check(t, a.Append("spent cc two 6"))
	a, err = Read(path)
	check(t, err)
	expect.Equal(t, "the number of spent warrants after one more", len(a.spent), 2)
	expect.Equal(t, "the session of the last one", a.spent["cc"].session, "two")
}

// acceptOn is Accept for a process without a signer's folder, whose token has this account.
func acceptOn(account string, m protocol.Approval, now time.Time) error {
	_, err := Accept(protocol.Setup{Journal: strings.TrimSuffix(account, protocol.StateLogSuffix)}, m, now)
	return err
}

func TestAcceptRefusesRetiredTokenOrNode(t *testing.T) {
	c := officertest.New(t)
	approval := protocol.Approval{
		Acts: []string{quorum.RotateSOPINAct("m1", 2)}, Session: "one",
		UserListChain: protocol.NewUserListChain(c.Ledger, c.UserList.Digest(), nil),
	}

	for name, accountOf := range map[string]func(protocol.Setup) string{"token": protocol.Setup.Account, "node": protocol.Setup.Authority} {
		setup := protocol.Setup{Journal: filepath.Join(t.TempDir(), "m1"), Folder: protocol.SignerFolder(t.TempDir())}
		check(t, os.MkdirAll(filepath.Dir(setup.Authority()), 0o700))
		_, err := Accept(setup, approval, c.Now)
		expect.ErrorIs(t, "Accept before retirement", err, nil)

		check(t, os.WriteFile(accountOf(setup), []byte("retired\n"), 0o600))
		_, err = Accept(setup, approval, c.Now)
		expect.ErrorIs(t, "Accept on a retired "+name, err, protocol.ErrRetired)
	}
}
