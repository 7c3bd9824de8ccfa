package admin_test

import (
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/test/kit/expect"
)

// college is a roster with its private keys.
type college struct {
	keys     []*admin.OfficerKey
	userList quorum.UserList
}

func newCollege(approvals int, names ...string) *college {
	c := &college{userList: quorum.UserList{Quorum: approvals}}
	for _, n := range names {
		k := must(admin.NewOfficerKey(n))
		c.keys = append(c.keys, k)
		c.userList.Officers = append(c.userList.Officers, must(k.Officer()))
	}
	return c
}

func (c *college) terms(ledger audit.LedgerID) admin.Terms {
	return admin.Terms{Ledger: ledger, UserList: c.userList, UserListDigest: c.userList.Digest(), PolicyDigest: c.userList.PolicyDigest()}
}

func (c *college) vote(i int, proposal []byte, leaf uint64) quorum.VoteRecord {
	o := c.userList.Officers[i]
	return quorum.VoteRecord{
		Officer: o.Name, SPKI: o.SPKI, Decision: quorum.Approve, Signature: must(c.keys[i].SignVote(quorum.Approve, proposal)), Leaf: leaf,
	}
}

func TestSignedApprovalCheck(t *testing.T) {
	c := newCollege(2, "ada", "bob", "cyd")
	ledger := audit.LedgerID{7}
	now := time.Unix(1790000100, 0)
	act := quorum.GenerateKeyAct("k", "code", "P-256", nil)
	make3 := func(edit func(*quorum.Proposal)) *quorum.SignedApproval {
		p := c.terms(ledger).Draft("generate-key", []string{act}, []byte("{}"), quorum.OfficerRequester("cyd"),
			time.Unix(1790000000, 0), time.Hour)
		edit(&p)
		raw := must(p.Encode())
		return &quorum.SignedApproval{Proposal: raw, Votes: []quorum.VoteRecord{c.vote(0, raw, 3), c.vote(1, raw, 5)}, UserList: c.userList}
	}
	fresh := func() *quorum.SignedApproval { return make3(func(*quorum.Proposal) {}) }

	t.Run("good, after a trip through JSON", func(t *testing.T) {
		w := fresh()
		b, err := json.Marshal(w)
		if err != nil {
			t.Fatal(err)
		}

		var back quorum.SignedApproval
		if err := json.Unmarshal(b, &back); err != nil {
			t.Fatal(err)
		}

		acts, nonce, err := back.Check(ledger, c.userList.Digest(), now)
		if err != nil || !slices.Equal(acts, []string{act}) || nonce == ([32]byte{}) {
			t.Fatalf("a good warrant: %v %x %v", acts, nonce, err)
		}
		if back.Grant() != quorum.GrantHash(quorum.ProposalHash(w.Proposal), []uint64{3, 5}) {
			t.Error("the warrant stands behind another grant")
		}
	})

	stranger := newCollege(2, "eve", "mal")
	twin := must(quorum.ParseOfficer("ada2", c.userList.Officers[0].SPKI))
	for name, x := range map[string]struct {
		edit func(*quorum.SignedApproval)
		of   func(*quorum.Proposal)
		at   time.Time
		led  audit.LedgerID
		says string
	}{
		"no vote":   {edit: func(w *quorum.SignedApproval) { w.Votes = nil }, says: "has 0 of 2 approvals"},
		"M-1 votes": {edit: func(w *quorum.SignedApproval) { w.Votes = w.Votes[:1] }, says: "has 1 of 2 approvals"},
		"quorum 1":  {edit: func(w *quorum.SignedApproval) { w.UserList.Quorum, w.Votes = 1, w.Votes[:1] }, says: "quorum of 1"},
		"quorum of others": {
			edit: func(w *quorum.SignedApproval) {
				w.UserList.Quorum = 3
				w.Votes = append(w.Votes, c.vote(2, w.Proposal, 9))
			}, says: "not those in force",
		},
		"own roster": {edit: func(w *quorum.SignedApproval) {
			w.UserList = stranger.userList
			w.Votes = []quorum.VoteRecord{stranger.vote(0, w.Proposal, 3), stranger.vote(1, w.Proposal, 4)}
		}, says: "not those in force"},
		"roster without one": {edit: func(w *quorum.SignedApproval) {
			w.UserList.Officers = w.UserList.Officers[:2]
		}, says: "not those in force"},
		"twin on the roster": {
			edit: func(w *quorum.SignedApproval) {
				w.UserList.Officers = append(slices.Clone(w.UserList.Officers), twin)
			}, says: "same name or key twice",
		},
		"same vote twice": {edit: func(w *quorum.SignedApproval) { w.Votes[1] = w.Votes[0]; w.Votes[1].Leaf = 5 }, says: "approved twice"},
		"same key, other name": {edit: func(w *quorum.SignedApproval) {
			w.Votes[1] = w.Votes[0]
			w.Votes[1].Officer, w.Votes[1].Leaf = "bob", 5
		}, says: "has this key in the list of users"},
		"signed again": {edit: func(w *quorum.SignedApproval) { w.Votes[1] = c.vote(0, w.Proposal, 5) }, says: "approved twice"},
		"requester":    {edit: func(w *quorum.SignedApproval) { w.Votes[1] = c.vote(2, w.Proposal, 5) }, says: "cannot approve it"},
		"stranger": {
			edit: func(w *quorum.SignedApproval) {
				w.Votes[1] = stranger.vote(0, w.Proposal, 5)
			}, says: "has this key in the list of users",
		},
		"rejection": {
			edit: func(w *quorum.SignedApproval) {
				w.Votes[1].Signature = must(c.keys[1].SignVote(quorum.Reject, w.Proposal))
			}, says: "not by officer bob",
		},
		"said rejection": {edit: func(w *quorum.SignedApproval) { w.Votes[1].Decision = quorum.Reject }, says: "did not approve"},
		"request as vote": {
			edit: func(w *quorum.SignedApproval) {
				w.Votes[1].Signature = must(c.keys[1].SignVote(quorum.Request, w.Proposal))
			}, says: "not by officer bob",
		},
		"flipped bit":      {edit: func(w *quorum.SignedApproval) { w.Votes[0].Signature[9] ^= 1 }, says: "not by officer ada"},
		"no signature":     {edit: func(w *quorum.SignedApproval) { w.Votes[0].Signature = nil }, says: "not by officer ada"},
		"leaves backwards": {edit: func(w *quorum.SignedApproval) { w.Votes[0].Leaf, w.Votes[1].Leaf = 5, 3 }, says: "must increase"},
		"one leaf":         {edit: func(w *quorum.SignedApproval) { w.Votes[0].Leaf = 5 }, says: "must increase"},
		"other proposal":   {edit: func(w *quorum.SignedApproval) { w.Proposal = fresh().Proposal }, says: "not by officer ada"},
		"cut proposal":     {edit: func(w *quorum.SignedApproval) { w.Proposal = w.Proposal[:40] }, says: "invalid proposal"},
		"one bad of three": {edit: func(w *quorum.SignedApproval) { w.Votes = append(w.Votes, w.Votes[1]) }, says: "approved twice"},
		"other ledger":     {led: audit.LedgerID{8}, says: "belongs to audit log"},
		"too early":        {at: time.Unix(1789999999, 0), says: "is valid from"},
		"the last second":  {at: time.Unix(1790003600, 0), says: "is valid from"},
		"old policy":       {of: func(p *quorum.Proposal) { p.Policy[0]++ }, says: "another policy"},
		"old roster":       {of: func(p *quorum.Proposal) { p.UserList[0]++ }, says: "not those in force"},
	} {
		t.Run(name, func(t *testing.T) {
			w := fresh()
			if x.of != nil {
				w = make3(x.of)
			}
			if x.edit != nil {
				x.edit(w)
			}

			at, led := now, ledger
			if !x.at.IsZero() {
				at = x.at
			}
			if x.led != (audit.LedgerID{}) {
				led = x.led
			}

			acts, _, err := w.Check(led, c.userList.Digest(), at)
			if !errors.Is(err, quorum.ErrNotGranted) || !strings.Contains(err.Error(), x.says) || acts != nil {
				t.Errorf("%v %v; want %q", acts, err, x.says)
			}
		})
	}
	if _, _, err := (*quorum.SignedApproval)(nil).Check(ledger, c.userList.Digest(), now); !errors.Is(err, quorum.ErrNotGranted) {
		t.Errorf("nil: %v", err)
	}
}

func TestCheckUserList(t *testing.T) {
	c := newCollege(2, "ada", "bob")
	first := c.userList.Digest()
	if _, err := (admin.History{Base: c.userList}).CheckChain(first); err != nil {
		t.Error(err)
	}

	lowered := quorum.UserList{Officers: c.userList.Officers, Quorum: 1}
	for name, r := range map[string]quorum.UserList{
		"no officers": {}, "a lowered quorum": lowered, "other officers": newCollege(2, "eve", "mal").userList,
	} {
		_, err := (admin.History{Base: r}).CheckChain(first)
		expect.ErrorIs(t, "CheckChain with "+name, err, audit.ErrTampered)
	}

	expect.Error(t, "Check of a lowered quorum", lowered.Check(), "a quorum of 1 of 2 officers is not possible")
}
