package check

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"chancery/verifier/leaf"
)

// signer is a key that may sign checkpoints: a key of leaf 0, or of an HSM that joined later. The latter counts from the first checkpoint
// that covers its generation and is signed by a key that already counted: a grant says that some key was generated, not which. The key of a
// replacement counts at once.
type signer struct {
	SPKI    []byte `json:"spki"`
	Birth   uint64 `json:"birth"`   // its entry; 0: leaf 0 names it
	Vouched uint64 `json:"vouched"` // size of that checkpoint; 0: none yet
	End     uint64 `json:"end"`     // entry that retired the key; 0: none
}

func (s signer) counts(size uint64) bool {
	return (s.Birth == 0 || s.Vouched > 0 && s.Vouched <= size) && (s.End == 0 || s.End >= size)
}

// signerEvent tracks the creation and retirement of checkpoint keys.
func (v *verifier) signerEvent(index uint64, l *leaf.Leaf) error {
	key, _ := l.Hash(leaf.TagKey)
	purpose, _ := l.Uint(leaf.TagPurpose)
	state := l.Text(leaf.TagState)
	switch {
	case l.Op == leaf.OpKeyDestroy, l.Op == leaf.OpKeyState && (state == "destroyed" || state == "quarantined"):
		for i := range v.s.Signers {
			if k := &v.s.Signers[i]; k.End == 0 && leaf.Sum(k.SPKI) == key {
				k.End = index
			}
		}

	case l.Op == leaf.OpKeyGenerate && purpose == purposeCheckpoint:
		spki := l.Get(leaf.TagSPKI)
		if slices.ContainsFunc(v.s.Signers, func(k signer) bool { return bytes.Equal(k.SPKI, spki) }) {
			return nil
		}
		if grant, _ := l.Hash(leaf.TagGrant); grant == v.genesisGrant {
			return bad(index, "genesis generated a checkpoint key that leaf 0 does not name")
		}
		if _, err := newNoteKey(v.report.Origin, spki); err != nil || leaf.Sum(spki) != key {
			return bad(index, "it records the generation of a checkpoint key, but its public key is invalid")
		}
		v.s.Signers = append(v.s.Signers, signer{SPKI: bytes.Clone(spki), Birth: index})
	}

	return nil
}

// notaryAt returns a notary for the keys that a tree of a size names.
func (v *verifier) notaryAt() (at func(size uint64) notary, err error) {
	var births []uint64 // ascending
	var spkis [][]byte
	for _, k := range v.s.Signers {
		births, spkis = append(births, k.Birth), append(spkis, k.SPKI)
	}

	notaries := make([]notary, len(births)+1)
	for n := range notaries {
		if notaries[n], err = newNotary(v.report.Origin, spkis[:n]); err != nil {
			return nil, err
		}
	}

	return func(size uint64) notary {
		n := 0
		for n < len(births) && (births[n] == 0 || births[n] < size) {
			n++
		}
		return notaries[n]
	}, nil
}

// checkNotes requires every signed checkpoint to have a line from a key that counts at its size, and no invalid line from a
// known key. It runs once all keys are known.
func (v *verifier) checkNotes() error {
	byID := map[uint32]*signer{}
	for i := range v.s.Signers {
		k, err := newNoteKey(v.report.Origin, v.s.Signers[i].SPKI)
		if err != nil {
			return bad(v.s.Signers[i].Birth, "%v", err)
		}
		byID[k.id] = &v.s.Signers[i]
	}

	slices.SortStableFunc(v.notes, func(a, b checkpoint) int { return cmp.Compare(a.size, b.size) })
	counts := func(c checkpoint) bool {
		return slices.ContainsFunc(c.by, func(id uint32) bool { return byID[id] != nil && byID[id].counts(c.size) })
	}
	known, err := v.notaryAt()
	if err != nil {
		return bad(0, "%v", err)
	}

	errs := make([]error, len(v.notes))
	inParallel(len(v.notes), func(i int) {
		c := &v.notes[i]
		if c.text == "" {
			return
		}
		size := c.size
		if *c, errs[i] = known(size).open(c.text, c.from); errs[i] == nil && len(c.by) == 0 {
			errs[i] = errors.New("no signature is by a key that its entries name")
		}
		c.size = size
	})

	for i, err := range errs {
		if err != nil {
			c := v.notes[i]
			return bad(min(c.size, v.newest.size), "%s is not signed by the audit log's key: %v", c.from, err)
		}
	}

	for rest := v.notes; len(rest) > 0; {
		size, n := rest[0].size, 1
		for n < len(rest) && rest[n].size == size {
			n++
		}

		if slices.ContainsFunc(rest[:n], counts) { // there is only one tree of that size
			for _, k := range byID {
				if k.Birth > 0 && k.Birth < size && k.Vouched == 0 {
					k.Vouched = size
				}
			}
		}

		for _, c := range rest[:n] {
			if !counts(c) {
				return bad(size, "%s is signed only by keys that had been retired, or whose generation no earlier checkpoint covers",
					c.from)
			}
		}

		rest = rest[n:]
	}

	return nil
}

// The purposes that HSMs with a role hold keys for.
const (
	purposeIssuer     = 1
	purposeCheckpoint = 3
	purposeProbe      = 7
)

// checkRole enforces an HSM's role: a token of role checkpoint has no other keys, before it joins and after; a token of role offline has
// only the keys of issuers that were generated there or on another such token, and no other token gets them.
func (s *State) checkRole(index uint64, l *leaf.Leaf) error {
	token, role := l.Text(leaf.TagSerialNumber), l.Text(leaf.TagRole)
	switch l.Op {
	case leaf.OpHSMAdd:
		if role != "" && (role != "checkpoint" && role != "offline" || s.Others[token]) {
			return bad(index, "an HSM joins with role %.20q, which is not known or not for a token that has other keys", role)
		}
		s.Roles[token] = role

	case leaf.OpKeyGenerate, leaf.OpKeyAdopt, leaf.OpKeyImport, leaf.OpRestore, leaf.OpKeyReplicate:
		key, named := l.Hash(leaf.TagKey)
		purpose, told := l.Uint(leaf.TagPurpose)
		if !told {
			purpose = s.Keys[key]
		}
		if !named || purpose == purposeCheckpoint || purpose == purposeProbe {
			return nil
		}

		if l.Op == leaf.OpRestore && role == "offline" { // the key stays in its backup, so no token gets it yet
			s.Offline[key] = true
			return nil
		}

		s.Others[token] = true
		takesOver := l.Op == leaf.OpKeyReplicate && role == "offline" && s.Offline[key]
		generated := l.Op == leaf.OpKeyGenerate || l.Op == leaf.OpKeyAdopt
		switch role := s.Roles[token]; {
		case role == "offline" && purpose == purposeIssuer && (generated || takesOver):
			s.Offline[key] = true
		case role != "":
			return bad(index, "token %.50q has the role %.20s and gets another key", token, role)
		case s.Offline[key]:
			return bad(index, "a key of an offline HSM is copied to token %.50q", token)
		}
	}

	return nil
}

// genesisGrant returns the grant of leaf 0: its list of acts as a proposal without votes.
func genesisGrant(l *leaf.Leaf) leaf.Hash {
	p := leaf.Digest("proposal", l.Get(leaf.TagActs))
	return leaf.Digest("grant", p[:])
}
