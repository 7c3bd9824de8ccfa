package check

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"chancery/verifier/leaf"
)

// Recovery is a place where the officers let the audit log continue from an older database. Checkpoints of more than Kept and up to Known
// entries may cover what they gave up.
type Recovery struct {
	Entry uint64 `json:"entry"` // the audit log continued from this size
	Kept  uint64 `json:"kept"`  // entries below this one were not given up
	Known uint64 `json:"known"` // entries that were known before
	Why   string `json:"why,omitempty"`
}

// GaveUp reports whether a tree of a size may have entries that the recovery gave up.
func (r Recovery) GaveUp(size uint64) bool { return size > r.Kept && size <= r.Known }

// tree is the size and the root of the entries that a signed approval names.
type tree struct {
	size uint64
	root leaf.Hash
}

// signsRoot reports whether an encoded entry records a recovery or a replacement, whose signed approvals name the tree before them.
func signsRoot(entry []byte) bool {
	if len(entry) <= 7 {
		return false
	}
	op := leaf.Op(binary.BigEndian.Uint16(entry[5:]))
	return op == leaf.OpRecovery || op == leaf.OpReplace
}

// recovery checks that a quorum of the officers approved continuing from exactly the preceding entries.
func (v *verifier) recovery(index uint64, l *leaf.Leaf) error {
	known, _ := l.Uint(leaf.TagKnown)
	kept, _ := l.Uint(leaf.TagCommon)
	if kept > index {
		return bad(index, "it gives up nothing")
	}

	act := fmt.Sprintf("recover-ledger %d %s %d %d", index, v.before, kept, known)
	err := v.fileSignedApproval(index, l, func(q request) bool {
		return q.action == "recover-ledger" && len(q.targets) == 1 && string(q.targets[0]) == act
	})
	if err != nil {
		return err
	}

	v.recovered = tree{size: index, root: v.before}
	v.s.Recoveries = append(v.s.Recoveries, Recovery{Entry: index, Kept: kept, Known: known, Why: l.Text(leaf.TagReason)})
	return nil
}

// fileSignedApproval checks an approval that the officers in force signed without a server, and notes its grant.
func (v *verifier) fileSignedApproval(index uint64, l *leaf.Leaf, fits func(request) bool) error {
	items, q, err := signedApprovalIn(index, l)
	if err != nil {
		return err
	}

	places := []byte{}
	for i := range items[1:] {
		places = binary.BigEndian.AppendUint64(places, uint64(i))
	}

	hash := leaf.Digest("proposal", items[0])
	grant, _ := l.Hash(leaf.TagGrant)
	switch {
	case !fits(q):
		return bad(index, "its signed approval is for something else, not for continuing from the entries before it")
	case q.ledger != v.s.Ledger || q.userList != v.s.UserList:
		return bad(index, "its signed approval is for another audit log or other officers")
	case v.userLists.why != "":
		return bad(0, "%s", v.userLists.why)
	case l.Time/1_000_000 < q.notBefore || l.Time/1_000_000 > q.expires+int64(signedApprovalSlack/time.Second):
		return bad(index, "its signed approval was not in force")
	case leaf.Digest("grant", hash[:], places) != grant:
		return bad(index, "its grant is not that of its signed approval")
	}

	if err := v.signedApprovalVotes(index, items, q); err != nil {
		return err
	}

	v.s.Grants[grant] = newApproval(q.targets)
	return nil
}

// signedApprovalIn returns the proposal and votes in an entry, and what the proposal says.
func signedApprovalIn(index uint64, l *leaf.Leaf) (items [][]byte, q request, err error) {
	if items, err = leaf.List(l.Get(leaf.TagWarrant)); err != nil || len(items) < 2 {
		return nil, q, bad(index, "its signed approval cannot be read")
	}
	if q, err = readRequest(items[0]); err != nil {
		return nil, q, bad(index, "its signed approval: %v", err)
	}
	return items, q, nil
}

// raiseCRLNumber records that the CRLs of an issuer continue above a number and after a time.
func (s *State) raiseCRLNumber(index uint64, l *leaf.Leaf) error {
	number, ok := l.Uint(leaf.TagCRLNumber)
	if !ok {
		return nil
	}

	issuer, _ := l.Hash(leaf.TagIssuer)
	this, _ := l.Uint(leaf.TagThisUpdate)
	last := s.Numbers[issuer]
	if number <= last.Number || this < last.This {
		return bad(index, "CRL numbers go back below %d", last.Number)
	}

	s.Numbers[issuer] = scope{Number: number, This: this}
	for name, c := range s.Scopes {
		if c.Issuer == issuer {
			if this < c.This {
				return bad(index, "thisUpdate of CRLs goes back before %d", c.This)
			}
			c.This = this
			s.Scopes[name] = c
		}
	}

	return nil
}

// gaveUp reports whether a checkpoint of a size may cover entries that a recovery gave up.
func (s *State) gaveUp(size uint64) bool {
	return slices.ContainsFunc(s.Recoveries, func(r Recovery) bool { return r.GaveUp(size) })
}
