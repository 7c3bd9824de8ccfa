package sshca

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
)

// policyKind declares the policy of an SSH CA.
func policyKind() feature.PolicyKind {
	return feature.PolicyKind{
		Name:          PolicyKind,
		Called:        phrase.Form("the rules for the SSH CA %s"),
		AdmitsClients: true,
		Folder:        "ssh",
		Read:          feature.Reads(Read),
		Requesters:    feature.ListsOf(Read),
		Mistakes:      feature.MistakesOf(Read),
		Example: `{"users": {"roles": {"default": {"requesters": ["officer:*"], "principals": ["{user}"], "ttl": "8h"}}}, ` +
			`"hosts": {"roles": {"default": {"principals": ["dns:**.net.example"], "ttl": "30d"}}}}`,
		Form: []feature.Field{
			{Path: "users.roles.*.requesters", Control: feature.Lines, Values: "group:staff", Templates: feature.RequesterNames},
			{Path: "users.roles.*.principals", Control: feature.Lines, Values: "{user}"},
			{Path: "users.roles.*.domain", Control: feature.OneLine, Values: "example.com"},
			{Path: "users.roles.*.ttl", Control: feature.OneLine, Values: "8h"},
			{Path: "hosts.roles.*.principals", Control: feature.Lines, Values: "dns:**.net.example"},
			{Path: "hosts.roles.*.requesters", Control: feature.Lines, Values: "machine:ansible/*", Templates: feature.RequesterNames},
			{Path: "hosts.roles.*.ttl", Control: feature.OneLine, Values: "30d"},
		},
	}
}

// checkPolicies refuses an SSH CA that could never sign, and two policies at one path of Vault's API. Keys may come later, or with the same
// vote.
func (s *Service) checkPolicies(_ context.Context, r *feature.Review) error {
	type place struct {
		path, owner string
		changed     bool
	}

	var places []place
	for _, m := range mounts.MountsOf(r.After, false) {
		places = append(places, place{m.Path, "mount " + m.Name, r.Changed(mounts.PolicyKind, m.Name)})
	}

	ofMounts := len(places)
	for _, c := range CAsOf(r.After, s.cfg.Dev) {
		changed := r.Changed(PolicyKind, c.Name)
		for _, signer := range c.Signers() {
			own := place{signer.Path, fmt.Sprintf("%ss of SSH CA %s", signer.Type, c.Name), changed}
			others := places
			if _, defined := r.After.Find(PolicyKind, c.Name); !defined { // the built-in one gives way to mounts
				others = places[ofMounts:]
			}

			for _, other := range others {
				if (own.changed || other.changed) && mounts.Overlap(own.path, other.path) {
					return phrase.Errorf("the path %s of the %s overlaps %s of the %s; choose another",
						own.path, own.owner, other.path, other.owner)
				}
			}

			places = append(places, own)
			if err := checkSignerKey(r, signer); err != nil && changed {
				return fmt.Errorf("ssh %s: %w", c.Name, err)
			}
		}
	}
	return nil
}

func checkSignerKey(r *feature.Review, signer *Signer) error {
	if owner, version := versions.Split(signer.Key); version > 1 {
		return phrase.Errorf("%s is the name of a version; name the key %s", signer.Key, owner)
	}

	if key, exists := r.Key(signer.Key); exists {
		return feature.WithoutCode(signer.CheckKeyPurpose(key.Purpose))
	}
	return nil
}

// warnOfPolicies says what a change means for those who log in by SSH.
func warnOfPolicies(_ context.Context, r *feature.Review, _ admin.Principal) (feature.Warnings, error) {
	var warnings []phrase.Phrase
	for _, c := range r.Changes {
		if c.Kind == PolicyKind && c.Document == nil {
			warnings = append(warnings,
				phrase.Of("nobody could get or renew a certificate of SSH CA %s; those that exist stay valid", c.Name))
		}
	}

	all := CAsOf(r.After, false)
	for _, c := range all {
		if !r.Changed(PolicyKind, c.Name) {
			continue
		}

		warnings = append(warnings, c.Warnings()...)
		if _, replaces := r.Before.Find(PolicyKind, c.Name); replaces {
			warnings = append(warnings, c.Lacks()...)
		}

		for _, signer := range c.Signers() {
			for _, other := range all {
				if twin := other.Signer(signer.Type); other != c && twin != nil && twin.Key == signer.Key {
					warnings = append(warnings, phrase.Of("SSH CA %s shares key %s with SSH CA %s, so machines cannot tell them apart",
						c.Name, signer.Key, other.Name))
				}
			}

			if _, exists := r.Key(signer.Key); !exists {
				warnings = append(warnings,
					phrase.Of("SSH CA %s signs for %ss once there is a key %s of the purpose %s",
						c.Name, signer.Type, signer.Key, signer.Type.Purpose()))
			}
		}
	}
	return feature.Warnings{Access: warnings}, nil
}
