package requests

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// nameWarnings says whom a change of server/names or of a profile stops.
func nameWarnings(ctx context.Context, r *feature.Review, by admin.Principal) ([]phrase.Phrase, error) {
	changesProfile := slices.ContainsFunc(r.Changes, func(c policy.Change) bool { return c.Kind == ca.ProfilePolicy })
	changesLimits := r.Changed(ca.ServerPolicy, ca.NamesDocument)
	if !changesProfile && !changesLimits {
		return nil, nil
	}

	before := readNameRules(r, r.Before)
	after := readNameRules(r, r.After)

	var warnings []phrase.Phrase
	if added := missingFrom(before.limits, after.limits); len(added) > 0 {
		warnings = append(warnings, phrase.Of("added to server/names: %s", feature.Abbreviate(added)))
	}
	if removed := missingFrom(after.limits, before.limits); len(removed) > 0 && len(after.limits.Permit) == 0 {
		warnings = append(warnings, phrase.Of("server/names would allow any name"))
	} else if len(removed) > 0 {
		warnings = append(warnings, phrase.Of("removed from server/names: %s", feature.Abbreviate(removed)))
	}

	stopped := slices.DeleteFunc(after.stopped, func(name string) bool {
		return slices.Contains(before.stopped, name) && !r.Changed(ca.ProfilePolicy, name)
	})
	if len(stopped) > 0 {
		warnings = append(warnings,
			phrase.Of("these profiles could issue nothing, because server/names allows none of their names: %s",
				feature.Abbreviate(stopped)))
	}

	if !changesLimits && before.hasSameProfileNames(after) {
		return warnings, nil
	}
	renewals, err := r.StoppedRenewals(ctx, by, func(c *ca.Certificate) (string, error) {
		if name := after.refusedName(c); name != "" && before.refusedName(c) == "" {
			return name, nil
		}
		return "", nil
	})
	return append(warnings, renewals...), err
}

// nameRules holds what one set of policies says about names.
type nameRules struct {
	limits   ca.NameLimits
	profiles map[string]*certprofile.Profile
	stopped  []string // the profiles for which the limits leave no name
}

func readNameRules(r *feature.Review, set *policy.Set) nameRules {
	rules := nameRules{limits: ca.NameLimitsIn(set), profiles: map[string]*certprofile.Profile{}}
	findRoute := r.RouteUnder(set)

	for _, d := range ca.WithBuiltinProfiles(set.Kind(ca.ProfilePolicy)) {
		profile, err := r.Profile(set, d.Name)
		if err != nil { // its feature is off, or it is unreadable, which the health check reports
			continue
		}

		rules.profiles[d.Name] = profile
		if _, err := findRoute(profile, ""); errors.Is(err, ca.ErrNoNameLeft) {
			rules.stopped = append(rules.stopped, d.Name)
		}
	}
	return rules
}

// hasSameProfileNames reports whether each profile still exists in next, with the same rules for names.
func (rules nameRules) hasSameProfileNames(next nameRules) bool {
	for name, profile := range rules.profiles {
		if next.profiles[name] == nil || !reflect.DeepEqual(profile.Names, next.profiles[name].Names) {
			return false
		}
	}
	return true
}

// refusedName returns the name for which a renewal would be refused, the serial if no single name is the cause, or "".
func (rules nameRules) refusedName(c *ca.Certificate) string {
	profile := rules.profiles[c.Profile]
	if profile == nil {
		return c.Serial
	}

	refused := refusal.As(rules.limits.CheckWithProfile(profile, c.Names))
	if refused == nil {
		return ""
	}
	if name, ok := refused.Subject.(san.Name); ok {
		return name.Value
	}
	return c.Serial
}

// missingFrom returns the rules of other that a list lacks.
func missingFrom(list, other ca.NameLimits) []string {
	present := slices.Sorted(slices.Values(certprofile.RuleTexts(list.Permit)))
	return slices.DeleteFunc(certprofile.RuleTexts(other.Permit), func(rule string) bool {
		_, found := slices.BinarySearch(present, rule)
		return found
	})
}
