package check

import (
	"cmp"
	"encoding/json/v2"
	"slices"
	"strings"
	"time"

	"chancery/verifier/leaf"
)

// A release is a list of files that is approved as a whole, by the officers or by the approvers whom they have named in the policy
// of a signing key (docs/reference/encodings.md, releases).

// release is the act "sign-release KEY SPKI COUNT LIST checked-by WHO".
type release struct{ key, spki, checkedBy string }

// readRelease reads the acts of a proposal or a grant, which must be one release and nothing else.
func readRelease(acts []string) (r release, ok bool) {
	if len(acts) != 1 {
		return r, false
	}
	words := strings.Split(acts[0], " ")
	if len(words) != 7 || words[0] != "sign-release" {
		return r, false
	}
	return release{key: words[1], spki: words[2], checkedBy: words[6]}, true
}

// signsFile reports whether the evidence of an operation's intents is the hash of a file.
func signsFile(op leaf.Op) bool {
	return slices.Contains([]leaf.Op{leaf.OpCMS, leaf.OpCode, leaf.OpXML, leaf.OpOpenPGP, leaf.OpDigest}, op)
}

// checkRelease holds an entry to what a release allows; m is the grant that the entry names, or nil.
func checkRelease(index uint64, l *leaf.Leaf, m *approval) error {
	var r release
	isRelease := false
	if m != nil {
		r, isRelease = readRelease(m.Acts)
	}

	key, _ := l.Hash(leaf.TagKey)
	signsWithKey := l.Kind == leaf.Intent && signsFile(l.Op) && key.String() == r.spki
	checked := l.Text(leaf.TagChecked)
	switch {
	case checked == "approvers" && r.checkedBy != "approvers":
		return bad(index, "it says that approvers checked the file, and no approver signed that")
	case checked == "builder "+l.Text(leaf.TagRequester):
		return bad(index, "the second builder that it names is the requester")
	case isRelease && !signsWithKey:
		return bad(index, "the grant that it names is for signatures of files by the key %.64s", r.key)
	}
	return nil
}

// signingPolicy is a version of a signing key's policy.
type signingPolicy struct {
	Key    string    `json:"key"`
	Digest leaf.Hash `json:"digest"`
	Ended  int64     `json:"ended,omitempty"` // microseconds since 1970; 0: it is in force
}

// noteSigningPolicy follows the events that put the policy of a signing key into force, or retire it.
func (s *State) noteSigningPolicy(l *leaf.Leaf) {
	changesPolicy := l.Op == leaf.OpPolicy || l.Op == leaf.OpRestore
	if !changesPolicy || l.Text(leaf.TagPolicyKind) != "signing" {
		return
	}

	key := l.Text(leaf.TagPolicyName)
	for i, p := range s.Signing {
		if p.Key == key && p.Ended == 0 {
			s.Signing[i].Ended = l.Time
		}
	}

	if digest, _ := l.Hash(leaf.TagSubject); l.Text(leaf.TagState) != "retired" {
		s.Signing = append(s.Signing, signingPolicy{Key: key, Digest: digest})
	}
}

// panel is the approvers of a key, as its policy has them.
type panel struct {
	People []string `json:"people"`
	Need   int      `json:"need"`
}

// panelOf returns the approvers whom the entry of a proposal names, or nil if the officers decide it.
func (s *State) panelOf(index uint64, l *leaf.Leaf, q request) (*panel, error) {
	document := l.Get(leaf.TagApprovers)
	if document == nil {
		return nil, nil
	}

	r, isRelease := readRelease(newApproval(q.targets).Acts)
	if !isRelease {
		return nil, bad(index, "it lets the approvers of a key decide something other than a release")
	}

	digest := leaf.Digest("policy", []byte("signing\x00"+r.key+"\x00"), document)
	inForce := slices.ContainsFunc(s.Signing, func(p signingPolicy) bool {
		justEnded := time.Duration(l.Time-p.Ended)*time.Microsecond <= slack
		return p.Digest == digest && (p.Ended == 0 || justEnded)
	})
	if !inForce {
		return nil, bad(index, "the policy that names its approvers is not in force for the key %.64s; "+
			"if an older chancery-verify wrote the state file, verify once without it", r.key)
	}

	var policy struct {
		Approvers *panel `json:"approvers"`
	}
	if json.Unmarshal(document, &policy) != nil || policy.Approvers == nil {
		return nil, bad(index, "the policy of the key %.64s names no approvers", r.key)
	}
	return policy.Approvers, nil
}

// narrowedTo returns the user list in which the officers of a panel vote, and nobody else. Both may be nil.
func (r *userList) narrowedTo(p *panel) *userList {
	if r == nil || p == nil {
		return r
	}

	narrow := &userList{Quorum: p.Need, RPID: r.RPID, Origins: r.Origins, keys: map[leaf.Hash]key{}}
	for hash, k := range r.keys {
		k.votes = slices.Contains(p.People, k.officer)
		narrow.keys[hash] = k
	}
	return narrow
}

// Hashes counts the signatures of files by what is known about the hash of the file that each intent records.
type Hashes struct {
	Checked uint64 `json:"checked"` // somebody besides the requester derived the signed digest from that file
	Stated  uint64 `json:"stated"`  // the file is only the requester's statement
}

// noteFileHash counts the signature of a file, and tells the auditor who has asked about that signature.
func (v *verifier) noteFileHash(in openIntent, signature leaf.Hash) {
	if !in.OfFile {
		return
	}

	if in.Checked == "" {
		v.s.Counts.Hashes.Stated++
	} else {
		v.s.Counts.Hashes.Checked++
	}

	for _, f := range v.files[signature] {
		f.Checked = cmp.Or(in.Checked, "nobody")
	}
}
