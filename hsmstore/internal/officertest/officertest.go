// Package officertest makes officers, signed approvals and user list changes for tests.
package officertest

import (
	"slices"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
)

// Officers are a user list with its private keys.
type Officers struct {
	Keys     []*admin.OfficerKey
	UserList quorum.UserList
	Ledger   audit.LedgerID
	Now      time.Time
}

// New creates three officers with a quorum of two.
func New(t *testing.T) *Officers {
	t.Helper()
	c := &Officers{UserList: quorum.UserList{Quorum: 2}, Ledger: audit.LedgerID{7}, Now: time.Unix(2e9, 0)}
	for _, name := range []string{"ada", "bob", "eve"} {
		k, err := admin.NewOfficerKey(name)
		check(t, err)
		o, err := k.Officer()
		check(t, err)
		c.Keys = append(c.Keys, k)
		c.UserList.Officers = append(c.UserList.Officers, o)
	}
	return c
}

// SignedApproval returns an approval for the acts, signed by two officers.
func (c *Officers) SignedApproval(t *testing.T, nonce byte, acts ...string) *quorum.SignedApproval {
	t.Helper()
	return c.signedApprovalTo(t, "generate-key", nonce, acts...)
}

func (c *Officers) signedApprovalTo(t *testing.T, action string, nonce byte, acts ...string) *quorum.SignedApproval {
	t.Helper()

	return c.Signed(t, quorum.Proposal{
		Ledger:     c.Ledger,
		Action:     action,
		Parameters: [32]byte{1},
		Acts:       acts,
		Policy:     c.UserList.PolicyDigest(),
		UserList:   c.UserList.Digest(),
		Requester:  "admin-token",
		Nonce:      [32]byte{nonce},
		NotBefore:  c.Now.Add(-time.Minute),
		Expires:    c.Now.Add(time.Hour),
	})
}

// Signed returns the signed approval for a proposal, by the first two officers.
func (c *Officers) Signed(t *testing.T, p quorum.Proposal) *quorum.SignedApproval {
	t.Helper()

	b, err := p.Encode()
	check(t, err)
	w := &quorum.SignedApproval{Proposal: b, UserList: c.UserList}
	for i, k := range c.Keys[:2] {
		sig, err := k.SignVote(quorum.Approve, b)
		check(t, err)
		o, err := k.Officer()
		check(t, err)
		vote := quorum.VoteRecord{Officer: k.Name, SPKI: o.SPKI, Decision: quorum.Approve, Signature: sig, Leaf: uint64(i)}
		w.Votes = append(w.Votes, vote)
	}

	return w
}

// Successor has the first two officers approve another user list.
func (c *Officers) Successor(t *testing.T, nonce byte, edit func(*quorum.UserList)) quorum.UserListChange {
	t.Helper()
	next := c.UserList.Successor()
	edit(&next)
	return quorum.UserListChange{
		UserList: next,
		SignedApproval: *c.signedApprovalTo(t, quorum.ChangeUserList, nonce,
			quorum.ChangeUserListAct(next.Version, c.UserList.Digest(), next.Digest())),
	}
}

// Succeed returns the officers' approval of a new user list, and the new officers.
func (c *Officers) Succeed(t *testing.T, nonce byte, change func(*quorum.UserList)) (quorum.UserListChange, *Officers) {
	t.Helper()

	next := c.UserList.Successor()
	change(&next)

	p := quorum.Proposal{
		Ledger:     c.Ledger,
		Action:     quorum.ChangeUserList,
		Parameters: [32]byte{1},
		Acts:       []string{quorum.ChangeUserListAct(next.Version, c.UserList.Digest(), next.Digest())},
		Policy:     c.UserList.PolicyDigest(),
		UserList:   c.UserList.Digest(),
		Requester:  "admin-token",
		Nonce:      [32]byte{nonce},
		NotBefore:  c.Now.Add(-1e9),
		Expires:    c.Now.Add(3600e9),
	}

	after := &Officers{UserList: next, Ledger: c.Ledger, Now: c.Now}
	for _, k := range c.Keys {
		if _, ok := next.Officer(k.Name); ok {
			after.Keys = append(after.Keys, k)
		}
	}

	return quorum.UserListChange{UserList: next, SignedApproval: *c.Signed(t, p), Leaf: 9}, after
}

// Without leaves an officer out.
func Without(name string) func(*quorum.UserList) {
	return func(r *quorum.UserList) {
		r.Officers = slices.DeleteFunc(r.Officers, func(o quorum.Officer) bool { return o.Name == name })
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
