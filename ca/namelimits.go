package ca

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"

	"chancery/admin/policy"
	"chancery/ca/certprofile"
	"chancery/ca/san"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
)

// NamesDocument names the [ServerPolicy] that has the [NameLimits]. It is a document of its own, so that nothing which changes the
// default issuer can drop it.
const NamesDocument = "names"

// NameLimits lists the only names that any CA certifies, whatever its profiles allow. The signing limit of each CA refers to this
// list. An empty policy allows any name.
type NameLimits struct {
	// Permit lists the allowed names, as rules such as "dns:lab.internal" or "ip:10.0.0.0/8". A kind of name that has no rule is
	// refused. The list must include the names of the CA's own server.
	Permit []certprofile.NameRule `json:"permit"`
}

func readNameLimits(text []byte) (l NameLimits, err error) {
	if err := jsondoc.Decode(text, &l); err != nil {
		return l, err
	}
	if l.Permit != nil && len(l.Permit) == 0 {
		return l, errors.New("permit: list at least one rule, such as dns:lab.internal; to allow any name, write {} as the whole document")
	}
	return l, nil
}

// NameLimitsIn returns the name limits of a set of policies. If they cannot be read, they allow no name that a host has (RFC 2606 §2).
func NameLimitsIn(set *policy.Set) NameLimits {
	d, has := set.Find(ServerPolicy, NamesDocument)
	if !has {
		return NameLimits{}
	}

	limits, err := readNameLimits(d.JSON)
	if err != nil {
		return NameLimits{Permit: []certprofile.NameRule{{Kind: san.DNS, Value: "invalid"}}}
	}
	return limits
}

// NameLimits returns the name limits that were in force when the registry last read the policies.
func (reg *Registry) NameLimits() NameLimits {
	if r := reg.inForce.Load(); r != nil {
		return r.nameLimits
	}
	return NameLimits{}
}

// Outside returns the first of some names that the limits do not allow.
func (l NameLimits) Outside(names []san.Name) (foreign san.Name, has bool) {
	for _, n := range names {
		holds := func(r certprofile.NameRule) bool { return r.Holds(n) }
		if len(l.Permit) > 0 && !slices.ContainsFunc(l.Permit, holds) {
			return n, true
		}
	}
	return san.Name{}, false
}

// checkNameLimits refuses a foreign name before the signing limits would, so that previews and requests for approval meet the limits too.
func (reg *Registry) checkNameLimits(ctx context.Context, p *Prepared) error {
	r, err := reg.rules(ctx)
	if err != nil {
		return err
	}
	return r.nameLimits.check(p.profile, p.names)
}

func (l NameLimits) check(p *certprofile.Profile, names []san.Name) error {
	foreign, has := l.Outside(names)
	if !has || p.HasSensitiveUsage() {
		return nil
	}

	refused := refusal.New(refusal.BadName, "csr.subjectAltName",
		"the policy server/names does not allow the name %q; officers can allow it: %s", refusal.Clip(foreign.Value), CommandToAdd(foreign))
	refused.Subject = foreign
	return refused
}

// CheckWithProfile refuses requested names that the profile or the limits do not allow.
func (l NameLimits) CheckWithProfile(p *certprofile.Profile, names []san.Name) error {
	requested := slices.DeleteFunc(slices.Clone(names), func(n san.Name) bool { return slices.Contains(p.FixedAccounts(), n) })
	return cmp.Or(p.CheckNamesOf(requested), l.check(p, names))
}

// ErrNoNameLeft means that the limits stop every request with a profile.
var ErrNoNameLeft = errors.New("the policy server/names allows none of the profile's names; see chancery names add")

// Restrict returns a finder whose routes have the limits too. It adds the error [ErrNoNameLeft].
func (l NameLimits) Restrict(find RouteFinder) RouteFinder {
	return func(p *certprofile.Profile, issuer string) (Route, error) {
		route, err := find(p, issuer)
		if err != nil {
			return route, err
		}
		if len(l.Permit) == 0 || !p.For(certprofile.Requests) || p.HasSensitiveUsage() {
			return route, nil
		}

		route.NameLimits = &certprofile.Constraints{Permit: l.Permit}
		if !p.CanIssueWithin(l.Permit) {
			return route, ErrNoNameLeft
		}
		return route, nil
	}
}

// CheckNames refuses a name that the profile, the limits or the issuer's name constraints exclude, before a client has to prove that it
// controls the name. It authorizes nothing, and leaves every other refusal to [Authority.Prepare].
func (a *Authority) CheckNames(ctx context.Context, profile, issuer string, names []san.Name) error {
	err := a.checkNames(ctx, profile, issuer, names)
	refused := refusal.As(err)
	if refused == nil {
		return err
	}
	if refused.Subject == nil {
		return nil
	}
	return refused.Recast(refusal.BadName, "").About(refused.Subject)
}

func (a *Authority) checkNames(ctx context.Context, profile, issuer string, names []san.Name) error {
	p, err := a.Registry.profileFor(ctx, profile, certprofile.Requests)
	if err != nil {
		return err
	}
	if err := a.Registry.NameLimits().CheckWithProfile(p, names); err != nil {
		return err
	}

	is, err := a.chooseIssuer(p, Request{Issuer: issuer})
	if err != nil {
		return err
	}
	path, err := is.path()
	if err != nil {
		return err
	}
	return path.Allows(&x509.Certificate{RawSubject: emptyName}, names)
}
