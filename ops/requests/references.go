package requests

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"maps"
	"slices"

	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
)

// references are the members by which policies name other things.
type references struct {
	Issuer    string            `json:"issuer"`
	Successor string            `json:"successor"`
	Profile   string            `json:"profile"`
	Profiles  map[string]string `json:"profiles"`
}

func (r references) profiles() []string {
	return append(slices.Sorted(maps.Keys(r.Profiles)), r.Profile)
}

// checkChange refuses, before any officer is asked, policies that would name an issuer or profile that does not exist. A
// policy may still be named after a future key or issuer, and a profile list a future issuer, so that it applies from the start.
func (a Policies) checkChange(parameters []byte) ([]string, error) {
	acts, err := a.Book.Check(parameters)
	if err != nil {
		return nil, err
	}
	p, err := policy.ReadParameters(parameters)
	if err != nil {
		return nil, err
	}
	set, err := a.Book.InForce(context.Background())
	if err != nil {
		return nil, err
	}
	if c := p.Changes[0]; len(p.Changes) == 1 && c.Document == nil {
		if _, inForce := set.Find(c.Kind, c.Name); !inForce {
			if c.Kind != ca.ProfilePolicy {
				return nil, fmt.Errorf("officers have put no %s %s into force; chancery policy list shows what is", c.Kind, c.Name)
			}
			return nil, fmt.Errorf("officers have put no %s %s into force; a built-in profile stays, and is narrowed with requesters",
				c.Kind, c.Name)
		}
	}
	for _, c := range p.Changes {
		if c.Kind == versions.PolicyKind {
			return nil, fmt.Errorf("the versions of a key change only by a rotation: chancery key rotate %s", c.Name)
		}
		if err := a.Sealing.CheckChange(context.Background(), c); err != nil {
			return nil, fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}
	if err := checkRequesters(set, p.Changes); err != nil {
		return nil, err
	}
	if err := a.checkReferences(set, p.Changes); err != nil {
		return nil, err
	}
	for _, c := range p.Changes {
		if err := a.tryProfile(c); err != nil {
			return nil, fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
		}
	}
	if err := a.checkPrograms(set, p.Changes); err != nil {
		return nil, err
	}
	if err := a.checkDevices(set, p.Changes); err != nil {
		return nil, err
	}
	if err := a.checkSSH(set, p.Changes); err != nil {
		return nil, err
	}
	return acts, a.checkProvisioners(set, p.Changes)
}

// tryProfile refuses a profile whose certificates the lints would stop.
func (a Policies) tryProfile(c policy.Change) error {
	if c.Kind != ca.ProfilePolicy || c.Document == nil {
		return nil
	}
	profile, err := certprofile.Read(c.Name, c.Document)
	if err != nil {
		return err
	}
	err = a.Try(context.Background(), profile)
	if refused := refusal.As(err); refused != nil {
		return errors.New(refused.Detail)
	}
	return err
}

func (a Policies) checkReferences(set *policy.Set, changes []policy.Change) error {
	changed := map[[2]string]policy.Change{}
	for _, c := range changes {
		changed[[2]string{c.Kind, c.Name}] = c
	}
	shipped := certprofile.ShippedProfiles()
	missing := func(profile string) bool {
		_, exists := set.Find(ca.ProfilePolicy, profile)
		if c, ok := changed[[2]string{ca.ProfilePolicy, profile}]; ok {
			exists = c.Document != nil
		}
		return profile != "" && !exists && shipped[profile] == nil
	}
	for _, c := range changes {
		var refs references
		// The issuer of a login signs tokens, and is not a CA.
		if c.Kind != workload.PolicyKind && c.Document != nil && json.Unmarshal(c.Document, &refs) == nil {
			if err := a.checkExist(refs, missing); err != nil {
				return fmt.Errorf("%s %s: %w", c.Kind, c.Name, err)
			}
		}
		if c.Kind != ca.ProfilePolicy || !missing(c.Name) {
			continue
		}
		for _, d := range set.Kind(ProvisionerPolicy) {
			var uses references
			if _, too := changed[[2]string{d.Kind, d.Name}]; !too && json.Unmarshal(d.JSON, &uses) == nil &&
				slices.Contains(uses.profiles(), c.Name) {
				return fmt.Errorf("profile %s is used by provisioner %s; change that first", c.Name, d.Name)
			}
		}
	}
	return nil
}

func (a Policies) checkExist(refs references, missingProfile func(string) bool) error {
	for _, name := range []string{refs.Issuer, refs.Successor} {
		if name != "" && !a.HasIssuer(name) {
			return fmt.Errorf("there is no issuer %q; create it first", refusal.Clip(name))
		}
	}
	for _, name := range refs.profiles() {
		if missingProfile(name) {
			return fmt.Errorf("there is no profile %q; activate it first, or in the same request", refusal.Clip(name))
		}
	}
	return nil
}
