package kms

import (
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/kms/tenant"
)

// checkNames refuses a family or an alias that could not work.
func (ts Tenants) checkNames(ctx context.Context, now, then *Key) error {
	if then.Policy.Family == nil && then.Policy.Aliases == nil {
		return nil
	}
	if then.Policy.Family != nil && len(now.versions) > 0 && now.Purpose != audit.PurposeEncryption {
		return fmt.Errorf("key %s has the purpose %s; a family needs an encryption key", now.Name, now.Purpose)
	}

	for _, alias := range then.Policy.Aliases {
		other, err := ts.service.Inventory().Key(ctx, alias)
		if err != nil && !refusal.Is(err, refusal.NoSuchItem) {
			return err
		}
		if other != nil && !slices.Contains(now.Policy.Aliases, alias) {
			return fmt.Errorf("the alias %s is a name of key %s already", alias, other.Reference())
		}
	}

	return nil
}

// affected says what a change of policy means for the tenant keys of a family.
func (ts Tenants) affected(ctx context.Context, now, then *Key) (warnings []phrase.Phrase, err error) {
	was, f := now.Policy.Family, then.Policy.Family
	if f != nil && (was == nil || !slices.Equal(was.Creators, f.Creators) || !slices.Equal(was.Names, f.Names)) {
		warnings = append(warnings, phrase.Of("without a vote, %s could create up to %d keys named %s, and destroy them after %d days",
			strings.Join(f.Creators, ", "), f.Limit(), strings.Join(f.Names, ", "), then.Policy.Wait()))
	}

	records, err := ts.service.cfg.Storage.TenantKeys(ctx, now.Name)
	if err != nil {
		return nil, err
	}

	records = slices.DeleteFunc(records, func(t tenant.Key) bool { return t.State(ts.service.cfg.Now()) == tenant.Destroyed })
	if names := objectsBelow(records, now.Oldest(), then.Oldest()); len(names) > 0 {
		warnings = append(warnings, phrase.Of("PKCS #11 objects such as %s would stop, and cannot move to a later version: %d",
			names[0], len(names)))
	}
	if names := objectsBelow(records, 1, math.MaxInt); len(names) > 0 && len(now.Policy.Context) == 0 && len(then.Policy.Context) > 0 {
		warnings = append(warnings, phrase.Of("PKCS #11 objects such as %s would stop, as they have no context: %d",
			names[0], len(names)))
	}

	records = slices.DeleteFunc(records, func(t tenant.Key) bool { return t.State(ts.service.cfg.Now()) != tenant.Enabled })
	switch {
	case len(records) == 0:
	case was != nil && f == nil:
		warnings = append(warnings, phrase.Of("the tenant keys of %s would stop: %d", now.Name, len(records)))
	case was == nil && f != nil:
		warnings = append(warnings, phrase.Of("the tenant keys of %s would work again: %d", now.Name, len(records)))
	case was != nil && !maps.EqualFunc(was.Only, f.Only, slices.Equal):
		known, err := ts.knownRequesters(ctx, now, records)
		if err != nil {
			return nil, err
		}
		warnings = append(warnings, confinements(was, f, known, records)...)
	}

	return warnings, nil
}

// maxKnownUses bounds the pairs of requester and action that are read for each version of a family's key, newest first.
const maxKnownUses = 200

// knownRequesters lists the requesters who have used a family's key, or have created one of its tenant keys.
func (ts Tenants) knownRequesters(ctx context.Context, family *Key, records []tenant.Key) ([]string, error) {
	known := map[string]bool{}
	for _, t := range records {
		known[t.Creator] = true
	}

	for _, v := range family.Versions() {
		usage, err := ts.service.cfg.Storage.Usage(ctx, v.SPKIHash(), maxKnownUses)
		if err != nil {
			return nil, err
		}
		for _, u := range usage {
			known[u.Requester] = true
		}
	}

	return slices.Sorted(maps.Keys(known)), nil
}

// confinements says what known requesters would lose by a change of [Family.Only], and which new patterns match none of them.
func confinements(was, next *Family, known []string, records []tenant.Key) (warnings []phrase.Phrase) {
	for _, pattern := range slices.Sorted(maps.Keys(next.Only)) {
		_, inForce := was.Only[pattern]
		if !inForce && !slices.ContainsFunc(known, Patterns{pattern}.matchRequester) {
			warnings = append(warnings, phrase.Of(
				"only: %s matches none of the family's recent users; check it, as a requester that is not listed reaches all", pattern))
		}
	}

	for _, requester := range known {
		lost := 0
		for _, t := range records {
			if !next.reachesKey(requester, &t) && was.reachesKey(requester, &t) {
				lost++
			}
		}
		if lost > 0 {
			warnings = append(warnings, phrase.Of("tenant keys that %s could no longer use: %d", requester, lost))
		}
	}

	return warnings
}

// objectsBelow names the PKCS #11 objects that depend on a version of their family's key from first to before end.
func objectsBelow(records []tenant.Key, first, end int) (names []string) {
	for _, t := range records {
		if t.Object != nil && t.FamilyVersion() >= first && t.FamilyVersion() < end {
			names = append(names, t.Name())
		}
	}
	return names
}
