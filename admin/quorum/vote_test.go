package quorum_test

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"

	"chancery/admin/quorum"
	"chancery/audit/logformat"
	"chancery/test/kit/expect"
)

// passkeyApproval returns the WebAuthn assertion with which a user approves a proposal. The user's passkey signs it after a change.
func passkeyApproval(name string, proposal []byte, change func(*quorum.Assertion)) []byte {
	const presentAndVerified = 0x05
	challenge := quorum.ApprovalDigest(quorum.Approve, proposal)
	relyingParty := sha256.Sum256([]byte("ca.example"))
	a := quorum.Assertion{
		AuthenticatorData: append(relyingParty[:], presentAndVerified, 0, 0, 0, 1),
		ClientDataJSON: fmt.Appendf(nil, `{"type":"webauthn.get","origin":"https://ca.example","crossOrigin":false,"challenge":%q}`,
			base64.RawURLEncoding.EncodeToString(challenge[:])),
	}
	change(&a)

	clientData := sha256.Sum256(a.ClientDataJSON)
	a.Signature = signAs(name+"'s phone", slices.Concat(a.AuthenticatorData, clientData[:]))
	return a.Encode()
}

func unchanged(*quorum.Assertion) {}

func TestPasskeyVoteIsBoundToTheRequestAndTheSite(t *testing.T) {
	userList := newUserList()
	proposal := []byte("proposal")
	vote := func(change func(*quorum.Assertion)) []byte { return passkeyApproval("ada", proposal, change) }
	replacing := func(from, to string) []byte {
		return vote(func(a *quorum.Assertion) {
			a.ClientDataJSON = bytes.Replace(a.ClientDataJSON, []byte(from), []byte(to), 1)
		})
	}

	for _, c := range []struct {
		name      string
		signature []byte
		reason    string
	}{
		{"unchanged", vote(unchanged), ""},
		{"another request", passkeyApproval("ada", []byte("other"), unchanged), "different challenge"},
		{"another passkey", passkeyApproval("bob", proposal, unchanged), "does not verify"},
		{"a registration", replacing(".get", ".create"), "it is of type"},
		{"another origin", replacing("ca.example", "ca.example.lab"), "comes from the origin"},
		{"a frame", replacing("false", "true"), "comes from the origin"},
		{"trailing data", replacing("}", "}{}"), "not valid JSON"},
		{"too long", replacing("}", strings.Repeat(" ", 8<<10)+"}"), "at most 8192"},
		{"a fourth item", logformat.EncodeList(append(must(logformat.ParseList(vote(unchanged))), []byte("x"))...), "not an assertion"},
		{"another relying party", vote(func(a *quorum.Assertion) { a.AuthenticatorData[0]++ }), "relying party other"},
		{"no counter", vote(func(a *quorum.Assertion) { a.AuthenticatorData = a.AuthenticatorData[:33] }), "relying party other"},
		{"user not verified", vote(func(a *quorum.Assertion) { a.AuthenticatorData[32] = 0x01 }), "did not verify its user"},
		{"user not present", vote(func(a *quorum.Assertion) { a.AuthenticatorData[32] = 0x04 }), "did not verify its user"},
	} {
		_, err := userList.VerifyBallot(userList.Officers[0], []byte("ada"), quorum.Approve, proposal, c.signature)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestOfficersVoteOnlyWithTheirOwnKeys(t *testing.T) {
	userList := newUserList()
	ada := userList.Officers[0]
	bob := userList.Officers[1]
	passkey := bob.Passkeys[0]
	proposal := []byte("proposal")
	signature := passkeyApproval("bob", proposal, unchanged)

	expect.Outcome(t, "bob's key for bob", userList.VerifyVote(bob, passkey.SPKI, quorum.Approve, proposal, signature), "")
	expect.Error(t, "bob's key for ada", userList.VerifyVote(ada, passkey.SPKI, quorum.Approve, proposal, signature), "does not belong")

	_, err := userList.VerifyBallot(ada, passkey.ID, quorum.Approve, proposal, signature)
	expect.Error(t, "bob's passkey ID for ada", err, "the passkey does not belong")

	bob.SPKI = nil
	_, err = userList.VerifyBallot(bob, nil, quorum.Approve, proposal, signAs("bob", quorum.VoteText(quorum.Approve, proposal)))
	expect.Error(t, "a removed CLI key", err, "has no CLI key")
}

func TestPasskeyDoesNotCountAsACLIVote(t *testing.T) {
	for needed, reason := range map[int]string{1: "", 2: "1 approvals by a CLI key"} {
		userList := newUserList()
		userList.CLI = needed
		w := approve(userList, proposalFor(userList), "ada", "bob")
		w.Votes[1].SPKI = userList.Officers[1].Passkeys[0].SPKI
		w.Votes[1].Signature = passkeyApproval("bob", w.Proposal, unchanged)

		_, _, err := w.Check(ledger, userList.Digest(), now)
		expect.Outcome(t, fmt.Sprint(needed, " CLI votes needed"), err, reason)
	}
}

func TestPasskeyVoteNeedsARelyingParty(t *testing.T) {
	userList := newUserList()
	userList.RPID = ""
	empty := sha256.Sum256(nil)
	signature := passkeyApproval("ada", nil, func(a *quorum.Assertion) { copy(a.AuthenticatorData, empty[:]) })

	_, err := userList.VerifyBallot(userList.Officers[0], []byte("ada"), quorum.Approve, nil, signature)
	expect.Error(t, "VerifyBallot", err, "comes from the origin")
}

func TestCLIVoteNeedsAnECDSAKey(t *testing.T) {
	userList := newUserList()
	ada := userList.Officers[0]
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	ada.SPKI = must(x509.MarshalPKIXPublicKey(key.Public()))

	_, err := userList.VerifyBallot(ada, nil, quorum.Approve, nil, signAs("ada", quorum.VoteText(quorum.Approve, nil)))
	expect.Error(t, "VerifyBallot", err, "not by officer ada")
}

func TestVoteByAnUnreadableKeyIsRefused(t *testing.T) {
	userList := newUserList()
	ada := userList.Officers[0]
	ada.SPKI = []byte("x")
	ada.Passkeys[0].SPKI = []byte("y")
	signature := passkeyApproval("ada", nil, unchanged)

	expect.Error(t, "the CLI key", userList.VerifyVote(ada, ada.SPKI, quorum.Approve, nil, signature), "officer ada: asn1")
	expect.Error(t, "the passkey", userList.VerifyVote(ada, ada.Passkeys[0].SPKI, quorum.Approve, nil, signature), "passkey: asn1")
}

func TestDecisionsHaveNames(t *testing.T) {
	expect.Equal(t, "the names", fmt.Sprint([]quorum.Decision{0, 1, 2, 3}), "[request approve reject decision(3)]")
}
