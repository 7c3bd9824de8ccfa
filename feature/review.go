package feature

import (
	"context"
	"crypto/x509"
	"encoding/json/v2"
	"fmt"
	"maps"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Reviewer is a feature's review of a change of policies, before officers vote on it. It is asked about every change, because a change of a
// profile or an issuer can stop what its own policies allow. Either function may be nil.
type Reviewer struct {
	// Check refuses a change under which one of the feature's policies could never work.
	Check func(ctx context.Context, r *Review) error
	// Warn says whom a change affects, as far as a principal may know. That may be meant, so it is not refused.
	Warn func(ctx context.Context, r *Review, by admin.Principal) (Warnings, error)
}

// Warnings are sentences for the officers, who are shown the warnings of all features in the order of these fields.
type Warnings struct {
	Data    []phrase.Phrase // who can no longer read or write protected data
	Access  []phrase.Phrase // whom the changed policies let in or leave out
	Routes  []phrase.Phrase // requests that go to another issuer
	Stopped []phrase.Phrase // what stops working elsewhere
}

// Review is a change of policies, with a small view of the CA. Each document has passed the Read of its kind.
type Review struct {
	Changes       []policy.Change
	Before, After *policy.Set

	// Route is [ca.Registry.Route], which knows the policies in force. See also [Review.RouteUnder].
	Route ca.RouteFinder
	// Certificates is [ca.Inventory.Certificates].
	Certificates func(ctx context.Context, q ca.Query) (ca.Page, error)
	// Key finds a key whose ceremony was finished.
	Key func(name string) (hsmstore.KeyInfo, bool)
	// Withheld is the result of [List.WithheldProfiles].
	Withheld map[string]error
	On       Set
}

// NewReview returns the review of changes to a set of policies. The caller adds the view of the CA.
func NewReview(before *policy.Set, changes ...policy.Change) *Review {
	return &Review{Changes: changes, Before: before, After: before.With(changes...)}
}

// Changed reports whether a policy is among the changes.
func (r *Review) Changed(kind, name string) bool {
	return slices.ContainsFunc(r.Changes, func(c policy.Change) bool { return c.Kind == kind && c.Name == name })
}

// HasProfile reports whether a set of policies has a profile, or it is built in.
func HasProfile(set *policy.Set, name string) bool {
	_, exists := findProfile(set, name)
	return exists
}

func findProfile(set *policy.Set, name string) (policy.Document, bool) {
	return policy.NewSet(ca.WithBuiltinProfiles(set.Kind(ca.ProfilePolicy))...).Find(ca.ProfilePolicy, name)
}

// Profile reads a profile as a set of policies has it. It refuses a built-in profile whose feature is off.
func (r *Review) Profile(set *policy.Set, name string) (*certprofile.Profile, error) {
	if err := r.CheckOffered(set, name); err != nil {
		return nil, err
	}

	d, exists := findProfile(set, name)
	if !exists {
		return nil, fmt.Errorf("there is no profile %q", name)
	}
	return certprofile.Read(name, d.JSON)
}

// CheckOffered refuses a built-in profile whose feature is off, unless officers have defined a profile of that name themselves.
func (r *Review) CheckOffered(set *policy.Set, profile string) error {
	if _, defined := set.Find(ca.ProfilePolicy, profile); defined {
		return nil
	}
	return r.Withheld[profile]
}

// RouteUnder returns [Review.Route] with the default issuer and the name limits of a set of policies.
func (r *Review) RouteUnder(set *policy.Set) ca.RouteFinder {
	return ca.NameLimitsIn(set).Restrict(func(profile *certprofile.Profile, issuer string) (ca.Route, error) {
		if d, ok := set.Find(ca.ServerPolicy, ca.ServerPolicy); ok && issuer == "" && len(profile.Issuers) == 0 {
			var server ca.ServerSettings
			if err := json.Unmarshal(d.JSON, &server); err != nil {
				return ca.Route{}, err
			}
			issuer = server.Issuer
		}
		return r.Route(profile, issuer)
	})
}

// CheckRoute returns why a profile that must fit a policy would issue nothing, by an issuer, under a set of policies.
func (r *Review) CheckRoute(set *policy.Set, name, issuer string, fits func(*certprofile.Profile) error) error {
	if !HasProfile(set, name) {
		return phrase.Errorf("there is no profile %q; activate it first, or in the same request", refusal.Clip(name))
	}
	profile, err := r.Profile(set, name)
	if err != nil {
		return err
	}
	if err := fits(profile); err != nil {
		return err
	}

	route, err := r.RouteUnder(set)(profile, issuer)
	if err != nil {
		return WithoutCode(err)
	}

	var settings ca.IssuerSettings
	d, _ := set.Find(ca.IssuerPolicy, route.Issuer)
	if json.Unmarshal(d.JSON, &settings) == nil && settings.Closed && settings.Successor == "" {
		return fmt.Errorf("issuer %s is closed; leave the issuer out, or name another one", route.Issuer)
	}
	return nil
}

// OnlyNameListStops reports whether a check fails under a set of policies, and would pass without the policy server/names. What only
// that list stops, both before and after a change, must not prevent the change.
func OnlyNameListStops(set *policy.Set, check func(*policy.Set) error) bool {
	withoutList := set.With(policy.Change{Kind: ca.ServerPolicy, Name: ca.NamesDocument})
	return check(set) != nil && check(withoutList) == nil
}

// WithoutCode returns only the words of a refusal. Its code and field are about a client's request, and would mislead an author.
func WithoutCode(err error) error {
	if refused := refusal.As(err); refused != nil {
		return phrase.Errorf("%s", refused.Phrase())
	}
	return err
}

// UnusableRoots warns of each root of a provisioner that is not valid now.
func UnusableRoots(provisioner string, roots []*x509.Certificate, now time.Time) (warnings []phrase.Phrase) {
	for _, root := range roots {
		name := refusal.Clip(root.Subject.String())
		switch {
		case now.After(root.NotAfter):
			warnings = append(warnings, phrase.Of("the root %q of provisioner %s has expired, on %s, and no device is accepted under it",
				name, provisioner, root.NotAfter.Format(time.DateOnly)))
		case now.Before(root.NotBefore):
			warnings = append(warnings, phrase.Of("the root %q of provisioner %s is not valid yet, and no device is accepted under it "+
				"before %s",
				name, provisioner, root.NotBefore.Format(time.RFC3339)))
		}
	}

	return warnings
}

// References are the objects that a policy names by the members that all kinds spell alike.
type References struct {
	Issuers, Profiles []string
}

// ReferencesIn reads the members issuer, successor, profiles and profile. A document in which they have other types has no references.
func ReferencesIn(document []byte) References {
	var members struct {
		Issuer    string            `json:"issuer"`
		Successor string            `json:"successor"`
		Profile   string            `json:"profile"`
		Profiles  map[string]string `json:"profiles"`
	}
	if json.Unmarshal(document, &members) != nil {
		return References{}
	}

	isEmpty := func(name string) bool { return name == "" }
	return References{
		Issuers:  slices.DeleteFunc([]string{members.Issuer, members.Successor}, isEmpty),
		Profiles: slices.DeleteFunc(append(slices.Sorted(maps.Keys(members.Profiles)), members.Profile), isEmpty),
	}
}
