package check

import (
	"chancery/cmd/chancery-verify/internal/folder"
	"chancery/cmd/chancery-verify/internal/leaf"
)

// Entry is an entry that has passed the checks which need no later ones. Its memory is reused for the next entry.
type Entry struct {
	Index uint64
	Leaf  *leaf.Leaf

	// Uses is the number of uses of a key that an intent announces, or that the intent of a closing entry announced.
	Uses uint64
	// Key is the key of that intent.
	Key leaf.Hash
	// Certificate is the DER of the certificate that a done entry records, or nil.
	Certificate []byte
	// Roster is set if the entry puts a list of people into force, as entry 0 does.
	Roster *folder.Roster
	// Officer is the name of the person who signed a request or a vote.
	Officer string
}

// observe checks an entry, and then shows it to the observer.
func (v *verifier) observe(index uint64, h leaf.Hash, l *leaf.Leaf) error {
	e := Entry{Index: index, Leaf: l}

	// The check forgets the intent that the entry closes, and reads the next certificate over this one.
	intent, usesKey := v.s.Open[l.Closes]
	if v.cert.any && v.cert.index == index {
		v.observed = append(v.observed[:0], v.cert.der...)
	}

	if err := v.entry(index, h, l); err != nil {
		return err
	}

	if l.Kind == leaf.Intent {
		intent, usesKey = v.s.Open[index]
	}
	if usesKey {
		e.Key = intent.Key
		e.Uses = max(intent.Batch, 1)
	}

	switch {
	case l.Kind == leaf.Done && l.Op == leaf.OpCertificate:
		e.Certificate = v.observed
	case l.Op == leaf.OpGenesis || l.Op == leaf.OpRoster:
		if r := v.rosters.by[v.s.Roster]; r != nil && v.rosters.why == "" {
			e.Roster = &r.Roster
		}
	case l.Op == leaf.OpProposal || l.Op == leaf.OpVote:
		e.Officer = v.signerOf(l)
	}

	return v.opt.Observe(e)
}

// signerOf returns the name of the person whose signature a request or a vote has, or "".
func (v *verifier) signerOf(l *leaf.Leaf) string {
	hash, _ := l.Hash(leaf.TagProposalHash)
	by, signed := l.Hash(leaf.TagOfficer)
	q, err := readRequest(v.s.Proposals[hash].Raw)
	if err != nil || !signed {
		return ""
	}
	return v.rosters.by[q.roster].keys[by].officer
}
