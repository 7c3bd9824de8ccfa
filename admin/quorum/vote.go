package quorum

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/audit/logformat"
)

// Decision is what an officer's signature says about a proposal.
type Decision uint8

// The decisions. They appear in what is signed and never change.
const (
	Request Decision = 0 // an officer asks; it only authenticates the requester
	Approve Decision = 1
	Reject  Decision = 2
)

var decisionNames = [...]string{"request", "approve", "reject"}

func (d Decision) String() string {
	if int(d) < len(decisionNames) {
		return decisionNames[d]
	}
	return fmt.Sprintf("decision(%d)", uint8(d))
}

// ParseVote reads the word of a vote, "approve" or "reject".
func ParseVote(s string) (Decision, error) {
	switch s {
	case Approve.String():
		return Approve, nil
	case Reject.String():
		return Reject, nil
	}
	return 0, fmt.Errorf("unknown decision; allowed: approve, reject")
}

// ApprovalDigest is D = H("approval", decision u8 ‖ proposal) (docs/reference/encodings.md, D).
func ApprovalDigest(d Decision, proposal []byte) [32]byte {
	return logformat.Digest("approval", append([]byte{byte(d)}, proposal...))
}

// VoteText returns the text that an officer's CLI key signs (docs/reference/encodings.md, CLI vote).
func VoteText(d Decision, proposal []byte) []byte {
	digest := ApprovalDigest(d, proposal)
	return []byte("chancery/approval/v1\n" + hex.EncodeToString(digest[:]) + "\n")
}

// VerifyVote checks that the officer's key with this SPKI signed a decision about a proposal. A CLI key signs [VoteText], and a
// passkey signs an [Assertion] whose challenge is [ApprovalDigest].
//
// ECDSA signatures are malleable: anyone can turn one into a second valid one. So votes are counted by officer, never by
// signature.
func (r UserList) VerifyVote(o Officer, spki []byte, d Decision, proposal, signature []byte) error {
	if !o.Holds(spki) {
		return fmt.Errorf("the key does not belong to officer %s", o.Name)
	}

	// Every key of an officer but the CLI key is a passkey.
	if !bytes.Equal(spki, o.SPKI) {
		a, err := DecodeAssertion(signature)
		if err == nil {
			err = a.Verify(spki, r.RPID, r.Origins, ApprovalDigest(d, proposal))
		}
		if err != nil {
			return fmt.Errorf("the passkey of officer %s did not sign %q of exactly this request: %w", o.Name, d, err)
		}
		return nil
	}

	pub, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return fmt.Errorf("officer %s: %w", o.Name, err)
	}

	key, ok := pub.(*ecdsa.PublicKey)
	sum := sha256.Sum256(VoteText(d, proposal))
	if !ok || !ecdsa.VerifyASN1(key, sum[:], signature) {
		return fmt.Errorf("the signature is not by officer %s over %q of exactly this request", o.Name, d)
	}

	return nil
}

// VerifyBallot finds the key that signed a ballot, verifies the vote with it, and returns its SPKI. The key is the passkey with
// the given ID, or the officer's CLI key if there is no ID.
func (r UserList) VerifyBallot(o Officer, passkey []byte, d Decision, proposal, signature []byte) (spki []byte, err error) {
	spki = o.SPKI
	if passkey != nil {
		holder, k, ok := r.ByPasskey(passkey)
		if !ok || holder.Name != o.Name {
			return nil, fmt.Errorf("the passkey does not belong to officer %s", o.Name)
		}
		spki = k.SPKI
	}

	if spki == nil {
		return nil, fmt.Errorf("officer %s has no CLI key", o.Name)
	}

	return spki, r.VerifyVote(o, spki, d, proposal, signature)
}

// DecidingVotes returns the earliest approvals that together reach the quorum, if any.
func (r UserList) DecidingVotes(approvals []VoteRecord) ([]VoteRecord, bool) {
	for n := range len(approvals) {
		if r.checkApprovals(approvals[:n+1]) == nil {
			return approvals[:n+1], true
		}
	}
	return nil, false
}

// checkApprovals returns nil if these approvals reach the quorum, and otherwise what is missing. It counts each officer once, and does
// not verify their signatures.
func (r UserList) checkApprovals(approvals []VoteRecord) error {
	var names []string
	cli := 0
	for _, v := range approvals {
		if slices.Contains(names, v.Officer) {
			continue
		}
		names = append(names, v.Officer)
		if o, ok := r.Officer(v.Officer); ok && bytes.Equal(o.SPKI, v.SPKI) {
			cli++
		}
	}

	return r.checkQuorum(names, cli)
}

// Fingerprint returns what users compare before they sign: all of [ApprovalDigest] for an approval, in eight groups of eight hex digits.
// Console and command line show the same.
func Fingerprint(proposal []byte) string {
	d := ApprovalDigest(Approve, proposal)
	groups := make([]string, 8)
	for i := range groups {
		groups[i] = hex.EncodeToString(d[i*4 : i*4+4])
	}
	return strings.Join(groups, " ")
}

// GrantHash returns H("grant", H("proposal", proposal) ‖ vote entry indexes u64, ascending) (docs/reference/encodings.md, grant).
func GrantHash(proposal [32]byte, votes []uint64) [32]byte {
	return logformat.Digest("grant", append(proposal[:], VoteIndexes(votes)...))
}

// VoteIndexes returns the value of TagVotes.
func VoteIndexes(votes []uint64) []byte {
	var b []byte
	for _, v := range votes {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}
