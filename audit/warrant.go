package audit

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"
)

// Warrant is what the officers of a predecessor signed for a restore, or those of this
// ledger for a recovery or a replacement.
type Warrant struct {
	Leaf        uint64
	At          time.Time
	Predecessor []byte // its leaf 0; of a restore
	Proposal    []byte
	Votes       [][]byte // officer ‖ signature
}

// UsedInTime reports whether the warrant was used within its validity period.
func (w *Warrant) UsedInTime() bool {
	seconds := func(tag uint16) int64 {
		if b := ProposalField(w.Proposal, tag); len(b) == 8 {
			return int64(binary.BigEndian.Uint64(b))
		}
		return -1
	}
	return w.At.Unix() >= seconds(9) && w.At.Unix() <= seconds(10)+int64(warrantSlack/time.Second)
}

// CheckVotes checks that enough distinct officers approved exactly this proposal.
func (w *Warrant) CheckVotes(e Electorate) error {
	var approved []string
	n := 0
	for _, v := range w.Votes {
		if len(v) <= 32 {
			return violate(w.Leaf, "a vote of its warrant cannot be read")
		}

		officer, cli, err := e.Signer([32]byte(v[:32]), DecisionApprove, w.Proposal, v[32:])
		if err != nil || slices.Contains(approved, officer) || e.Asked(string(ProposalField(w.Proposal, 7)), officer) {
			return violate(w.Leaf, "a vote of its warrant is not from an officer, or is a duplicate")
		}
		approved = append(approved, officer)
		if cli {
			n++
		}
	}

	if err := e.Enough(approved, n); err != nil {
		return violate(w.Leaf, "its warrant has too few approvals: %v", err)
	}

	return nil
}

// warrantSlack is how long after its expiry a warrant may still be recorded: it is checked when the restore begins.
const warrantSlack = time.Hour

// RecoveryWarrant reads the warrant in the leaf that begins a recovery, and checks that it is for continuing
// from exactly the entries before index, whose tree has this root, under this roster. The caller still has to
// check its votes. An error is a [*Violation].
func RecoveryWarrant(index uint64, l Leaf, ledger LedgerID, root, roster [32]byte) (*Warrant, error) {
	known, _ := l.Uint(TagKnown)
	common, _ := l.Uint(TagCommon)
	if common > index {
		return nil, violate(index, "it gives up nothing")
	}
	return fileWarrant(index, l, ledger, roster, "recover-ledger", fmt.Sprintf("%d %x %d %d", index, root, common, known))
}

// ReplacementWarrant is [RecoveryWarrant] for an OpReplace leaf. It also checks that the officers named the leaf's checkpoint key.
func ReplacementWarrant(index uint64, l Leaf, ledger LedgerID, root, roster [32]byte) (*Warrant, error) {
	spki, _ := l.Get(TagSPKI)
	return fileWarrant(index, l, ledger, roster, "replace-hsms", fmt.Sprintf("%d %x %x", index, root, sha256.Sum256(spki)))
}

// fileWarrant reads a warrant that was signed without a server, and requires the act of the action with these words.
func fileWarrant(index uint64, l Leaf, ledger LedgerID, roster [32]byte, action, words string) (*Warrant, error) {
	list, _ := l.Get(TagWarrant)
	items, err := ParseList(list)
	if err != nil || len(items) < 2 {
		return nil, violate(index, "its warrant cannot be read")
	}

	w := &Warrant{Leaf: index, At: l.Time, Proposal: items[0], Votes: items[1:]}
	acts, err := ParseList(ProposalField(w.Proposal, 4))
	hash := Digest("proposal", w.Proposal)
	places := hash[:]
	for i := range w.Votes {
		places = binary.BigEndian.AppendUint64(places, uint64(i))
	}

	grant, _ := l.Hash(TagGrant)
	switch {
	case err != nil || string(ProposalField(w.Proposal, 2)) != action ||
		!slices.ContainsFunc(acts, func(act []byte) bool { return string(act) == action+" "+words }):
		return nil, violate(index, "its warrant is for something else, not for continuing from the entries before it")
	case !bytes.Equal(ProposalField(w.Proposal, 1), ledger[:]) || !bytes.Equal(ProposalField(w.Proposal, 6), roster[:]):
		return nil, violate(index, "its warrant is for another ledger or other officers")
	case !w.UsedInTime():
		return nil, violate(index, "its warrant was not in force")
	case Digest("grant", places) != grant:
		return nil, violate(index, "its grant is not that of its warrant")
	}

	return w, nil
}

// GenesisGrant returns the grant of leaf 0, which no officer voted for.
func GenesisGrant(acts []byte) [32]byte {
	proposal := Digest("proposal", acts)
	return Digest("grant", proposal[:])
}

// ProposalField returns the value of a tag of a proposal: u16 tag ‖ u32 length ‖ value, each.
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
