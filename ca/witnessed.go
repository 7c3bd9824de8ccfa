package ca

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin/policy"
	"chancery/admin/signlimit"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
)

// WitnessedDocument names the [ServerPolicy] that lists the keys which sign only what witnesses have seen. It is a document of its own,
// so that no edit of a key's other policies can drop that.
const WitnessedDocument = "witnessed"

// WitnessedKeys has the witnesses of keys, by the keys' names.
type WitnessedKeys map[string]signlimit.Witnessed

// witnessedPolicy is the policy `server/witnessed`: the keys that sign only what witnesses have seen.
type witnessedPolicy struct {
	// Keys lists those keys by name.
	Keys map[string]struct {
		// Witnesses lists the public keys of the witnesses.
		Witnesses []string `json:"witnesses"`

		// Quorum is the number of witnesses that must cosign. The default is all of them.
		Quorum *int `json:"quorum"`
	} `json:"keys"`
}

// readWitnessed fills in the quorum of a key that names none, which is all its witnesses.
func readWitnessed(text []byte) (WitnessedKeys, error) {
	var document witnessedPolicy
	if err := jsondoc.Decode(text, &document); err != nil {
		return nil, err
	}

	keys := WitnessedKeys{}
	for _, name := range slices.Sorted(maps.Keys(document.Keys)) {
		written := document.Keys[name]
		w := signlimit.Witnessed{Quorum: len(written.Witnesses)}
		if written.Quorum != nil {
			w.Quorum = *written.Quorum
		}
		for _, key := range written.Witnesses {
			w.Witnesses = append(w.Witnesses, strings.TrimSpace(key))
		}

		if err := w.Check(name); err != nil {
			return nil, fmt.Errorf("keys.%s: %w", refusal.Clip(name), err)
		}
		keys[name] = w
	}
	return keys, nil
}

// WitnessedKeysIn returns the keys that a set of policies lists. If the document cannot be read there are none. The signing limits then
// keep their witnesses until officers approve a request that says otherwise.
func WitnessedKeysIn(set *policy.Set) WitnessedKeys {
	d, _ := set.Find(ServerPolicy, WitnessedDocument)
	keys, _ := readWitnessed(d.JSON)
	return keys
}

// WithSuccessors adds the keys of the issuers that have taken the place of a listed one, so that a rotation does not end the
// protection. A successor that is listed itself keeps its own witnesses, and passes these on.
func (listed WitnessedKeys) WithSuccessors(set *policy.Set, issuers map[string]IssuerFacts) WitnessedKeys {
	all := maps.Clone(listed)
	for _, name := range slices.Sorted(maps.Keys(issuers)) {
		witnesses, isListed := listed[issuers[name].Key]
		if !isListed {
			continue
		}

		for {
			successor, exists := issuers[settingsIn(set, name).Successor]
			if _, hasWitnesses := all[successor.Key]; !exists || hasWitnesses {
				break
			}
			all[successor.Key] = witnesses
			name = successor.Name
		}
	}
	return all
}
