package requests

import (
	"fmt"

	"chancery/admin/policy"
	"chancery/enrol/mounts"
	"chancery/hsmstore/versions"
	"chancery/sshca"
)

// checkSSH refuses an SSH CA that could never sign, and two things at one path of Vault's API. Keys may come later, or with the same
// vote.
func (a Policies) checkSSH(now *policy.Set, changes []policy.Change) error {
	after := applied(now, changes)
	type place struct {
		path, owner string
		changed     bool
	}
	var places []place
	for _, m := range mounts.MountsOf(after, false) {
		places = append(places, place{m.Path, "mount " + m.Name, isChanged(changes, mounts.PolicyKind, m.Name)})
	}
	ofMounts := len(places)
	for _, c := range sshca.CAsOf(after, a.Dev) {
		changed := isChanged(changes, sshca.PolicyKind, c.Name)
		for _, s := range c.Signers() {
			own := place{s.Path, fmt.Sprintf("%ss of SSH CA %s", s.Type, c.Name), changed}
			others := places
			if _, defined := after.Find(sshca.PolicyKind, c.Name); !defined { // the built-in one gives way to mounts
				others = places[ofMounts:]
			}
			for _, other := range others {
				if (own.changed || other.changed) && mounts.Overlap(own.path, other.path) {
					return fmt.Errorf("the path %s of the %s overlaps %s of the %s; choose another",
						own.path, own.owner, other.path, other.owner)
				}
			}
			places = append(places, own)
			if err := a.checkSSHKey(s); err != nil && changed {
				return fmt.Errorf("ssh %s: %w", c.Name, err)
			}
		}
	}
	return nil
}

func (a Policies) checkSSHKey(s *sshca.Signer) error {
	if owner, version := versions.Split(s.Key); version > 1 {
		return fmt.Errorf("%s is the name of a version; name the key %s", s.Key, owner)
	}
	if key, exists := a.KeyNamed(s.Key); exists {
		return withoutCode(s.CheckKeyPurpose(key.Purpose))
	}
	return nil
}

// sshWarnings says what a change means for those who log in by SSH.
func (a Policies) sshWarnings(now *policy.Set, changes []policy.Change) (warnings []string) {
	for _, c := range changes {
		if c.Kind == sshca.PolicyKind && c.Document == nil {
			warnings = append(warnings,
				fmt.Sprintf("nobody could get or renew a certificate of SSH CA %s; those that exist stay valid", c.Name))
		}
	}
	all := sshca.CAsOf(applied(now, changes), false)
	for _, c := range all {
		if !isChanged(changes, sshca.PolicyKind, c.Name) {
			continue
		}
		warnings = append(warnings, c.Warnings()...)
		if _, replaces := now.Find(sshca.PolicyKind, c.Name); replaces {
			warnings = append(warnings, c.Lacks()...)
		}
		for _, s := range c.Signers() {
			for _, other := range all {
				if twin := other.Signer(s.Type); other != c && twin != nil && twin.Key == s.Key {
					warnings = append(warnings, fmt.Sprintf("SSH CA %s shares key %s with SSH CA %s, so machines cannot tell them apart",
						c.Name, s.Key, other.Name))
				}
			}
			if _, exists := a.KeyNamed(s.Key); !exists {
				warnings = append(warnings,
					fmt.Sprintf("SSH CA %s signs for %ss once there is a key %s of the purpose %s",
						c.Name, s.Type, s.Key, s.Type.Purpose()))
			}
		}
	}
	return warnings
}
