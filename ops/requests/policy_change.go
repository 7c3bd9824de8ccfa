package requests

import (
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/requesters"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// changePolicy activates or retires policies. The features say what their kinds of policy are called.
func changePolicy(features feature.List) kind[policy.Parameters] {
	return kind[policy.Parameters]{
		Name:     admin.ChangePolicy,
		Read:     policy.ReadParameters,
		Acts:     func(p policy.Parameters) ([]string, error) { return p.Acts(), nil },
		Describe: func(p policy.Parameters) request.Description { return describePolicyChange(PolicyKinds(features), p) },
		Effect:   policyEffect,
		assess:   (*Describer).assessPolicyChange,
		handle: func(s Services) request.Handler[policy.Parameters] {
			return request.Handler[policy.Parameters]{
				Permit: s.Policies.permit, Check: s.Policies.Check, Execute: s.Policies.changePolicy, Overtaken: s.Policies.overtaken,
				Complete: s.Policies.complete,
			}
		},
	}
}

func (a Policies) complete(_ context.Context, p *policy.Parameters) (changed bool, _ error) {
	for i, c := range p.Changes {
		completed, err := a.Kinds.Complete(c)
		if err != nil {
			return false, err
		}
		changed = changed || !bytes.Equal(completed.Document, c.Document)
		p.Changes[i] = completed
	}
	return changed, nil
}

func policyEffect(p policy.Parameters) (request.Effect, error) {
	return request.Effect{Policies: p.Changes}, nil
}

func describePolicyChange(kinds feature.PolicyKinds, p policy.Parameters) request.Description {
	var activated, retired []phrase.Phrase
	for _, c := range p.Changes {
		if c.Document == nil {
			retired = append(retired, policyCalled(kinds, c))
		} else {
			activated = append(activated, policyCalled(kinds, c))
		}
	}

	var changes []phrase.Phrase
	consequences := retiredVersions(kinds, p.Changes)
	if activated != nil {
		changes = append(changes, phrase.Of("activate %s", phrase.List(activated)))
	}
	if retired != nil {
		changes = append(changes, phrase.Of("retire %s", phrase.List(retired)))
		consequences = append(consequences, retirementEffects(kinds, p.Changes)...)
	}

	consequences = append(consequences, phrase.Of("The change takes effect immediately. No certificates or signatures are revoked."))
	d := request.Reversible(phrase.List(changes), consequences...)
	d.Policies = p.Changes
	return d
}

// retirementEffects tells apart the policies that admit clients from those that restrict them.
func retirementEffects(kinds feature.PolicyKinds, changes []policy.Change) (consequences []phrase.Phrase) {
	liftsLimits := false
	for _, c := range changes {
		if kind, _ := kinds.Find(c.Kind); kind.EndsAccess(c) {
			consequences = append(consequences, phrase.Of("All clients that depend on %s lose their access.", policyCalled(kinds, c)))
		} else if c.Document == nil {
			liftsLimits = true
		}
	}

	if liftsLimits {
		consequences = append(consequences,
			phrase.Of("A retired policy’s limits and approvals no longer apply, unless a built-in policy of the same name has them."))
	}
	return consequences
}

// retiredVersions tells of each policy under which old ciphertexts do not decrypt.
func retiredVersions(kinds feature.PolicyKinds, changes []policy.Change) (consequences []phrase.Phrase) {
	for _, c := range changes {
		var document struct {
			Oldest int `json:"oldest_version"`
		}
		kind, _ := kinds.Find(c.Kind)
		if kind.RetiresVersions && json.Unmarshal(c.Document, &document) == nil && document.Oldest > 1 {
			consequences = append(consequences,
				phrase.Of("Under this policy, data that %s encrypted before version %s cannot be decrypted.", c.Name, document.Oldest))
		}
	}
	return consequences
}

func policyCalled(kinds feature.PolicyKinds, c policy.Change) phrase.Phrase {
	if kind, known := kinds.Find(c.Kind); known {
		return phrase.Of(kind.Called, c.Name)
	}
	return phrase.Of("the policy %s/%s", c.Kind, c.Name)
}

// assessPolicyChange says whom the changes affect when taken together, or why they would now be refused.
func (d *Describer) assessPolicyChange(ctx context.Context, v request.Viewer, p policy.Parameters) (a request.Assessment, _ error) {
	if v.Decided {
		return a, nil
	}

	warnings, err := d.Plan(ctx, v.Principal, p.Changes)
	if refused := refusal.As(err); refused != nil {
		return request.Assessment{Warnings: []phrase.Phrase{refused.Phrase()}}, nil
	}
	if err != nil {
		return a, err
	}

	signers, err := d.RefusedSigners(ctx, v.Principal, p.Changes)
	a.Warnings = append(warnings, signers...)
	return a, err
}

// RefusedSigners names the service accounts that can sign with a key now, and could not after a change of its policy.
func (d *Describer) RefusedSigners(ctx context.Context, reader admin.Principal, changes []policy.Change) (out []phrase.Phrase, _ error) {
	if !reader.May(rbac.ReadServiceAccounts, rbac.Resource{}) {
		return nil, nil
	}

	inForce, err := d.Keys.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	for _, c := range changes {
		kind, _ := PolicyKinds(d.Features).Find(c.Kind)
		if kind.Signers == nil || c.Document == nil {
			continue
		}

		admitsNext, err := kind.Signers(c.Document)
		if err != nil {
			return nil, err
		}
		active, _ := inForce.Find(c.Kind, c.Name)
		admitsNow, err := kind.Signers(active.JSON)
		if err != nil { // there is no policy, or a policy that this change fixes
			admitsNow = func(string) bool { return true }
		}

		signers, err := d.accountsThatSign(ctx, c.Name)
		if err != nil {
			return nil, err
		}
		for _, signer := range signers {
			if admitsNow(signer) && !admitsNext(signer) {
				out = append(out, phrase.Of("%s could no longer sign with %s.", requesters.InWords(signer), c.Name))
			}
		}
	}
	return out, nil
}

// accountsThatSign returns the service accounts whose roles let them sign with a key, as requesters.
func (d *Describer) accountsThatSign(ctx context.Context, key string) (signers []string, _ error) {
	accounts, err := d.Accounts(ctx)
	if err != nil {
		return nil, err
	}

	for _, m := range accounts {
		who := admin.Principal{Kind: admin.ByServiceAccount, Name: m.Name, Owner: m.Owner, Assignments: m.Roles}
		if m.IsCurrent(d.Keys.Now()) && who.May(rbac.SignDocuments, rbac.Resource{Key: key}) {
			signers = append(signers, who.Requester())
		}
	}
	return signers, nil
}

func (a Policies) changePolicy(ctx context.Context, g *admin.Grant, p policy.Parameters) (any, error) {
	done := []string{}
	for _, c := range p.Changes {
		done = append(done, c.Kind+" "+c.Name)
	}

	before, err := a.Book.InForce(ctx)
	if err != nil {
		return nil, err
	}
	err = a.Book.Activate(ctx, g, p.Changes, "officers")
	return map[string]any{"changed": done}, errors.Join(err, a.activated(ctx, before)) // some may be in force despite an error
}

// activated revokes what the policies no longer allow, compared with an earlier set.
func (a Policies) activated(ctx context.Context, before *policy.Set) error {
	now, err := a.Book.InForce(ctx)
	if err != nil {
		return err
	}

	var rows []audit.RowChange
	for _, kind := range a.Kinds {
		if kind.Activated != nil {
			rows = append(rows, kind.Activated(before, now)...)
		}
	}
	if rows == nil {
		return nil
	}
	return a.Ledger.Write(ctx, rows...)
}
