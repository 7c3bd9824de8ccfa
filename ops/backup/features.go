package backup

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
)

// featurePart is what a manifest holds of one feature. Its list may be empty.
type featurePart struct {
	name   feature.Name
	member *feature.ManifestMember
	items  feature.ManifestItems
}

// encodeFeatures returns the lists of the features as one JSON object.
func encodeFeatures(ctx context.Context, features feature.List, stored []feature.Stored, made time.Time) (jsontext.Value, error) {
	var text bytes.Buffer
	enc := jsontext.NewEncoder(&text)
	if err := enc.WriteToken(jsontext.BeginObject); err != nil {
		return nil, err
	}

	for _, d := range features {
		if d.Manifest == nil {
			continue
		}
		at := slices.IndexFunc(stored, func(s feature.Stored) bool { return s.Name == d.Name && s.Backup != nil })
		if at < 0 {
			return nil, fmt.Errorf("nothing reads %s for the manifest", d.Manifest.Name)
		}

		items, err := stored[at].Backup(ctx, made)
		if err != nil {
			return nil, err
		}
		if items.Len() == 0 {
			continue
		}

		if err := enc.WriteToken(jsontext.String(d.Manifest.Name)); err != nil {
			return nil, err
		}
		if err := json.MarshalEncode(enc, items, json.Deterministic(true)); err != nil {
			return nil, fmt.Errorf("encoding %s for the manifest: %w", d.Manifest.Name, err)
		}
	}

	if err := enc.WriteToken(jsontext.EndObject); err != nil {
		return nil, err
	}
	return text.Bytes(), nil
}

// decodeFeatures is the inverse of [encodeFeatures]. It refuses a member that no feature declares, which a restore would lose.
func decodeFeatures(features feature.List, object jsontext.Value) (parts []featurePart, err error) {
	lists := map[string]jsontext.Value{}
	if len(object) > 0 {
		if err := json.Unmarshal(object, &lists); err != nil {
			return nil, err
		}
	}

	for _, d := range features {
		if d.Manifest == nil {
			continue
		}
		list, present := lists[d.Manifest.Name]
		if !present {
			list = jsontext.Value("[]")
		}
		delete(lists, d.Manifest.Name)

		items, err := d.Manifest.Decode(list)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.Manifest.Name, err)
		}
		parts = append(parts, featurePart{name: d.Name, member: d.Manifest, items: items})
	}

	if unknown := slices.Sorted(maps.Keys(lists)); len(unknown) > 0 {
		return nil, fmt.Errorf("%w %q", json.ErrUnknownName, audit.Text(unknown[0], 64))
	}
	return parts, nil
}

func (m *Manifest) checkFeatures() error {
	for _, p := range m.parts {
		if err := p.items.Check(); err != nil {
			return err
		}
	}
	return nil
}

// Count returns how many items the manifest has in the list of a feature.
func (m *Manifest) Count(of feature.Name) int {
	for _, p := range m.parts {
		if p.name == of {
			return p.items.Len()
		}
	}
	return 0
}

// RestoreRevocations records the features' lists that revoke access. It comes before [Manifest.RestorePolicies].
func (m *Manifest) RestoreRevocations(ctx context.Context, ledger *audit.Ledger, now time.Time) error {
	return m.restoreParts(ctx, ledger, now, func(p featurePart) bool { return p.member.Withdraws })
}

// RestoreFeatures records the other lists of the features.
func (m *Manifest) RestoreFeatures(ctx context.Context, ledger *audit.Ledger, now time.Time) error {
	return m.restoreParts(ctx, ledger, now, func(p featurePart) bool { return !p.member.Withdraws })
}

func (m *Manifest) restoreParts(ctx context.Context, ledger *audit.Ledger, now time.Time, isDue func(featurePart) bool) error {
	to := feature.Restoration{Ledger: ledger, Origin: m.Origin, Made: m.Made, Now: now}
	for _, p := range m.parts {
		if !isDue(p) {
			continue
		}
		if err := p.items.Restore(ctx, to); err != nil {
			return err
		}
	}
	return nil
}

// featuresLack is the features' part of [Manifest.Lacks].
func (m *Manifest) featuresLack() (out []string) {
	var policies []policy.Document
	for _, p := range m.Policies {
		policies = append(policies, p.document())
	}

	for _, p := range m.parts {
		if p.member.Lacks != nil {
			out = append(out, p.member.Lacks(m.Made, policies)...)
		}
	}
	return out
}
