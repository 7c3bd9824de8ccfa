package statelog

import (
	"path/filepath"
	"testing"

	"chancery/admin/quorum"
	"chancery/hsmstore/internal/officertest"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/spentapprovals"
	"chancery/test/kit/expect"
)

// foundedNode returns a signer that knows the officers.
func foundedNode(t *testing.T, officers *officertest.Officers) (node, protocol.UserListChain) {
	chain := protocol.NewUserListChain(officers.Ledger, officers.UserList.Digest(), nil)
	n := newNode(t)
	check(t, n.found(protocol.Delivery{UserListChain: chain}))
	return n, chain
}

func TestSignerAcceptsOnlyApprovalsForItsOwnLog(t *testing.T) {
	officers := officertest.New(t)
	n, chain := foundedNode(t, officers)
	setup := protocol.Setup{Journal: filepath.Join(n.folder.Journals(), "m1"), Folder: n.folder, Guard: &protocol.Guard{}}
	m := protocol.Approval{Acts: []string{"act"}, Session: "one", UserListChain: chain}

	_, err := Accept(setup, m, officers.Now)
	expect.Error(t, "no approval", err, "needs the officers' signed approval")

	m.SignedApproval = officers.SignedApproval(t, 1, "act")
	_, err = Accept(setup, m, officers.Now)
	expect.Error(t, "an approval that the audit log has not granted", err, "has no grant")

	granted := spentapprovals.Request{State: spentapprovals.Granted}
	check(t, spentapprovals.Of(n.folder).SetRequest(quorum.ProposalHash(m.SignedApproval.Proposal), granted))
	_, err = Accept(setup, m, officers.Now)
	expect.Outcome(t, "its own log", err, "")

	officers.Ledger[0]++
	m.Ledger = quorum.HexHash(officers.Ledger)
	m.SignedApproval = officers.SignedApproval(t, 2, "act")
	_, err = Accept(setup, m, officers.Now)
	expect.Error(t, "another log with the same officers", err, "the signer serves audit log")
}

func TestApprovedActIsCarriedOutOnce(t *testing.T) {
	path := userListAccount(t)
	use := func(proposal, act string) error {
		a, err := Read(path)
		check(t, err)
		return a.UseOnce(&quorum.SignedApproval{Proposal: []byte(proposal)}, act)
	}

	expect.Outcome(t, "the first use", use("one", "a"), "")
	expect.Outcome(t, "another act", use("one", "b"), "")
	expect.Outcome(t, "another approval", use("two", "a"), "")
	expect.Error(t, "the second use", use("one", "a"), "already carried out")
}

func TestSignerRefusesTermsThatItCannotRead(t *testing.T) {
	officers := officertest.New(t)
	for parameters, reason := range map[string]string{`{}`: "", `{"terms":{"unknown":1}}`: "cannot read them"} {
		n, chain := foundedNode(t, officers)
		p, err := quorum.DecodeProposal(officers.SignedApproval(t, 1, "act").Proposal)
		check(t, err)
		p.Parameters = quorum.ParametersDigest([]byte(parameters))

		r := quorum.Resolution{SignedApproval: *officers.Signed(t, p), Parameters: []byte(parameters)}
		expect.Outcome(t, parameters, n.receive(protocol.Delivery{UserListChain: chain, Resolutions: []quorum.Resolution{r}}), reason)
	}
}
