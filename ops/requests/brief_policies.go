package requests

import (
	"encoding/json/v2"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/internal/phrase"
)

// This file says in words what the requests about policies and programs would do.

func policyBrief(kinds feature.PolicyKinds, p policy.Parameters) request.Brief {
	var activated, retired []phrase.Phrase
	for _, c := range p.Changes {
		if c.Document == nil {
			retired = append(retired, policyCalled(kinds, c))
		} else {
			activated = append(activated, policyCalled(kinds, c))
		}
	}

	var wishes []phrase.Phrase
	consequences := retiredVersions(kinds, p.Changes)
	if activated != nil {
		wishes = append(wishes, phrase.Of("put %s into force", phrase.List(activated)))
	}
	if retired != nil {
		wishes = append(wishes, phrase.Of("retire %s", phrase.List(retired)))
		consequences = append(consequences,
			phrase.Of("The limits and approvals of a retired policy end, unless a built-in one of that name has them."))
	}

	consequences = append(consequences, phrase.Of("That applies at once. No certificate or signature is revoked."))
	return request.Wishes(phrase.List(wishes), consequences...)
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
				phrase.Of("What %s encrypted before its version %s cannot be decrypted under this policy.", c.Name, document.Oldest))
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

func ceilingsBrief(admin.Why) request.Brief {
	return request.Wishes(phrase.Of("set the ceilings to what the policies need"),
		phrase.Of("From then on, whatever the ceilings do not allow is refused."))
}

// connectionBrief is the brief of an offer that lets a program or the jobs of a repository use a key.
func connectionBrief(offer connect.Offer, p connect.Parameters) request.Brief {
	use := useOfKey(offer.Roles, p.Key)
	b := request.Wishes(phrase.Of("let the program %s %s", p.Name, use),
		phrase.Count(p.Days, "Anyone with its API token can do that, for %s day.", "Anyone with its API token can do that, for %s days."))
	if offer.GivesLogin() {
		b = request.Wishes(phrase.Of("let the jobs of %s %s", p.Repository, use),
			phrase.Of("Anyone to whom %s gives an ID token for such a job can do that, without a stored secret.", p.Issuer))
	}

	if len(p.Approvers) > 0 {
		b.Consequences = append(b.Consequences,
			phrase.Of("Each signature by the key then needs the approval of one of these people, and not of the officers: %s.",
				phrase.List(p.Approvers)))
	} else if p.Approval {
		b.Consequences = append(b.Consequences, phrase.Of("Each signature waits for approval."))
	}
	if len(p.Generate) > 0 {
		b.Consequences = append(b.Consequences, phrase.Of("Keys that are created for it: %s.", phrase.List(p.Generate)))
	}
	return b
}

func useOfKey(roles []rbac.Role, key string) phrase.Phrase {
	encrypts := slices.Contains(roles, rbac.Sealer)
	decrypts := slices.Contains(roles, rbac.Opener)

	switch {
	case encrypts && decrypts:
		return phrase.Of("encrypt and decrypt with the key %s", key)
	case encrypts:
		return phrase.Of("encrypt with the key %s", key)
	case decrypts:
		return phrase.Of("decrypt with the key %s", key)
	}
	return phrase.Of("sign with the key %s", key)
}
