package admin

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin/quorum"
	"chancery/audit"
)

// ReplaceParameters are the parameters of [ReplaceHSMs].
type ReplaceParameters struct {
	Size uint64 `json:"entries"`
	Root string `json:"root"` // of these, hex

	// WithRecovery says that a recovery comes first. It continues from the same entries; see [audit.StateWithRecovery].
	WithRecovery bool `json:"with_recovery,omitempty"`
	// Unread is the history that could not be verified, because the archive does not have it.
	Unread []string `json:"history_not_read,omitempty"`

	HSM        string `json:"member"`    // the token's name from now on
	Recipient  string `json:"recipient"` // its name as a backup HSM
	Designated bool   `json:"designated"`
	Serial     string `json:"serial"`

	Lost []RemoveParameters `json:"lost_members"`

	Checkpoint OwnKey `json:"checkpoint_key"`
	Probe      OwnKey `json:"probe_key"`

	Keys    int      `json:"keys"`        // the number of keys that are unwrapped
	Wrapped string   `json:"keys_sha256"` // digest of these, hex
	NotBack []string `json:"does_not_come_back,omitempty"`
}

// OwnKey is a key that was generated on a token before the officers decide that it joins.
type OwnKey struct {
	Name       string   `json:"name"`
	Algorithm  string   `json:"algorithm"`
	ID         string   `json:"cka_id"` // hex
	SPKI       []byte   `json:"spki"`   // DER
	Attributes []string `json:"attributes"`
}

// Acts returns the acts that the officers grant with these parameters.
func (p ReplaceParameters) Acts() ([]string, error) {
	root, rootOK := quorum.ParseHash(p.Root)
	wrapped, wrappedOK := quorum.ParseHash(p.Wrapped)
	if !rootOK || !wrappedOK {
		return nil, errors.New("root and keys_sha256 must be 64 hex digits each")
	}

	acts := []string{
		quorum.ReplaceAct(p.Size, root, p.Checkpoint.SPKI),
		quorum.RestoreAct(wrapped),
		quorum.AddHSMAct(p.HSM, p.Serial, ""),
		quorum.GenerateKeyAct(p.Checkpoint.Name, audit.PurposeCheckpoint.String(), p.Checkpoint.Algorithm, nil, p.HSM),
		quorum.GenerateKeyAct(p.Probe.Name, audit.PurposeProbe.String(), p.Probe.Algorithm, nil, p.HSM),
	}
	if p.Designated {
		acts = append(acts, quorum.RemoveRecipientAct(p.Recipient, p.Serial))
	}

	for _, m := range p.Lost {
		acts = append(acts, quorum.RemoveHSMAct(m.Name, m.Serial))
	}

	return acts, nil
}

// Replacement shows, to someone who has only entry 0, which checkpoint key the officers named when they replaced lost HSMs. No earlier key
// can vouch for that key, so the trust runs from entry 0 through the user lists to the officers' signatures.
type Replacement struct {
	Entry    []byte  `json:"entry"`    // the OpReplace entry
	Officers History `json:"officers"` // at least up to those who signed
}

// NamedKey is the checkpoint key of a verified [Replacement].
type NamedKey struct {
	SPKI       []byte
	At         time.Time // when the officers were asked
	Checkpoint string    // the checkpoint that the entry gives as the last one signed by a key of entry 0; not verified
}

func (k NamedKey) String() string {
	return fmt.Sprintf("%s, checkpoint key %x", k.At.UTC().Format(time.DateOnly), sha256.Sum256(k.SPKI))
}

// Open verifies that officers of the audit log that begins with genesis named the key.
func (r *Replacement) Open(genesis audit.Leaf) (NamedKey, error) {
	k, err := r.open(genesis)
	if err != nil {
		return NamedKey{}, fmt.Errorf("the replacement of its HSMs: %w", err)
	}
	return k, nil
}

func (r *Replacement) open(genesis audit.Leaf) (k NamedKey, err error) {
	l, err := audit.DecodeLeaf(r.Entry)
	if err != nil {
		return k, err
	}

	list, _ := l.Get(audit.TagWarrant)
	items, err := audit.ParseList(list)
	hasSignedApproval := err == nil && len(items) > 0
	if l.Op != audit.OpReplace || !hasSignedApproval {
		return k, errors.New("the entry records none")
	}

	p, err := quorum.DecodeProposal(items[0])
	if err != nil {
		return k, err
	}

	// The first act is a [quorum.ReplaceAct], which names the tree that the new key continues.
	var size uint64
	var root []byte
	_, err = fmt.Sscanf(p.Acts[0], ReplaceHSMs+" %d %x", &size, &root)
	namesTree := err == nil && len(root) == sha256.Size
	if !namesTree {
		return k, errors.New("its signed approval is for something else")
	}

	userList, err := r.Officers.userListInLedger(genesis, p.UserList)
	if err != nil {
		return k, err
	}

	w, err := audit.ReplacementSignedApproval(size, l, genesis.Ledger, [32]byte(root), p.UserList)
	if err != nil {
		return k, err
	}

	spki, _ := l.Get(audit.TagSPKI)
	note, _ := l.Get(audit.TagCheckpoint)
	return NamedKey{SPKI: spki, At: p.NotBefore, Checkpoint: string(note)}, w.CheckVotes(userList)
}

// userListInLedger returns the user list with a digest, provided that it is the user list of entry 0, or followed that list by decisions in
// the same audit log.
func (h History) userListInLedger(genesis audit.Leaf, digest [32]byte) (quorum.UserList, error) {
	first, _ := genesis.Hash(audit.TagRoster)
	after, err := h.CheckChain(first)
	if err != nil {
		return quorum.UserList{}, err
	}

	// The candidates are the user list of entry 0, and its successors up to the first list that was decided in another audit log.
	all := []quorum.UserList{History{Base: h.Base, Changes: h.Changes[:len(h.Changes)-len(after)]}.Current()}
	for _, c := range after {
		p, err := quorum.DecodeProposal(c.SignedApproval.Proposal)
		decidedHere := err == nil && p.Ledger == genesis.Ledger
		if !decidedHere {
			break
		}
		all = append(all, c.UserList)
	}

	at := slices.IndexFunc(all, func(r quorum.UserList) bool { return r.Digest() == digest })
	if at < 0 {
		return quorum.UserList{}, errors.New("its signed approval is not from officers of this audit log")
	}

	return all[at], nil
}
