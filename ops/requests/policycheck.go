package requests

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Check refuses, before any officer is asked, changes that could never work: first by the rules for all kinds, then by the rules of each
// feature.
func (a Policies) Check(ctx context.Context, p policy.Parameters) error {
	if err := a.Book.Check(p.Changes); err != nil {
		return err
	}
	r, err := a.review(ctx, p.Changes)
	if err != nil {
		return err
	}

	for _, check := range []func(*feature.Review) error{a.checkOn, checkRetired, checkSchedules, a.checkPatterns, a.checkReferences} {
		if err := check(r); err != nil {
			return err
		}
	}
	for _, c := range p.Changes {
		if err := a.tryProfile(ctx, c); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}
	if err := a.checkNameLimits(ctx, r); err != nil {
		return fmt.Errorf("%s %s: %w", ca.ServerPolicy, ca.NamesDocument, err)
	}
	if err := a.checkWitnessed(ctx, r); err != nil {
		return fmt.Errorf("%s %s: %w", ca.ServerPolicy, ca.WitnessedDocument, err)
	}

	for _, f := range a.Features {
		if f.Policies.Check == nil {
			continue
		}
		if err := f.Policies.Check(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// checkNameLimits refuses new limits that no signing limit would enforce, or under which the server could not renew its own certificate.
func (a Policies) checkNameLimits(ctx context.Context, r *feature.Review) error {
	limits := ca.NameLimitsIn(r.After)
	if !r.Changed(ca.ServerPolicy, ca.NamesDocument) || len(limits.Permit) == 0 {
		return nil
	}

	if a.HSM == nil || !a.HSM.HasSigningLimits(ctx) {
		return errors.New("the list needs signing limits, and this CA has none yet; ask for them with chancery hsm ceilings propose")
	}
	if own, has := limits.Outside(a.OwnNames); has {
		return fmt.Errorf("permit: it leaves out %s, which the server needs for its own certificate", own)
	}
	return nil
}

// permit applies checkOn to a request that may have been made while a feature was still on.
func (a Policies) permit(ctx context.Context, p policy.Parameters) error {
	r, err := a.review(ctx, p.Changes)
	if err != nil {
		return err
	}
	return a.checkOn(r)
}

// checkOn refuses to set anything up for a feature that is off, or with one of its built-in profiles.
func (a Policies) checkOn(r *feature.Review) error {
	for _, c := range r.Changes {
		if a.setsNothingUp(r.Before, c) {
			continue
		}

		if err := a.On.Require(a.kindOf(c).Feature); err != nil {
			return err
		}

		// An export has the built-in profiles too. Applying it must not turn the profiles of a feature that is off into the officers' own
		// profiles.
		if c.Kind == ca.ProfilePolicy {
			if err := r.CheckOffered(r.Before, c.Name); err != nil {
				return err
			}
		}

		for _, profile := range feature.ReferencesIn(c.Document).Profiles {
			if err := r.CheckOffered(r.After, profile); err != nil {
				return err
			}
		}
	}

	return nil
}

// setsNothingUp reports whether a change takes a policy out of force, leaves it as it is, or only gives it another CA. The
// rotation of a CA must do the last, or the policy would name a closed CA when its feature is turned on again.
func (a Policies) setsNothingUp(now *policy.Set, c policy.Change) bool {
	if c.Document == nil {
		return true
	}

	current, inForce := now.Find(c.Kind, c.Name)
	var before, after map[string]any
	if !inForce || json.Unmarshal(current.JSON, &before) != nil || json.Unmarshal(c.Document, &after) != nil {
		return false
	}

	if !a.kindOf(c).ForeignIssuer {
		delete(before, "issuer")
		delete(after, "issuer")
	}
	return reflect.DeepEqual(before, after)
}

// checkRetired refuses a request that would only take out of force what is not in force.
func checkRetired(r *feature.Review) error {
	if len(r.Changes) != 1 || r.Changes[0].Document != nil {
		return nil
	}

	c := r.Changes[0]
	if _, inForce := r.Before.Find(c.Kind, c.Name); inForce {
		return nil
	}
	if c.Kind == ca.ProfilePolicy {
		return fmt.Errorf(
			"officers have put no %s %s into force; a built-in profile cannot be removed, but can be restricted with requesters",
			c.Kind, c.Name)
	}
	return phrase.Errorf("officers have put no %s %s into force; chancery policy list shows the policies in force", c.Kind, c.Name)
}

func checkSchedules(r *feature.Review) error {
	for _, c := range r.Changes {
		if c.Kind == versions.PolicyKind {
			return fmt.Errorf("the versions of a key change only by a rotation: chancery key rotate %s", c.Name)
		}
	}
	return nil
}

// checkPatterns refuses a change that adds a pattern which can match nothing. A pattern that is in force in the same list may stay, so that
// it does not hold up a rotation or an urgent change. The health report names it until it is gone.
func (a Policies) checkPatterns(r *feature.Review) error {
	for _, c := range r.Changes {
		current, _ := r.Before.Find(c.Kind, c.Name)
		err := cmp.Or(
			addedMistake(a.Kinds.RequesterMistakes(c.Kind, c.Name, current.JSON), a.Kinds.RequesterMistakes(c.Kind, c.Name, c.Document)),
			addedMistake(a.Kinds.PatternMistakes(c.Kind, c.Name, current.JSON), a.Kinds.PatternMistakes(c.Kind, c.Name, c.Document)),
		)
		if err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}

	return nil
}

type mistake interface {
	comparable
	error
}

// addedMistake returns the first of the proposed mistakes that is not in force already, or nil.
func addedMistake[M mistake](inForce, proposed []M) error {
	for _, m := range proposed {
		if !slices.Contains(inForce, m) {
			return m
		}
	}
	return nil
}

// checkReferences refuses policies that would name an issuer or profile that does not exist. A policy may still be named after a
// future key or issuer, and a profile list a future issuer, so that it applies from the start.
func (a Policies) checkReferences(r *feature.Review) error {
	for _, c := range r.Changes {
		if a.kindOf(c).ForeignIssuer {
			continue
		}
		if err := a.checkExist(feature.ReferencesIn(c.Document), r.After); err != nil {
			return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}
	return nil
}

func (a Policies) checkExist(named feature.References, set *policy.Set) error {
	for _, name := range named.Issuers {
		if !a.CA.Registry.HasIssuer(name) {
			return phrase.Errorf("there is no issuer %q; create it first", refusal.Clip(name))
		}
	}

	for _, name := range named.Profiles {
		if !feature.HasProfile(set, name) {
			return phrase.Errorf("there is no profile %q; activate it first, or in the same request", refusal.Clip(name))
		}
	}

	return nil
}

// tryProfile refuses a profile whose certificates the lints would stop.
func (a Policies) tryProfile(ctx context.Context, c policy.Change) error {
	if c.Kind != ca.ProfilePolicy || c.Document == nil {
		return nil
	}
	profile, err := certprofile.Read(c.Name, c.Document)
	if err != nil {
		return err
	}
	return feature.WithoutCode(a.CA.TryProfile(ctx, profile))
}
