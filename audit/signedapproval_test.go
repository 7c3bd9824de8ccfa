package audit_test

import (
	"encoding/binary"
	"errors"
	"fmt"
	"testing"
	"time"

	"chancery/audit"
	"chancery/test/kit/expect"
)

// plainOfficers need 2 approvals, and sign with their names.
type plainOfficers struct {
	audit.Electorate
	digest [32]byte
}

func (o plainOfficers) Digest() [32]byte                   { return o.digest }
func (plainOfficers) Asked(requester, officer string) bool { return requester == officer }

func (plainOfficers) Signer(_ [32]byte, _ uint8, _, signature []byte) (string, bool, error) {
	if string(signature) == "forged" {
		return "", false, errors.New("invalid signature")
	}
	return string(signature), true, nil
}

func (plainOfficers) Enough(officers []string, _ int) error {
	if len(officers) < 2 {
		return errors.New("no quorum")
	}
	return nil
}

func plainUserList(version byte) audit.UserListRow {
	officers := plainOfficers{digest: [32]byte{version}}
	return audit.UserListRow{Electorate: officers, Version: uint64(version), Verify: func() error { return nil }}
}

func TestUserListsMustFormAnApprovedChain(t *testing.T) {
	unapproved := plainUserList(3)
	unapproved.Verify = func() error { return errors.New("no quorum") }

	for reason, last := range map[string]audit.UserListRow{
		"": plainUserList(3),
		"version 4 of the list of users after version 2": plainUserList(4),
		"officers did not approve":                       unapproved,
	} {
		s := &plainStorage{userLists: []audit.UserListRow{plainUserList(1), plainUserList(2), last}}
		_, err := audit.ReadElectorates(t.Context(), s, [32]byte{1})
		expect.Outcome(t, "ReadElectorates", err, reason)
	}
}

// recoveryTerms are what the officers approve for a recovery.
type recoveryTerms struct {
	action                 string
	from, common, known    uint64
	ledger, root, userList [32]byte
}

func (r recoveryTerms) proposal() (raw []byte) {
	var f audit.Fields
	f.Bytes(audit.ProposalLedger, r.ledger[:])
	f.Text(audit.ProposalAction, r.action)
	f.List(audit.ProposalActs, fmt.Appendf(nil, "recover-ledger %d %x %d %d", r.from, r.root, r.common, r.known))
	f.Bytes(audit.ProposalUserList, r.userList[:])
	f.Text(audit.ProposalRequester, "alice")
	f.Uint64(audit.ProposalNotBefore, uint64(storageTime.Unix()))
	f.Uint64(audit.ProposalExpires, uint64(storageTime.Unix()))

	for _, field := range f {
		raw = binary.BigEndian.AppendUint16(raw, uint16(field.Tag))
		raw = binary.BigEndian.AppendUint32(raw, uint32(len(field.Value)))
		raw = append(raw, field.Value...)
	}
	return raw
}

// approvedBy returns the list of a signed approval, and its grant.
func (r recoveryTerms) approvedBy(voters ...string) (items [][]byte, grant [32]byte) {
	items = [][]byte{r.proposal()}
	hash := audit.Digest("proposal", items[0])
	preimage := hash[:]
	for i, voter := range voters {
		items = append(items, append(make([]byte, 32), voter...))
		preimage = binary.BigEndian.AppendUint64(preimage, uint64(i))
	}
	return items, audit.Digest("grant", preimage)
}

// recoveryClaim is a recovery at index 5. Its zero hashes are the ones that the officers approved.
type recoveryClaim struct {
	action                 string
	voters                 []string
	common                 uint64
	at                     time.Time
	ledger, root, userList [32]byte
	otherGrant             bool
}

func (c recoveryClaim) check() error {
	items, grant := recoveryTerms{action: c.action, from: 5, common: 5, known: 9}.approvedBy(c.voters...)
	if c.otherGrant {
		grant[0]++
	}

	var f audit.Fields
	f.List(audit.TagWarrant, items...)
	f.Hash(audit.TagGrant, grant)
	f.Uint64(audit.TagCommon, c.common)
	f.Uint64(audit.TagKnown, 9)

	w, err := audit.RecoverySignedApproval(5, audit.Leaf{Time: c.at, Fields: f.Sorted()}, c.ledger, c.root, c.userList)
	if err != nil {
		return err
	}
	return w.CheckVotes(plainOfficers{})
}

func TestRecoveryNeedsAMatchingApproval(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*recoveryClaim)
		reason string
	}{
		"unchanged":        {func(*recoveryClaim) {}, ""},
		"nothing lost":     {func(c *recoveryClaim) { c.common = 6 }, "it gives up nothing"},
		"more lost":        {func(c *recoveryClaim) { c.common = 4 }, "for something else"},
		"other action":     {func(c *recoveryClaim) { c.action = "restore" }, "for something else"},
		"other tree":       {func(c *recoveryClaim) { c.root[0]++ }, "for something else"},
		"other log":        {func(c *recoveryClaim) { c.ledger[0]++ }, "for another audit log"},
		"other roster":     {func(c *recoveryClaim) { c.userList[0]++ }, "or other officers"},
		"other grant":      {func(c *recoveryClaim) { c.otherGrant = true }, "its grant is not"},
		"early":            {func(c *recoveryClaim) { c.at = c.at.Add(-time.Second) }, "not in force"},
		"just in time":     {func(c *recoveryClaim) { c.at = c.at.Add(time.Hour) }, ""},
		"late":             {func(c *recoveryClaim) { c.at = c.at.Add(time.Hour + time.Second) }, "not in force"},
		"no votes":         {func(c *recoveryClaim) { c.voters = nil }, "its signed approval cannot be read"},
		"one vote":         {func(c *recoveryClaim) { c.voters = c.voters[:1] }, "too few votes"},
		"unsigned vote":    {func(c *recoveryClaim) { c.voters[1] = "" }, "a vote of its signed approval cannot be read"},
		"forged vote":      {func(c *recoveryClaim) { c.voters[1] = "forged" }, "not from an officer"},
		"repeated vote":    {func(c *recoveryClaim) { c.voters[1] = "bob" }, "is a duplicate"},
		"requester's vote": {func(c *recoveryClaim) { c.voters[1] = "alice" }, "not from an officer"},
	} {
		claim := recoveryClaim{action: "recover-ledger", voters: []string{"bob", "carol"}, common: 5, at: storageTime}
		c.change(&claim)
		expect.Outcome(t, name, claim.check(), c.reason)
	}
}

func TestInheritedUserListsMustComeFromThePredecessor(t *testing.T) {
	predecessor := audit.LedgerID{7}
	for name, c := range map[string]struct {
		first         byte
		second, third audit.LedgerID
		want          bool
	}{
		"unchanged":               {1, predecessor, predecessor, true},
		"unknown first roster":    {9, predecessor, predecessor, false},
		"second from another log": {1, audit.LedgerID{8}, predecessor, false},
		"third from another log":  {1, predecessor, audit.LedgerID{8}, false},
	} {
		rows := []audit.UserListRow{plainUserList(1), plainUserList(2), plainUserList(3)}
		rows[0].Ledger = predecessor
		rows[1].Ledger = c.second
		rows[2].Ledger = c.third

		e, err := audit.ReadElectorates(t.Context(), &plainStorage{userLists: rows}, [32]byte{3})
		expect.Outcome(t, name, err, "")
		expect.Equal(t, name, e.FollowsPredecessor([32]byte{c.first}, predecessor), c.want)
	}
}

func TestOnlyTheUserListInForceCounts(t *testing.T) {
	rows := []audit.UserListRow{plainUserList(1), plainUserList(2)}
	rows[1].Leaf = 5
	for i := range rows {
		rows[i].InTenure = func(digest [32]byte) bool { return digest == rows[i].Digest() }
	}
	e := audit.Electorates{Rows: rows}

	expect.Equal(t, "a request of the current officers", e.InTenure([32]byte{2}, [32]byte{2}), true)
	expect.Equal(t, "a request of the former officers", e.InTenure([32]byte{1}, [32]byte{2}), false)
	for index, want := range map[uint64][32]byte{0: {1}, 5: {1}, 6: {2}} {
		userList, ok := e.InForceAt(index)
		if !ok {
			t.Fatalf("InForceAt(%d) finds no user list, want one", index)
		}
		expect.Equal(t, fmt.Sprint("the roster at entry ", index), userList.Digest(), want)
	}
}

func TestRecoveryExcusesOnlyTheLostRange(t *testing.T) {
	recoveries := []audit.Recovered{{Common: 1, Known: 2}, {Common: 5, Known: 9}}
	for size, want := range map[uint64]bool{2: true, 5: false, 6: true, 9: true, 10: false} {
		expect.Equal(t, fmt.Sprint("GaveUp of size ", size), audit.GaveUp(recoveries, size), want)
	}
}
