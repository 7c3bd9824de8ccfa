package quorum_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

var (
	ledger = logformat.LedgerID{1}
	now    = time.Date(2030, 6, 1, 12, 0, 0, 0, time.UTC)
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// keyOf derives a test key from a name.
func keyOf(name string) *ecdsa.PrivateKey {
	scalar := sha256.Sum256([]byte(name))
	return must(ecdsa.ParseRawPrivateKey(elliptic.P256(), scalar[:]))
}

func spkiOf(name string) []byte { return must(x509.MarshalPKIXPublicKey(keyOf(name).Public())) }

func signAs(name string, message []byte) []byte {
	return must(crypto.SignMessage(keyOf(name), rand.Reader, message, crypto.SHA256))
}

// user has a CLI key and a passkey.
func user(name string, role rbac.Role) quorum.Officer {
	return quorum.Officer{
		Name:     name,
		SPKI:     spkiOf(name),
		Passkeys: []quorum.Passkey{{ID: []byte(name), SPKI: spkiOf(name + "'s phone")}},
		Roles:    []rbac.Assignment{{Role: role}},
	}
}

// newUserList needs two of ada, bob and cy. The administrator eve does not vote.
func newUserList() quorum.UserList {
	return quorum.UserList{
		Version: 1,
		Quorum:  2,
		RPID:    "ca.example",
		Origins: []string{"https://ca.example"},
		Officers: []quorum.Officer{
			user("ada", rbac.CryptoOfficer), user("bob", rbac.CryptoOfficer), user("cy", rbac.CryptoOfficer),
			user("eve", rbac.Administrator),
		},
	}
}

func proposalFor(r quorum.UserList) quorum.Proposal {
	return quorum.Proposal{
		Ledger:     ledger,
		Action:     "generate-key",
		Parameters: quorum.ParametersDigest([]byte("{}")),
		Acts:       []string{"generate-key a"},
		Policy:     r.PolicyDigest(),
		UserList:   r.Digest(),
		Requester:  quorum.AdminToken,
		NotBefore:  now.Add(-time.Hour),
		Expires:    now.Add(time.Hour),
	}
}

func approve(r quorum.UserList, p quorum.Proposal, voters ...string) quorum.SignedApproval {
	w := quorum.SignedApproval{UserList: r, Proposal: must(p.Encode())}
	for i, name := range voters {
		w.Votes = append(w.Votes, quorum.VoteRecord{
			Officer:   name,
			SPKI:      spkiOf(name),
			Decision:  quorum.Approve,
			Signature: signAs(name, quorum.VoteText(quorum.Approve, w.Proposal)),
			Leaf:      uint64(i + 1),
		})
	}
	return w
}

func TestApprovalIsBoundToItsCAAndPeriod(t *testing.T) {
	userList := newUserList()

	for _, c := range []struct {
		name   string
		change func(*quorum.Proposal)
		reason string
	}{
		{"valid from now", func(p *quorum.Proposal) { p.NotBefore = now }, ""},
		{"not yet valid", func(p *quorum.Proposal) { p.NotBefore = now.Add(time.Second) }, "the proposal is valid from"},
		{"expired", func(p *quorum.Proposal) { p.Expires = now }, "the proposal is valid from"},
		{"another CA", func(p *quorum.Proposal) { p.Ledger[0]++ }, "belongs to audit log"},
		{"other officers", func(p *quorum.Proposal) { p.UserList[0]++ }, "not those in force"},
		{"another policy", func(p *quorum.Proposal) { p.Policy[0]++ }, "another policy"},
		{"a voter's request", func(p *quorum.Proposal) { p.Requester = "officer:bob" }, "bob is the requester"},
		{"a voter's service account", func(p *quorum.Proposal) { p.Requester = "machine:ci/officer:bob" }, "bob is the requester"},
	} {
		p := proposalFor(userList)
		c.change(&p)
		w := approve(userList, p, "ada", "bob")
		_, _, err := w.Check(ledger, userList.Digest(), now)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestApprovalNeedsAQuorumOfDistinctVoters(t *testing.T) {
	panel := &quorum.Panel{People: []string{"bob", "cy"}, Need: 2}
	group := []quorum.Group{{Name: "security", Quorum: 1, Members: []string{"cy"}}}

	for _, c := range []struct {
		voters string
		panel  *quorum.Panel
		groups []quorum.Group
		reason string
	}{
		{voters: "ada bob"},
		{voters: "ada", reason: "has 1 of 2 approvals"},
		{voters: "ada ada", reason: "approved twice"},
		{voters: "ada eve", reason: `no voting officer "eve"`},
		{voters: "ada mallory", reason: `no voting officer "mallory"`},
		{voters: "bob cy", panel: panel},
		{voters: "bob", panel: panel, reason: "has 1 of 2 approvals"},
		{voters: "bob ada", panel: panel, reason: `no voting officer "ada"`},
		{voters: "ada cy", groups: group},
		{voters: "ada bob", groups: group, reason: "0 approvals of group security"},
	} {
		userList := newUserList()
		userList.Groups = c.groups
		w := approve(userList, proposalFor(userList), strings.Fields(c.voters)...)
		_, err := w.CheckFor(c.panel, ledger, userList.Digest(), now)
		expect.Outcome(t, "the votes of "+c.voters, err, c.reason)
	}
}

func TestAlteredApprovalIsRefused(t *testing.T) {
	userList := newUserList()

	for _, c := range []struct {
		name   string
		change func(*quorum.SignedApproval)
		reason string
	}{
		{"unchanged", func(*quorum.SignedApproval) {}, ""},
		{"no proposal", func(w *quorum.SignedApproval) { w.Proposal = nil }, "invalid proposal"},
		{"a quorum of one", func(w *quorum.SignedApproval) { w.UserList.Quorum = 1 }, "is not possible"},
		{"a replaced officer", func(w *quorum.SignedApproval) { w.UserList.Officers[2].SPKI = spkiOf("mallory") }, "not those in force"},
		{"a rejection", func(w *quorum.SignedApproval) { w.Votes[1].Decision = quorum.Reject }, "did not approve"},
		{"a colleague's key", func(w *quorum.SignedApproval) { w.Votes[1].SPKI = w.Votes[0].SPKI }, "has this key"},
		{"a colleague's signature", func(w *quorum.SignedApproval) { w.Votes[1].Signature = w.Votes[0].Signature }, "not by officer bob"},
		{"one entry for both votes", func(w *quorum.SignedApproval) { w.Votes[1].Leaf = w.Votes[0].Leaf }, "must increase"},
	} {
		w := approve(newUserList(), proposalFor(userList), "ada", "bob")
		c.change(&w)
		_, _, err := w.Check(ledger, userList.Digest(), now)
		expect.Outcome(t, c.name, err, c.reason)
	}

	var missing *quorum.SignedApproval
	_, _, err := missing.Check(ledger, userList.Digest(), now)
	expect.ErrorIs(t, "no approval", err, quorum.ErrNotGranted)
}

func TestResolutionNeedsTheSignedParameters(t *testing.T) {
	userList := newUserList()
	w := approve(userList, proposalFor(userList), "ada", "bob")

	for _, c := range []struct {
		name               string
		signedApproval     quorum.SignedApproval
		parameters, reason string
	}{
		{"the signed parameters", w, "{}", ""},
		{"other parameters", w, `{"a":1}`, "not those that were signed"},
		{"no parameters", w, "", "not those that were signed"},
		{"one vote", approve(userList, proposalFor(userList), "ada"), "{}", "1 of 2 approvals"},
		{"no proposal", quorum.SignedApproval{UserList: userList}, "{}", "invalid proposal"},
	} {
		_, err := quorum.Resolution{SignedApproval: c.signedApproval, Parameters: []byte(c.parameters)}.Check(ledger, userList.Digest())
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestProposalLifetimeIsLimited(t *testing.T) {
	for lifetime, reason := range map[time.Duration]string{quorum.MaxLifetime: "", quorum.MaxLifetime + time.Second: "its lifetime"} {
		p := proposalFor(newUserList())
		p.Expires = p.NotBefore.Add(lifetime)
		_, err := p.Encode()
		expect.Outcome(t, lifetime.String(), err, reason)
	}
}

func TestRecoveryGivesUpOnlyTheApprovedRange(t *testing.T) {
	for size, want := range map[uint64]bool{5: false, 6: true, 9: true, 10: false} {
		expect.Equal(t, fmt.Sprint("GivesUp of size ", size), quorum.Recovery{Common: 5, Known: 9}.GivesUp(size), want)
	}
}

func TestEarlierApprovalCountsWhileItsVotersAreAQuorum(t *testing.T) {
	earlier := newUserList()
	w := approve(earlier, proposalFor(earlier), "ada", "bob")

	for reason, change := range map[string]func(*quorum.UserList){
		"":                        func(r *quorum.UserList) { r.Officers = r.Officers[:2] },
		"has 2 of 3 approvals":    func(r *quorum.UserList) { r.Quorum = 3 },
		`no voting officer "ada"`: func(r *quorum.UserList) { r.Officers = r.Officers[1:] },
	} {
		inForce := newUserList()
		change(&inForce)
		_, err := w.CheckUnder(inForce, nil, ledger)
		expect.Outcome(t, "CheckUnder", err, reason)
	}

	_, err := w.CheckUnder(earlier, nil, logformat.LedgerID{2})
	expect.Error(t, "CheckUnder in another CA", err, "belongs to audit log")
}
