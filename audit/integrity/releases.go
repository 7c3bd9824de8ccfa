package integrity

import (
	"encoding/hex"
	"encoding/json/v2"
	"slices"
	"strings"

	"chancery/audit"
)

// A release is a list of files that is approved as a whole. Its one act is "sign-release KEY SPKI COUNT LIST checked-by WHO".

const (
	releaseVerb   = "sign-release"
	signingPolicy = "signing" // the kind of policy that can name approvers
)

// releaseAct is what the verifier needs of the act of a release.
type releaseAct struct {
	key       string // name
	spki      string // SHA-256, in hex
	checkedBy string
}

// release returns the act of a release, if that is all that the grant allows. m may be nil.
func (m *approval) release() (releaseAct, bool) {
	if m == nil || len(m.acts) != 1 {
		return releaseAct{}, false
	}

	words := strings.Split(m.acts[0], " ")
	if len(words) != 7 || words[0] != releaseVerb {
		return releaseAct{}, false
	}
	return releaseAct{key: words[1], spki: words[2], checkedBy: words[6]}, true
}

// checkRelease checks an entry against the grant m that it names, or nil. The grant of a release allows signatures of files by
// one key and nothing else, and only such a grant shows that approvers have checked a file.
func checkRelease(index uint64, l audit.Leaf, m *approval) error {
	act, isRelease := m.release()
	if l.Checked() == audit.CheckedByApprovers && act.checkedBy != string(audit.CheckedByApprovers) {
		return violate(index, "it says that approvers checked the file, and no approver signed that")
	}

	requester, _ := l.Get(audit.TagRequester)
	if l.Checked() == audit.CheckedByBuilder(string(requester)) {
		return violate(index, "the second builder that it names is the requester")
	}

	key, _ := l.Hash(audit.TagKey)
	signsWithKey := l.SignsFile() && hex.EncodeToString(key[:]) == act.spki
	if isRelease && !signsWithKey {
		return violate(index, "the grant that it names is for signatures of files by the key %s", act.key)
	}
	return nil
}

// panel is the JSON member "approvers" of a signing key's policy.
type panel struct {
	People []string `json:"people"`
	Need   int      `json:"need"`
}

// panelOf returns the approvers who decide a proposal in place of the officers, or nil. They may decide only a release, and only
// of a key for which the officers have put their names into force.
func (a *approvals) panelOf(index uint64, l audit.Leaf, proposal []byte) (*panel, error) {
	document, named := l.Get(audit.TagApprovers)
	if !named {
		return nil, nil
	}

	act, isRelease := newApproval(audit.ProposalField(proposal, audit.ProposalActs)).release()
	if !isRelease {
		return nil, violate(index, "it lets the approvers of a key decide something other than a release")
	}

	// The policy may have been replaced while this entry waited for the database.
	digest := audit.Digest("policy", slices.Concat([]byte(signingPolicy+"\x00"+act.key+"\x00"), document))
	inForce := a.policies[[2]string{signingPolicy, act.key}].Digest == digest
	replaced, wasInForce := a.replaced[digest]
	justReplaced := wasInForce && l.Time.Sub(replaced) <= decisionSlack
	if !inForce && !justReplaced {
		return nil, violate(index, "the policy that names its approvers is not in force for the key %s", act.key)
	}

	var policy struct {
		Approvers *panel `json:"approvers"`
	}
	if json.Unmarshal(document, &policy) != nil || policy.Approvers == nil {
		return nil, violate(index, "the policy of the key %s names no approvers", act.key)
	}
	return policy.Approvers, nil
}

// electorate returns the officers who decide the proposal, if the database has its user list.
func (p *proposalSeen) electorate(all audit.Electorates) (audit.Electorate, bool) {
	e, known := all.WithDigest(audit.ProposalField(p.raw, audit.ProposalUserList))
	if known && p.panel != nil {
		return e.OfPanel(p.panel.People, p.panel.Need), true
	}
	return e, known
}

// Hashes counts the signatures of files by what is known about the hash of the file that each intent records.
type Hashes struct {
	Checked uint64 `json:"checked"` // somebody besides the requester derived the signed digest from that file
	Stated  uint64 `json:"stated"`  // the file is only the requester's statement
}

// count adds the intent of a signature that was made.
func (h *Hashes) count(intent audit.Leaf) {
	_, namesFile := intent.Get(audit.TagEvidence)
	switch {
	case !intent.SignsFile() || !namesFile:
	case intent.Checked() == audit.Unchecked:
		h.Stated++
	default:
		h.Checked++
	}
}
