package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// SignedApproval is a proposal together with the officers' signatures on it. It approves what must be done while no server runs to collect
// votes: a restore, which the predecessor's officers sign, or a recovery or a replacement of HSMs, which this audit log's officers sign.
type SignedApproval struct {
	Leaf        uint64    // index of the entry that carries it
	At          time.Time // the time of that entry
	Predecessor []byte    // for a restore, entry 0 of the predecessor
	Proposal    []byte
	Votes       [][]byte // each is the SHA-256 of an officer's SPKI ‖ signature
}

// UsedInTime reports whether the signed approval was used within its validity period.
func (w *SignedApproval) UsedInTime() bool {
	seconds := func(tag uint16) int64 {
		if b := ProposalField(w.Proposal, tag); len(b) == 8 {
			return int64(binary.BigEndian.Uint64(b))
		}
		return -1
	}

	begun := w.At.Unix() >= seconds(ProposalNotBefore)
	expired := w.At.Unix() > seconds(ProposalExpires)+int64(signedApprovalSlack/time.Second)
	return begun && !expired
}

// CheckVotes checks that enough distinct officers approved exactly this proposal.
func (w *SignedApproval) CheckVotes(e Electorate) error {
	var approved []string
	cliVotes := 0
	for _, v := range w.Votes {
		if len(v) <= 32 {
			return violate(w.Leaf, "a vote of its signed approval cannot be read")
		}

		officer, cli, err := e.Signer([32]byte(v[:32]), DecisionApprove, w.Proposal, v[32:])
		if err != nil {
			return violate(w.Leaf, "a vote of its signed approval is not from an officer, or is a duplicate")
		}

		// An officer may have several keys, so duplicates are found by name. Nobody can approve their own request.
		duplicate := slices.Contains(approved, officer)
		isRequester := e.Asked(string(ProposalField(w.Proposal, ProposalRequester)), officer)
		if duplicate || isRequester {
			return violate(w.Leaf, "a vote of its signed approval is not from an officer, or is a duplicate")
		}

		approved = append(approved, officer)
		if cli {
			cliVotes++
		}
	}

	if err := e.Enough(approved, cliVotes); err != nil {
		return violate(w.Leaf, "its signed approval has too few votes: %v", err)
	}

	return nil
}

// signedApprovalSlack is how long after its expiry a signed approval may still be recorded: it is checked when the restore begins.
const signedApprovalSlack = time.Hour

// RecoverySignedApproval reads the signed approval in the entry l of a recovery. It checks that the approval is for this audit log and user
// list, and for continuing from exactly the entries before index, whose tree has the given root. The caller must still call
// [SignedApproval.CheckVotes]. An error is a [*Violation].
func RecoverySignedApproval(index uint64, l Leaf, ledger LedgerID, root, userList [32]byte) (*SignedApproval, error) {
	known, _ := l.Uint(TagKnown)
	common, _ := l.Uint(TagCommon)
	if common > index {
		return nil, violate(index, "it gives up nothing")
	}
	return readSignedApproval(index, l, ledger, userList, "recover-ledger", fmt.Sprintf("%d %x %d %d", index, root, common, known))
}

// ReplacementSignedApproval is [RecoverySignedApproval] for an OpReplace leaf. It also checks that the officers named the leaf's checkpoint
// key.
func ReplacementSignedApproval(index uint64, l Leaf, ledger LedgerID, root, userList [32]byte) (*SignedApproval, error) {
	spki, _ := l.Get(TagSPKI)
	return readSignedApproval(index, l, ledger, userList, "replace-hsms", fmt.Sprintf("%d %x %x", index, root, sha256.Sum256(spki)))
}

// StateWithRecovery is the TagState of a replacement that the officers signed together with a recovery.
//
// The entry of a recovery holds their signatures, so they cannot sign the tree that follows it at the same time. The replacement
// therefore names the tree that the recovery names, and its entry must come directly after the recovery's.
const StateWithRecovery = "with-recovery"

// ReplacesWithRecovery reports whether the entry is a replacement with [StateWithRecovery].
func (l Leaf) ReplacesWithRecovery() bool {
	state, _ := l.Get(TagState)
	return l.Op == OpReplace && string(state) == StateWithRecovery
}

// readSignedApproval reads the signed approval in an entry, and checks everything but its signatures. The proposal must be for action, and
// contain the act that consists of action and words.
func readSignedApproval(index uint64, l Leaf, ledger LedgerID, userList [32]byte, action, words string) (*SignedApproval, error) {
	list, _ := l.Get(TagWarrant)
	items, err := ParseList(list)
	hasProposalAndVote := err == nil && len(items) >= 2
	if !hasProposalAndVote {
		return nil, violate(index, "its signed approval cannot be read")
	}

	w := &SignedApproval{Leaf: index, At: l.Time, Proposal: items[0], Votes: items[1:]}

	acts, err := ParseList(ProposalField(w.Proposal, ProposalActs))
	sameAction := string(ProposalField(w.Proposal, ProposalAction)) == action
	hasAct := err == nil && slices.ContainsFunc(acts, func(act []byte) bool { return string(act) == action+" "+words })
	sameLedger := bytes.Equal(ProposalField(w.Proposal, ProposalLedger), ledger[:])
	sameUserList := bytes.Equal(ProposalField(w.Proposal, ProposalUserList), userList[:])

	// A grant is a hash over the proposal and the indexes of its votes. These votes have no entries, so they count from 0.
	hash := Digest("proposal", w.Proposal)
	preimage := hash[:]
	for i := range w.Votes {
		preimage = binary.BigEndian.AppendUint64(preimage, uint64(i))
	}
	grant, _ := l.Hash(TagGrant)

	switch {
	case !sameAction || !hasAct:
		return nil, violate(index, "its signed approval is for something else, not for continuing from the entries before it")
	case !sameLedger || !sameUserList:
		return nil, violate(index, "its signed approval is for another audit log or other officers")
	case !w.UsedInTime():
		return nil, violate(index, "its signed approval was not in force")
	case Digest("grant", preimage) != grant:
		return nil, violate(index, "its grant is not that of its signed approval")
	}

	return w, nil
}

// GenesisGrant returns the grant of entry 0, which no officer voted for.
func GenesisGrant(acts []byte) [32]byte {
	proposal := Digest("proposal", acts)
	return Digest("grant", proposal[:])
}

// The tags of those fields of a proposal that verifiers read. Package admin encodes proposals; see docs/reference/encodings.md.
const (
	ProposalLedger     = 1 // the ledger ID
	ProposalAction     = 2
	ProposalParameters = 3 // digest of the parameters
	ProposalActs       = 4 // list of the acts that it would allow
	ProposalUserList   = 6 // digest of the user list that decides
	ProposalRequester  = 7
	ProposalNotBefore  = 9  // u64: seconds since 1970
	ProposalExpires    = 10 // u64: seconds since 1970
)

// ProposalField returns the value of one field of an encoded proposal, or nil. Each field is tag u16 ‖ length u32 ‖ value.
func ProposalField(proposal []byte, tag uint16) []byte {
	for b := proposal; len(b) >= 6; {
		n := uint64(binary.BigEndian.Uint32(b[2:]))
		if uint64(len(b)-6) < n {
			return nil
		}
		if binary.BigEndian.Uint16(b) == tag {
			return b[6 : 6+n]
		}
		b = b[6+n:]
	}

	return nil
}

// DecisionRequest and the following are the values of TagDecision.
const (
	DecisionRequest = 0
	DecisionApprove = 1
	DecisionReject  = 2
)
