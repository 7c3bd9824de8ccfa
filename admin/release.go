package admin

import (
	"encoding/json/v2"
	"slices"
	"strconv"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
)

// ReleaseParameters are the parameters of [SignRelease]. The list of the files can be long, so they have only its hash.
type ReleaseParameters struct {
	Why
	Key        string `json:"key"`
	SPKI       string `json:"spki_sha256"` // of the key's version that signs, in hex
	Signatures int    `json:"signatures"`
	List       string `json:"list_sha256"` // of the list's JSON, in hex
	// CheckedBy says who derives the digests from the files: the server has done so, or each approver must before voting.
	CheckedBy audit.CheckedBy `json:"checked_by,omitzero"`
	Approvers *quorum.Panel   `json:"approvers,omitzero"` // nil: the officers decide
	Timestamp bool            `json:"timestamp,omitzero"`
	Requester string          `json:"requester"` // who gets the signatures
	// Claims are the token claims of the requesting workload.
	Claims map[string]string `json:"claims,omitzero"`
}

// SignReleaseAct allows the signatures of one list of files. Its last word says who has checked their hashes, so an approver who
// signs an act that ends in "approvers" attests to having done that.
func SignReleaseAct(p ReleaseParameters) string {
	checkedBy := string(p.CheckedBy)
	if p.CheckedBy == audit.Unchecked {
		checkedBy = "nobody"
	}
	return quorum.Act(SignRelease, p.Key, p.SPKI, strconv.Itoa(p.Signatures), p.List, "checked-by", checkedBy)
}

func errTooFew(p *quorum.Panel, requester string) error {
	return refusal.New(refusal.VoteRefused, "", "the key needs the approval of %s, and too few of them can approve a request from %s: "+
		"each must be in chancery people list, and not the requester or the owner of its service account", p, requester)
}

// Conditions are what the parameters of a request say about its vote. Only a release has any.
type Conditions struct {
	Panel      *quorum.Panel // nil: the officers decide
	NeedsCheck bool          // only approvers who have derived the digests from the files may approve
}

// conditionsOf reads the conditions of a request. Parameters that cannot be read have none, and are never carried out.
func conditionsOf(action string, parameters []byte) Conditions {
	var p ReleaseParameters
	if action != SignRelease || json.Unmarshal(parameters, &p) != nil {
		return Conditions{}
	}
	return Conditions{Panel: p.Approvers, NeedsCheck: p.CheckedBy == audit.CheckedByApprovers}
}

// MayReview reports whether the principal may see a request. An approver sees only the requests whose panel names that person.
func (p Principal) MayReview(a *Approval) bool {
	if p.May(rbac.ReadApprovals, rbac.Resource{}) {
		return true
	}

	onPanel := p.Kind == ByOfficer && a.Panel != nil && slices.Contains(a.Panel.People, p.Name)
	return onPanel && p.May(rbac.ReviewApprovals, rbac.Resource{})
}

// ErrNoRequest is the answer for a request that does not exist, or that the caller may not see.
var ErrNoRequest = refusal.New(refusal.NoSuchItem, "id", "there is no request with this id")

// Mismatch says that an approver's copy differs from a file of a release.
type Mismatch struct {
	Position int    `json:"position"` // in the list of files
	Name     string `json:"name"`
	Approver string `json:"approver"`
}
