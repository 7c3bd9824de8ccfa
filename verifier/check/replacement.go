package check

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"chancery/verifier/folder"
	"chancery/verifier/leaf"
)

// Replacement is a place where the officers replaced lost HSMs. No earlier key can vouch for the next key, so they signed it.
type Replacement struct {
	Entry uint64    `json:"entry"`
	Key   leaf.Hash `json:"key"` // SHA-256 of the SPKI of the new checkpoint key
}

// confirmed requires that the auditor named the key. The officers' signatures are not enough: nothing shows that those who signed
// were still in office.
func (r Replacement) confirmed(opt Options) error {
	named := slices.ContainsFunc(opt.ReplacementKeys, func(k string) bool { return strings.EqualFold(k, r.Key.String()) })
	if named || opt.AnyReplacement {
		return nil
	}
	return bad(r.Entry, "it says that lost HSMs were replaced, with checkpoint key %s. Former officers could forge that: "+
		"if your records or the current officers confirm the key, name it with --replacement-key", r.Key)
}

const replaceHSMs = "replace-hsms"

// replacement checks that the officers named this key for continuing from exactly the preceding entries.
func (v *verifier) replacement(index uint64, l *leaf.Leaf) error {
	spki := l.Get(leaf.TagSPKI)
	signed := tree{size: index, root: v.before}

	// Officers who sign a recovery at the same time cannot know its entry, so they name the tree before that one.
	if l.Text(leaf.TagState) == "with-recovery" {
		followsRecovery := v.recovered.size > 0 && v.recovered.size+1 == index
		if !followsRecovery {
			return bad(index, "it was approved together with a recovery, and does not follow one")
		}
		signed = v.recovered
	}

	act := fmt.Sprintf("%s %d %s %s", replaceHSMs, signed.size, signed.root, leaf.Sum(spki))
	err := v.fileSignedApproval(index, l, func(q request) bool {
		return q.action == replaceHSMs && len(q.targets) > 0 && string(q.targets[0]) == act
	})
	if err != nil {
		return err
	}
	if _, err := newNoteKey(v.report.Origin, spki); err != nil {
		return bad(index, "its checkpoint key is invalid")
	}

	v.s.Signers = append(v.s.Signers, signer{SPKI: bytes.Clone(spki), Birth: index, Vouched: index + 1})
	v.s.Replaced = append(v.s.Replaced, Replacement{Entry: index, Key: leaf.Sum(spki)})
	return nil
}

// replaced is the entry of a replacement in a proof bundle, with the user lists that lead from leaf 0 to its officers.
type replaced struct {
	Entry    []byte
	Officers struct {
		Base    folder.UserList
		Changes []folder.UserListChange
	}
}

// key returns the checkpoint key that officers of the audit log of leaf 0 named.
func (r *replaced) key(genesis *leaf.Leaf) (spki []byte, by Replacement, err error) {
	var l leaf.Leaf
	if err := leaf.Decode(r.Entry, &l); err != nil {
		return nil, by, err
	}

	items, q, err := signedApprovalIn(0, &l)
	if err != nil {
		return nil, by, err
	}

	spki = l.Get(leaf.TagSPKI)
	by.Key = leaf.Sum(spki)
	var words []string
	if len(q.targets) > 0 {
		words = strings.Split(string(q.targets[0]), " ")
	}

	if q.action != replaceHSMs || q.ledger != genesis.Ledger || len(words) != 4 || words[0] != replaceHSMs || words[3] != by.Key.String() {
		return nil, by, errors.New("its signed approval is for something else")
	}
	if by.Entry, err = strconv.ParseUint(words[1], 10, 63); err != nil {
		return nil, by, errors.New("its signed approval names no entry")
	}

	v := verifier{userLists: userLists{by: map[leaf.Hash]*userList{}}}
	v.userLists.add(&userList{UserList: r.Officers.Base})

	for _, c := range r.Officers.Changes {
		v.userLists.add(&userList{UserList: c.UserList, signedApproval: c.SignedApproval})
	}
	if v.userLists.why != "" {
		return nil, by, errors.New(v.userLists.why)
	}

	first, _ := genesis.Hash(leaf.TagRoster)
	if err := v.userLists.checkSuccession(first, q.userList, genesis.Ledger); err != nil {
		return nil, by, errors.New("its signed approval is not from officers of this audit log")
	}

	return spki, by, v.signedApprovalVotes(by.Entry, items, q)
}
