package auditwhy

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/mod/sumdb/tlog"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
)

// provedUse is a use whose entries belong together, and are in the signed checkpoint if that covers them. Whether they record the item in
// question is for each kind to check.
type provedUse struct {
	whyapi.Use
	intent, done audit.Leaf
	checkpoint   audit.Checkpoint
}

func prove(ctx context.Context, answer whyapi.Answer) (*provedUse, error) {
	if answer.Use == nil || answer.Tree == nil {
		return nil, errors.New("the server's answer lacks the entries")
	}

	var err error
	u := &provedUse{Use: *answer.Use}
	if u.checkpoint, err = record.OpenCheckpoint(ctx, *answer.Tree); err != nil {
		return nil, err
	}
	if u.done, err = u.included(u.Done); err != nil {
		return nil, err
	}
	if u.intent, err = audit.DecodeLeaf(u.Intent.Leaf); err != nil {
		return nil, fmt.Errorf("entry %d: %w", u.Intent.Index, err)
	}

	// The done entry has the hash of the intent, so its proof holds for both.
	intentHash, _ := u.done.Hash(audit.TagIntentHash)
	closesIntent := u.done.Kind == audit.KindDone && u.done.Closes == u.Intent.Index && intentHash == audit.LeafHash(u.Intent.Leaf)
	if !closesIntent {
		return nil, tampered("entry %d is not the done entry of entry %d", u.Done.Index, u.Intent.Index)
	}

	return u, nil
}

// included decodes an entry, and checks its inclusion proof. An entry that is newer than the checkpoint has none.
func (u *provedUse) included(e whyapi.Entry) (audit.Leaf, error) {
	if e.Index < u.checkpoint.Size {
		var proof tlog.RecordProof
		for _, hash := range e.Proof {
			if len(hash) != tlog.HashSize {
				return audit.Leaf{}, tampered("the proof of entry %d has a hash of %d bytes", e.Index, len(hash))
			}
			proof = append(proof, tlog.Hash(hash))
		}

		if tlog.CheckRecord(proof, int64(u.checkpoint.Size), u.checkpoint.Root, int64(e.Index), audit.LeafHash(e.Leaf)) != nil {
			return audit.Leaf{}, tampered("the newest checkpoint does not contain entry %d", e.Index)
		}
	}

	leaf, err := audit.DecodeLeaf(e.Leaf)
	if err != nil {
		return leaf, fmt.Errorf("entry %d: %w", e.Index, err)
	}
	return leaf, nil
}

// notRecording is the finding that the entries are about something else.
func (u *provedUse) notRecording(what string) error {
	return tampered("entries %d and %d do not record the %s that is stored for them", u.Intent.Index, u.Done.Index, what)
}

// evidence reads the record of what the decision was based on, and checks it against the intent. It is nil if none was kept.
func (u *provedUse) evidence() (audit.Evidence, error) {
	if len(u.Evidence) == 0 && u.intent.KeepsEvidence() {
		return nil, tampered("the evidence that entry %d commits to is missing", u.Intent.Index)
	}
	if len(u.Evidence) == 0 {
		return nil, nil
	}

	facts, err := audit.ParseEvidence(u.Evidence)
	if err != nil {
		return nil, tampered("the evidence of entry %d: %v", u.Intent.Index, err)
	}
	if digest, _ := u.intent.Hash(audit.TagEvidence); digest != audit.EvidenceDigest(u.Evidence) {
		return nil, tampered("the evidence that is stored for entry %d is not what it commits to", u.Intent.Index)
	}

	return facts, nil
}

func textOf(l audit.Leaf, tag audit.Tag) string {
	value, _ := l.Get(tag)
	return string(value)
}

func hexOf(l audit.Leaf, tag audit.Tag) string {
	value, _ := l.Get(tag)
	return hex.EncodeToString(value)
}

// keyUse is the part of every report that says who approved the use, which key and HSM did it, and where it is recorded.
type keyUse struct {
	Grant     string            `json:"grant,omitempty"`
	Approvals []string          `json:"approvals,omitempty"`
	Key       string            `json:"key"`
	KeySPKI   string            `json:"key_spki_sha256"`
	Members   map[string]uint64 `json:"members"` // attempts
	Node      string            `json:"node"`
	Build     string            `json:"build"`
	Intent    uint64            `json:"intent"`
	Intended  string            `json:"intended"`
	Position  *int              `json:"use,omitempty"` // in a batch
	Done      uint64            `json:"done"`
	Recorded  string            `json:"recorded"`
	Leaf      string            `json:"leaf_hash"` // of the done entry (RFC 6962 §2.1)
	Revoked   string            `json:"revoked,omitempty"`
	Origin    string            `json:"origin"`
	TreeSize  uint64            `json:"tree_size,omitempty"` // of the checkpoint that proves the done entry; 0: none does yet
	Proof     []string          `json:"proof,omitempty"`     // hashes of the inclusion proof (RFC 6962 §2.1.1)
}

func (u *provedUse) keyUse(revoked *whyapi.Revocation) keyUse {
	leafHash := audit.LeafHash(u.Done.Leaf)
	k := keyUse{
		Grant:     hexOf(u.intent, audit.TagGrant),
		Approvals: u.Approvals,
		Key:       u.Key,
		KeySPKI:   hexOf(u.intent, audit.TagKey),
		Members:   attemptsOf(u.done),
		Node:      textOf(u.intent, audit.TagNode),
		Build:     textOf(u.intent, audit.TagBuild),
		Intent:    u.Intent.Index,
		Intended:  u.intent.Time.Format(record.TimeFormat),
		Done:      u.Done.Index,
		Recorded:  u.done.Time.Format(record.TimeFormat),
		Leaf:      hex.EncodeToString(leafHash[:]),
		Origin:    u.checkpoint.Origin,
	}

	if u.intent.Op.ListsUses() {
		k.Position = &u.Position
	}
	if revoked != nil {
		k.Revoked = strings.TrimSuffix(revoked.At.Format(record.TimeFormat)+", "+revoked.Reason, ", ")
	}

	if u.Done.Index < u.checkpoint.Size {
		k.TreeSize = u.checkpoint.Size
		for _, hash := range u.Done.Proof {
			k.Proof = append(k.Proof, hex.EncodeToString(hash))
		}
	}

	return k
}

// attemptsOf returns how often each HSM was asked.
func attemptsOf(done audit.Leaf) map[string]uint64 {
	list, _ := done.Get(audit.TagAttempts)
	items, _ := audit.ParseList(list) // a list that cannot be read names no HSM

	attempts := map[string]uint64{}
	for pair := range slices.Chunk(items, 2) {
		if len(pair) == 2 && len(pair[1]) == 4 {
			attempts[string(pair[0])] += uint64(binary.BigEndian.Uint32(pair[1]))
		}
	}
	return attempts
}

func (k keyUse) rows(t *table) {
	if k.Grant != "" {
		t.row("approval", "%s: %s", k.Grant, strings.Join(k.Approvals, "; "))
	}

	t.row("key", "%s, SPKI SHA-256 %s", k.Key, k.KeySPKI)
	for _, member := range slices.Sorted(maps.Keys(k.Members)) {
		k.memberRow(t, member)
	}
	t.row("program", "%s on node %s", k.Build, k.Node)

	if k.Position == nil {
		t.row("begun", "entry %d, %s", k.Intent, k.Intended)
	} else {
		t.row("begun", "entry %d, use %d, %s", k.Intent, *k.Position, k.Intended)
	}
	t.row("done", "entry %d, %s, leaf hash %s", k.Done, k.Recorded, k.Leaf)
	if k.Revoked != "" {
		t.row("revoked", "%s", k.Revoked)
	}

	if k.TreeSize == 0 {
		t.row("proof", "none yet: no signed checkpoint covers the entry; one follows within two seconds of a running server")
	} else {
		t.row("proof", "%d hashes to the signed checkpoint of %d entries of %s, checked", len(k.Proof), k.TreeSize, k.Origin)
	}
}

// memberRow says how often an HSM was asked. The uses of a batch share one entry, which counts only for all of them together.
func (k keyUse) memberRow(t *table, member string) {
	attempts := k.Members[member]
	asked := fmt.Sprintf("asked %d times", attempts)
	if attempts == 1 {
		asked = "asked once"
	}

	if k.Position != nil {
		t.row("HSM", "%s, %s for the whole batch of entry %d", member, asked, k.Intent)
		return
	}
	t.row("HSM", "%s, %s to sign", member, asked)
}
