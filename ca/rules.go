package ca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/jsondoc"
	"chancery/internal/refusal"
)

// Kinds of policies that this package reads.
const (
	ProfilePolicy = "profile" // a [certprofile.Spec]
	IssuerPolicy  = "issuer"  // the [IssuerSettings] of the issuer of that name
	ServerPolicy  = "server"  // the [ServerSettings] under the name "server", and further documents such as [NamesDocument]
)

// ServerSettings are the settings of the whole CA.
type ServerSettings struct {
	// Issuer is the default CA, which signs requests that name no issuer.
	Issuer string `json:"issuer"`
}

// CheckServer checks a policy of the kind [ServerPolicy].
func CheckServer(name string, text []byte) (err error) {
	switch name {
	case ServerPolicy:
		_, err = readServer(text)
	case NamesDocument:
		_, err = readNameLimits(text)
	case WitnessedDocument:
		_, err = readWitnessed(text)
	case OrganizationDocument:
		_, err = readOrganization(text)
	default:
		err = errors.New("the CA-wide settings must have the name server, names, organization or witnessed")
	}
	return err
}

func readServer(text []byte) (s ServerSettings, err error) {
	if err := jsondoc.Decode(text, &s); err != nil {
		return s, err
	}
	if !certprofile.ValidIssuerName(s.Issuer) {
		return s, errors.New("issuer: name the default issuer for requests that do not name one")
	}
	return s, nil
}

// CheckProfile checks a policy of the kind [ProfilePolicy].
func CheckProfile(name string, json []byte) error {
	_, err := certprofile.Read(name, json)
	return err
}

// CheckSettings checks a policy of the kind [IssuerPolicy].
func CheckSettings(_ string, json []byte) error {
	_, err := readSettings(json)
	return err
}

// CheckSettingsWith also checks whether the keys that settings name are usable now. It is for settings that are to come into
// force; those already in force remain, whatever becomes of a key.
func CheckSettingsWith(keys Keys) policy.Check {
	return func(name string, json []byte) error {
		s, err := readSettings(json)
		if err != nil {
			return err
		}
		if !s.OCSP.Enabled {
			return nil
		}

		key, err := keys.Key(s.OCSP.Key)
		switch {
		case errors.Is(err, hsmstore.ErrNoKey):
			return fmt.Errorf("ocsp.key: there is no usable key %q; create one with chancery key create %s --purpose ocsp",
				refusal.Clip(s.OCSP.Key), refusal.Clip(s.OCSP.Key))
		case err != nil:
			return fmt.Errorf("ocsp.key: %w", err)
		case key.Purpose() != audit.PurposeOCSP:
			return fmt.Errorf("ocsp.key: key %s is for %s; a responder needs a key for %s", key.Name(), key.Purpose(), audit.PurposeOCSP)
		}

		return nil
	}
}

func readSettings(text []byte) (*IssuerSettings, error) {
	s := &IssuerSettings{}
	if err := jsondoc.Decode(text, s); err != nil {
		return nil, err
	}
	return s, s.check()
}

// rules are the profiles and settings that follow from one set of policies.
type rules struct {
	set      *policy.Set
	profiles map[string]*certprofile.Profile
	issuer   string           // the default issuer, or "" for the configured one
	unread   map[string]error // profiles that this version of the program cannot read

	nameLimits NameLimits
}

// rules returns the rules in force now. When it returns, the issuers' settings match them. They are parsed again only if the set
// of policies has changed, on this node or on another.
func (reg *Registry) rules(ctx context.Context) (*rules, error) {
	for {
		// This is a compare-and-swap loop. The cached rules are loaded before the policies, so the policies are never the older
		// of the two, and a slow caller cannot put outdated rules back into force.
		was := reg.inForce.Load()
		var set *policy.Set
		if reg.cfg.Policies != nil {
			var err error
			if set, err = reg.cfg.Policies.InForce(ctx); err != nil {
				return nil, err
			}
		}

		if was != nil && was.set == set {
			return was, nil
		}
		if r := reg.readRules(set); reg.replaceRules(was, r) {
			return r, nil
		}
	}
}

// readRules parses a set of policies. A policy that another version of the program wrote and this version cannot read does not affect the
// others.
func (reg *Registry) readRules(set *policy.Set) *rules {
	r := &rules{set: set, profiles: maps.Clone(certprofile.Builtin()), unread: map[string]error{}}
	if set != nil {
		for _, d := range WithBuiltinProfiles(set.Kind(ProfilePolicy)) {
			// The built-in profiles are parsed already, except the profiles to which BuiltinProfiles may have added an approval.
			if d.Version == 0 && !bypassesClientProfiles(d.Name) {
				continue
			}

			// If the officers' version cannot be read, the profile is unavailable. It must not fall back to a built-in profile of the same
			// name, which may allow more.
			p, err := certprofile.Read(d.Name, d.JSON)
			if err != nil {
				reg.cfg.Log.Error("a profile in force cannot be read by this version", "profile", d.Name, "version", d.Version, "err", err)
				delete(r.profiles, d.Name)
				r.unread[d.Name] = err
				continue
			}
			r.profiles[d.Name] = p
		}
	}

	for name := range reg.cfg.Withheld {
		if set == nil || !hasProfile(set.Kind(ProfilePolicy), name) {
			delete(r.profiles, name)
		}
	}

	if set != nil {
		if d, ok := set.Find(ServerPolicy, ServerPolicy); ok {
			s, err := readServer(d.JSON)
			if err != nil {
				reg.cfg.Log.Error("the settings in force cannot be read by this version", "version", d.Version, "err", err)
			}
			r.issuer = s.Issuer
		}
		r.nameLimits = NameLimitsIn(set)
	}
	return r
}

// replaceRules gives each issuer its settings and puts r into force, unless another caller has replaced was.
func (reg *Registry) replaceRules(was, r *rules) bool {
	reg.mu.Lock()
	defer reg.mu.Unlock()
	if reg.inForce.Load() != was {
		return false
	}
	for _, i := range reg.issuers {
		reg.setSettings(r, i)
	}
	reg.inForce.Store(r)
	return true
}

func (reg *Registry) setSettings(r *rules, i *Issuer) {
	if r == nil || r.set == nil {
		return
	}

	d, ok := r.set.Find(IssuerPolicy, i.name)
	if !ok {
		i.settingsInForce.Store(nil)
		return
	}

	s, err := readSettings(d.JSON)
	if err != nil {
		reg.cfg.Log.Error("settings in force cannot be read by this version; keeping the previous ones",
			"issuer", i.name, "version", d.Version, "err", err)
		return
	}
	i.settingsInForce.Store(s)
}

// Profile returns the active request profile of that name. Errors: [*refusal.Error].
func (reg *Registry) Profile(ctx context.Context, name string) (*certprofile.Profile, error) {
	return reg.profileFor(ctx, name, certprofile.Requests)
}

// profileFor finds the profile in force that certifies such keys.
func (reg *Registry) profileFor(ctx context.Context, name string, what certprofile.Subject) (*certprofile.Profile, error) {
	r, err := reg.rules(ctx)
	if err != nil {
		return nil, err
	}
	if p, ok := r.profiles[name]; ok && p.For(what) {
		if what == certprofile.Requests {
			p = reg.underSigningLimits(ctx, p)
		}
		return p, nil
	}

	if err, ok := r.unread[name]; ok {
		return nil, refusal.New(refusal.BadProfile, "profile", "profile %s was written for a newer version of this program: %v", name, err)
	}
	if why, withheld := reg.cfg.Withheld[name]; withheld && r.profiles[name] == nil {
		return nil, why
	}

	return nil, refusal.New(refusal.BadProfile, "profile", "there is no profile %q for %s; allowed: %s",
		refusal.Clip(name), strings.ReplaceAll(string(what), "-", " "), strings.Join(r.names(what), ", "))
}

func (r *rules) names(what certprofile.Subject) (out []string) {
	for name, p := range r.profiles {
		if p.For(what) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// Profiles lists the profiles in force by name.
func (reg *Registry) Profiles(ctx context.Context) ([]*certprofile.Profile, error) {
	r, err := reg.rules(ctx)
	if err != nil {
		return nil, err
	}

	all := slices.SortedFunc(maps.Values(r.profiles), func(a, b *certprofile.Profile) int { return strings.Compare(a.Name, b.Name) })
	for i, p := range all {
		all[i] = reg.underSigningLimits(ctx, p)
	}
	return all, nil
}

// IssuerFor returns the name of the issuer that would sign a request for a profile. Callers need it to check a role that is limited to some
// issuers. If no issuer would sign, it returns the requested name, or else the name of the configured issuer.
func (reg *Registry) IssuerFor(ctx context.Context, profile, issuer string) string {
	if p, err := reg.profileFor(ctx, profile, certprofile.Requests); err == nil {
		if is, err := reg.signerFor(p, issuer); err == nil {
			return is.name
		}
	}
	return cmp.Or(issuer, reg.cfg.Issuer)
}

// issuerFor chooses the signing issuer: the issuer asked for, or the profile's first, or the default.
func (reg *Registry) issuerFor(p *certprofile.Profile, name string) (*Issuer, error) {
	if len(p.Issuers) == 0 {
		if r := reg.inForce.Load(); name == "" && r != nil {
			name = r.issuer
		}
		return reg.Issuer(name)
	}

	if name == "" {
		name = p.Issuers[0]
	}
	if !slices.Contains(p.Issuers, name) {
		return nil, refusal.New(refusal.BadProfile, "issuer", "profile %s is not signed by %q; allowed: %s",
			p.Name, refusal.Clip(name), strings.Join(p.Issuers, ", "))
	}

	return reg.Issuer(name)
}

// ProfileOfCAs returns the active profile of that name if it is for CAs, or nil.
func (a *Authority) ProfileOfCAs(ctx context.Context, name string) *certprofile.Profile {
	p, _ := a.Registry.profileFor(ctx, name, certprofile.Issuers)
	return p
}
