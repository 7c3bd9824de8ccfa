package healthcheck

import (
	"context"
	"fmt"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/internal/phrase"
)

// Route leads from a profile, or from a policy with one of its profiles, to the issuer or key that signs.
type Route struct {
	Policy   string // as findings name it, such as "provisioner default"; "": the profile itself
	Profile  string
	Purpose  audit.Purpose // of the keys of the cluster that the profile is for, if any
	Issuer   string
	Key      string // the key that the route needs besides the issuer's key, or ""
	KeyAlone bool   // that key signs, and there is no issuer
	Validity time.Duration
	RootsEnd time.Time // expiry of the roots that vouch for the route's devices; zero: it has none
	Requests bool      // the profile itself certifies CSRs
	Shipped  bool      // the profile or policy is as it came with the program
	InUse    bool      // the route is shipped and fails, and certificates that it issued are still valid

	Err    error         // why policy, profile and issuer do not fit together
	Remedy phrase.Phrase // for Err; zero: the policy must be corrected
}

// Route follows a profile, which must fit a policy, to the issuer that signs in the place of the named one. The caller names the policy.
func (s *Setup) Route(ctx context.Context, issuer, profileName string, fits func(*certprofile.Profile) error) Route {
	r := Route{Profile: profileName}
	profile := s.Profiles[profileName]
	if profile == nil {
		r.Err = fmt.Errorf("there is no profile %q", profileName)
		return r
	}

	r.Validity = profile.Validity.Std()
	if r.Err = fits(profile); r.Err != nil {
		return r
	}

	if issuer != "" {
		issuer, _ = s.Registry.ServingIssuer(ctx, issuer) // the call fails only without a name
	}
	route, err := s.FindRoute(profile, issuer)
	r.Issuer = route.Issuer
	r.Err = err
	return r
}

// FindRoute is [ca.Registry.Route] within the name limits of the policies.
func (s *Setup) FindRoute(p *certprofile.Profile, issuer string) (ca.Route, error) {
	return s.Registry.NameLimits().Restrict(s.Registry.Route)(p, issuer)
}
