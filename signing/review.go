package signing

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/patterns"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
)

// policyIn returns the policy of a key. A policy that is missing, or that a newer version wrote, is returned as empty.
func policyIn(set *policy.Set, key string) *Policy {
	d, _ := set.Find(PolicyKind, key)
	if p, err := ReadPolicy(d.JSON); err == nil {
		return p
	}
	return &Policy{}
}

// needsOwnStamps reports whether no signature can be made without a key for timestamps.
func (p *Policy) needsOwnStamps() bool { return p.Stamp == "always" && p.StampURL == "" }

// hasStampKey reports whether some key makes timestamps for signatures of one kind. ML-DSA keys stamp only their own kind.
func (s *Signer) hasStampKey(forMLDSA bool) bool {
	return slices.ContainsFunc(s.cfg.Keys.Keys(), func(k hsmstore.KeyInfo) bool {
		return k.Purpose == audit.PurposeTimestamp && k.State == hsmstore.KeyUsable && (forMLDSA || !keyalg.IsMLDSA(k.Algorithm))
	})
}

// checkPolicies refuses a policy under which every signature would fail.
func (s *Signer) checkPolicies(ctx context.Context, r *feature.Review) error {
	if err := s.checkStamps(r); err != nil {
		return err
	}
	if err := checkComplete(r); err != nil {
		return err
	}

	current := func(key string) (hsmstore.KeyInfo, bool) {
		if all, err := versions.Find(s.cfg.Keys, r.After, key, s.cfg.Now()); err == nil {
			key = all.Current.Name()
		}
		return r.Key(key)
	}
	if err := checkProfiles(r, current); err != nil {
		return err
	}

	return s.checkApprovers(ctx, r)
}

// checkComplete refuses a new policy that has bypassed completePolicy, as in a request that an officer has signed with another program.
func checkComplete(r *feature.Review) error {
	for _, c := range r.Changes {
		now, _ := r.Before.Find(c.Kind, c.Name)
		if c.Kind == PolicyKind && policyIn(r.After, c.Name).omitsChecked() && !bytes.Equal(now.JSON, c.Document) {
			return phrase.Errorf("key %s needs approval, so its policy must say checked: true, or checked: false for bare digests", c.Name)
		}
	}
	return nil
}

// warnOfChecks says whom a policy stops that begins to have the files of approved signatures checked.
func warnOfChecks(r *feature.Review) (warnings []phrase.Phrase) {
	for _, c := range r.Changes {
		before := policyIn(r.Before, c.Name)
		after := policyIn(r.After, c.Name)
		if c.Kind != PolicyKind || !after.Approval || !after.IsChecked() || before.IsChecked() {
			continue
		}

		if key, _ := r.Key(c.Name); key.Purpose == audit.PurposeDigest {
			warnings = append(warnings, phrase.Of(
				"key %s would sign no bare digests, because nobody can check them; to approve them, write checked: false", c.Name))
		} else if before.Approval {
			warnings = append(warnings, phrase.Of("key %s would refuse programs that request single signatures through the API; "+
				"chancery-sign keeps working, and approvers need the files unless it has --upload", c.Name))
		}
	}
	return warnings
}

// namedProfile is a profile that the policy of a key names.
type namedProfile struct{ key, profile string }

// affectedProfiles lists the named profiles that a change sets, changes or removes.
func affectedProfiles(r *feature.Review) (affected []namedProfile) {
	for _, d := range r.After.Kind(PolicyKind) {
		profile := policyIn(r.After, d.Name).Profile
		isNew := profile != policyIn(r.Before, d.Name).Profile
		if profile != "" && (isNew || r.Changed(ca.ProfilePolicy, profile)) {
			affected = append(affected, namedProfile{d.Name, profile})
		}
	}
	return affected
}

// checkProfiles refuses changes after which the profile that a key's policy names would not certify that key. current returns the
// version of a key that signs, and false if the policy precedes its key.
func checkProfiles(r *feature.Review, current func(key string) (hsmstore.KeyInfo, bool)) error {
	for _, named := range affectedProfiles(r) {
		key, keyExists := current(named.key)
		certifiesKey := func(p *certprofile.Profile) error {
			signsFiles := p.Purpose == audit.PurposeCode || p.Purpose == audit.PurposeDocument
			switch {
			case !p.For(certprofile.ClusterKeys) || !signsFiles || keyExists && p.Purpose != key.Purpose:
				return phrase.Errorf("profile %s needs cluster-keys in certifies, and the key's purpose, code or document, as key_purpose",
					p.Name)
			case p.Purpose == audit.PurposeCode && !slices.Contains(p.EKU, x509.ExtKeyUsageCodeSigning):
				return phrase.Errorf("profile %s needs codeSigning in ext_key_usage", p.Name)
			case keyExists:
				return feature.WithoutCode(p.CheckAlgorithm(p.Name, key.Algorithm))
			}
			return nil
		}

		if err := r.CheckRoute(r.After, named.profile, "", certifiesKey); err != nil {
			return phrase.Errorf("key %s would get no certificate: %w", named.key, err)
		}
	}
	return nil
}

// warnOfProfiles tells the officers which certificates they approve, because a key gets its own without a request.
func warnOfProfiles(r *feature.Review) (warnings []phrase.Phrase) {
	for _, named := range affectedProfiles(r) {
		if named.profile == policyIn(r.Before, named.key).Profile {
			continue // its certificate stays until it is due
		}

		profile, err := r.Profile(r.After, named.profile)
		if err != nil {
			continue // checkProfiles refuses the change
		}
		route, err := r.RouteUnder(r.After)(profile, "")
		if err != nil {
			continue
		}

		ends := time.Now().Add(time.Duration(profile.Validity))
		if route.Ends.Before(ends) {
			ends = route.Ends
		}
		warnings = append(warnings, phrase.Of("key %s will get a new certificate from %s, valid until %s, without a further approval",
			named.key, route.Issuer, ends.UTC().Format(time.DateOnly)))
	}
	return warnings
}

// checkApprovers refuses a policy that newly names an approver who could not vote, as after a slip in the name.
func (s *Signer) checkApprovers(ctx context.Context, r *feature.Review) error {
	for _, c := range r.Changes {
		panel := policyIn(r.After, c.Name).Approvers
		if c.Kind != PolicyKind || panel == nil || panel.Equal(policyIn(r.Before, c.Name).Approvers) {
			continue
		}

		userLists, err := s.cfg.Users.UserLists(ctx)
		if err != nil {
			return err
		}

		userList := userLists.Current()
		for _, name := range panel.People {
			person, listed := userList.Officer(name)
			if !listed || !admin.PrincipalOf(userList, person).MaySome(rbac.Vote) {
				return fmt.Errorf("key %s: %q cannot approve; chancery people list must show that name, with the role approver",
					c.Name, name)
			}
		}
	}
	return nil
}

// checkStamps refuses a policy that demands timestamps which no key makes. A policy that demands them already may be changed, so that an
// urgent change is not held up.
func (s *Signer) checkStamps(r *feature.Review) error {
	for _, c := range r.Changes {
		newlyDemands := c.Kind == PolicyKind && policyIn(r.After, c.Name).needsOwnStamps() && !policyIn(r.Before, c.Name).needsOwnStamps()
		key, _ := r.Key(c.Name)
		if newlyDemands && !s.hasStampKey(keyalg.IsMLDSA(key.Algorithm)) {
			return phrase.Errorf("key %s would sign nothing, because stamp is always and no key makes timestamps; set stamp_url, "+
				"or first run %s", c.Name, createStampKey)
		}
	}
	return nil
}

// warnOfPolicies names the roles of logins that are given a key whose policy would refuse them, and the certificates that keys will get.
func warnOfPolicies(_ context.Context, r *feature.Review, _ admin.Principal) (w feature.Warnings, _ error) {
	before := phrase.Strings(shutOutLogins(r.Before))
	for _, warning := range shutOutLogins(r.After) {
		if !slices.Contains(before, warning.String()) {
			w.Access = append(w.Access, warning)
		}
	}

	w.Routes = warnOfProfiles(r)
	w.Stopped = warnOfChecks(r)
	return w, nil
}

func shutOutLogins(set *policy.Set) (warnings []phrase.Phrase) {
	for _, l := range workload.LoginsOf(set) {
		for _, role := range slices.Sorted(maps.Keys(l.Roles)) {
			for _, a := range l.Roles[role].Assignments() {
				jobs := JobsOf(l.Name, role)
				if a.Role == rbac.Signer && a.Key != "" && !policyIn(set, a.Key).AdmitsSome(jobs) {
					warnings = append(warnings, phrase.Of(
						"role %s of login %s could not sign with key %s; add %s to the key's requesters", role, l.Name, a.Key, jobs))
				}
			}
		}
	}
	return warnings
}

// JobsOf returns how a policy names all that log in as one role.
func JobsOf(login, role string) string {
	return admin.Principal{Kind: admin.ByLogin, Name: login + "/" + role + "/*"}.Requester()
}

// AdmitsSome is [Policy.Admits] for a name that may end in *. It is enough that the policy lists one requester that begins so.
func (p *Policy) AdmitsSome(requesters string) bool {
	beginning, isOpen := strings.CutSuffix(requesters, "*")
	isAmongThem := func(listed string) bool { return isOpen && strings.HasPrefix(listed, beginning) }
	admitsSome := func(list []string) bool {
		return len(list) == 0 || patterns.FinalStar.MatchAny(list, requesters) || slices.ContainsFunc(list, isAmongThem)
	}
	return admitsSome(p.Requesters) && admitsSome(p.Builders)
}

// listedAs returns what a policy should list to admit a requester. For a job that is its whole role, as its name changes with each tag.
func listedAs(requester string) string {
	name, isJob := strings.CutPrefix(requester, "login:")
	if parts := strings.SplitN(name, "/", 3); isJob && len(parts) == 3 {
		return JobsOf(parts[0], parts[1])
	}
	return requester
}

// KeysOfApprovers returns, by a person's name, the keys whose policies name that person as an approver.
func KeysOfApprovers(set *policy.Set) map[string][]string {
	keys := map[string][]string{}
	for _, d := range set.Kind(PolicyKind) {
		if panel := policyIn(set, d.Name).Approvers; panel != nil {
			for _, person := range panel.People {
				keys[person] = append(keys[person], d.Name)
			}
		}
	}
	return keys
}
