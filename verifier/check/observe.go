package check

import (
	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// Entry is an entry that has passed the checks which need no later entries. Its memory is reused for the next entry.
type Entry struct {
	Index uint64
	Leaf  *leaf.Leaf

	// Uses is the number of uses of a key that an intent announces, or that the intent of a closing entry announced.
	Uses uint64
	// Key is the key of that intent.
	Key leaf.Hash
	// Certificate is the DER of the certificate that a done entry records, or nil.
	Certificate []byte
	// UserList is set if the entry puts a user list into force, as entry 0 does.
	UserList *folder.UserList
	// Officer is the name of the person who signed a request or a vote.
	Officer string
	// Request is what the entry asks of the officers, or what they decided without a server, as for a recovery.
	Request *Request
	// Granted is set if the checks have compared what the entry does with the words of the grant that it names.
	Granted bool
	// Evidence is the record of the facts on which an intent relies, if the export has it.
	Evidence []byte
	// Address is the address of the client, if the export has personal data and it was not erased.
	Address string
}

// IsDiscardedCRL reports whether the entry closes an intent whose CRL was signed and then discarded. That happens when two nodes sign a CRL
// at the same time. Its kind is orphan, but its outcome is known.
func (e Entry) IsDiscardedCRL() bool {
	l := e.Leaf
	return l.Kind == leaf.Orphan && l.Op == leaf.OpCRL && l.Text(leaf.TagReason) == "a signature was made and not released"
}

// Request is a request to the officers.
type Request struct {
	Action     string
	Requester  string
	Acts       []string
	Parameters leaf.Hash // the digest of their JSON
	Approvers  []string  // only if the entry carries their votes
}

// observe checks an entry, and then shows it to the observer.
func (v *verifier) observe(index uint64, h leaf.Hash, l *leaf.Leaf) error {
	e := Entry{Index: index, Leaf: l}

	// The check forgets the intent that the entry closes, and reads the next certificate over this one.
	intent, usesKey := v.s.Open[l.Closes]
	if v.cert.any && v.cert.index == index {
		v.observed = append(v.observed[:0], v.cert.der...)
	}

	if v.evidence.any && v.evidence.index == index {
		v.observedEvidence = append(v.observedEvidence[:0], v.evidence.value...)
		e.Evidence = v.observedEvidence
	}
	e.Address = v.addressOf(index)

	if err := v.entry(index, h, l); err != nil {
		return err
	}
	e.Request = v.requestIn(l)
	e.Granted = l.Kind == leaf.Event && l.Get(leaf.TagGrant) != nil && (e.Request != nil || actsOf(l) != nil)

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
	case l.Op == leaf.OpGenesis || l.Op == leaf.OpUserList:
		if r := v.userLists.by[v.s.UserList]; r != nil && v.userLists.why == "" {
			e.UserList = &r.UserList
		}
	case l.Op == leaf.OpProposal || l.Op == leaf.OpVote:
		e.Officer = v.signerOf(l)
	}

	return v.opt.Observe(e)
}

// addressOf returns the client's address from the openings of the current entry.
func (v *verifier) addressOf(index uint64) string {
	if !v.openings.any || v.openings.index != index {
		return ""
	}

	list, _ := readOpenings(v.openings.value) // The check of the entry refuses a damaged record.
	for _, o := range list {
		if o.tag == leaf.TagAddress {
			return string(o.value)
		}
	}
	return ""
}

// requestIn returns the request of a checked entry, or nil.
func (v *verifier) requestIn(l *leaf.Leaf) *Request {
	var raw []byte
	var votes [][]byte
	switch l.Op {
	case leaf.OpProposal:
		raw = l.Get(leaf.TagProposal)
	case leaf.OpRecovery, leaf.OpReplace, leaf.OpRestore:
		if signedApproval, _ := leaf.List(l.Get(leaf.TagWarrant)); len(signedApproval) > 0 {
			raw, votes = signedApproval[0], signedApproval[1:]
		}
	}
	if raw == nil {
		return nil
	}

	q, err := readRequest(raw)
	officers := v.userLists.by[q.userList]
	if err != nil || officers == nil {
		return nil
	}

	r := &Request{Action: q.action, Requester: q.requester, Parameters: q.parameters}
	for _, act := range q.targets {
		r.Acts = append(r.Acts, string(act))
	}
	for _, vote := range votes {
		if len(vote) > len(leaf.Hash{}) {
			r.Approvers = append(r.Approvers, officers.keys[leaf.Hash(vote)].officer)
		}
	}
	return r
}

// signerOf returns the name of the person whose signature a request or a vote has, or "".
func (v *verifier) signerOf(l *leaf.Leaf) string {
	hash, _ := l.Hash(leaf.TagProposalHash)
	by, signed := l.Hash(leaf.TagOfficer)
	q, err := readRequest(v.s.Proposals[hash].Raw)
	if err != nil || !signed {
		return ""
	}
	return v.userLists.by[q.userList].keys[by].officer
}
