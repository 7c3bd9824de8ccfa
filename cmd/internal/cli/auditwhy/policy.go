package auditwhy

import (
	"encoding/json"
	"strings"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/internal/plaintext"
)

// policyInForce is the policy that allowed a use.
type policyInForce struct {
	Kind      string          `json:"kind"`
	Name      string          `json:"name"`
	Digest    string          `json:"digest"`
	Entry     uint64          `json:"entry"` // put it into force
	Approvals []string        `json:"approvals,omitempty"`
	Document  json.RawMessage `json:"document,omitempty"`
}

// policy checks the policy of a use against the entry that put it into force. It is nil if there was none.
func (u *provedUse) policy() (*policyInForce, error) {
	if u.Policy == nil {
		return nil, nil
	}

	change, err := u.included(u.Policy.Entry)
	if err != nil {
		return nil, err
	}
	p := &policyInForce{
		Kind:      textOf(change, audit.TagPolicyKind),
		Name:      textOf(change, audit.TagPolicyName),
		Digest:    hexOf(change, audit.TagSubject),
		Entry:     u.Policy.Entry.Index,
		Approvals: u.Policy.Approvals,
		Document:  u.Policy.Document,
	}

	named := hexOf(u.intent, audit.TagProfile)
	isAnother := named != "" && named != p.Digest
	activates := change.Op == audit.OpPolicy && textOf(change, audit.TagState) == string(policy.Active)
	restores := change.Op == audit.OpRestore && p.Kind != ""
	putsIntoForce := activates || restores
	if !putsIntoForce || p.Entry > u.Intent.Index || isAnother {
		return nil, tampered("entry %d did not put the policy of entry %d into force", p.Entry, u.Intent.Index)
	}

	digest, _ := change.Hash(audit.TagSubject)
	if p.Document != nil && policy.Digest(p.Kind, p.Name, p.Document) != digest {
		return nil, tampered("the policy that is stored for entry %d is not what it commits to", p.Entry)
	}

	return p, nil
}

// shownPolicy is how many characters of a policy are printed. A policy with certificates would fill the screen.
const shownPolicy = 400

func (p *policyInForce) rows(t *table) {
	if p == nil {
		t.row("policy", "none was found; without one, the requester's role decides")
		return
	}

	t.row("policy", "%s/%s, digest %s, in force from entry %d", p.Kind, p.Name, p.Digest, p.Entry)
	if p.Document != nil {
		t.row("policy", "%s", plaintext.Clip(string(p.Document), shownPolicy))
	}
	if len(p.Approvals) > 0 {
		t.row("policy", "approval: %s", strings.Join(p.Approvals, "; "))
	}
}
