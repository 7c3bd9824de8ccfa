package acme

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"sync"

	"chancery/acme/validation"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/internal/jsondoc"
)

// Provisioner defines one ACME directory, at /acme/NAME/directory: which names can be ordered there, by whom, and with which profile.
// Changes apply immediately, also to orders whose challenges have already been passed.
type Provisioner struct {
	// Profile is the profile for orders that choose none. The default is tls-server.
	Profile string `json:"profile,omitzero"`

	// Profiles maps the profiles that a client may choose to a short description or a URL (draft-ietf-acme-profiles). By default, only
	// the provisioner's own profile is offered.
	Profiles map[string]string `json:"profiles,omitzero"`

	// Issuer is the CA that signs. The default is the profile's issuer, or else the server's default issuer.
	Issuer string `json:"issuer,omitzero"`

	// Names limits the names that can be ordered.
	Names Names `json:"names,omitzero"`

	// IncludeRoot ends the default chain with the root. certbot and lego cannot select that chain as an alternate, because they choose
	// by the name of the root, which is the same.
	IncludeRoot bool `json:"include_root,omitzero"`

	// ExternalAccount requires an external account key (EAB) from an administrator to create an account.
	ExternalAccount bool `json:"external_account_required,omitzero"`

	// Exclusive reserves the names in names.permit for clients with an external account key: every provisioner that requires no such
	// key refuses them. chancery connect sets it to true. Write false to share the names on purpose.
	Exclusive *bool `json:"exclusive,omitzero"`

	// Closed refuses new accounts and all orders. Existing accounts can still revoke their certificates. The default is false.
	Closed bool `json:"closed,omitzero"`

	// Groups gives some accounts rules of their own, by group name. An account joins a group through its external account key. If you
	// remove a group, its accounts get no certificates until you restore it.
	Groups map[string]Group `json:"groups,omitzero"`

	// Limits holds the rate limits.
	Limits Limits `json:"limits,omitzero"`

	// Challenges lists the accepted challenges: http-01, dns-01, tls-alpn-01 and dns-account-01. The default is the first three.
	Challenges []validation.Method `json:"challenges,omitzero"`

	// Validation selects the DNS resolvers and networks for this provisioner's challenges.
	Validation validation.Zone `json:"validation,omitzero"`

	// Subdomains lets one challenge prove a domain together with its subdomains (RFC 9444).
	Subdomains bool `json:"subdomains,omitzero"`

	// CAA lists this CA's issuer domain names. If any is set, the CAA records in DNS must allow this CA to issue (RFC 8659).
	CAA []string `json:"caa,omitzero"`

	// Attestation makes this a provisioner for Apple devices or TPMs instead of hosts.
	Attestation *Attestation `json:"attestation,omitzero"`

	reserved []Reservation // see [Provisioner.with]
}

// resourceNames are the first path segments below a directory. No provisioner can have one of these names, because its URLs would collide
// with the URLs of the default provisioner.
var resourceNames = map[string]bool{
	"directory":    true,
	"new-nonce":    true,
	"new-account":  true,
	"account":      true,
	"key-change":   true,
	"new-authz":    true,
	"new-order":    true,
	"order":        true,
	"authz":        true,
	"challenge":    true,
	"certificate":  true,
	"revoke-cert":  true,
	"renewal-info": true,
	"problem":      true,
}

var provisionerName = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,30}[a-z0-9])?$`)

func isProvisionerName(s string) bool { return provisionerName.MatchString(s) && !resourceNames[s] }

// ReadProvisioner reads the JSON of a provisioner, strictly.
func ReadProvisioner(name string, text []byte) (*Provisioner, error) {
	if !isProvisionerName(name) {
		return nil, fmt.Errorf(
			"a provisioner's name appears in its URL, /acme/NAME/directory: 1 to 32 characters from a-z, 0-9 and -, "+
				"and not an ACME resource name such as order; got %q", audit.Text(name, 64))
	}

	p := &Provisioner{}
	if err := jsondoc.Decode(text, p); err != nil {
		return nil, err
	}

	for _, m := range p.Challenges {
		if !slices.Contains(supportedChallenges, m) && m != validation.DeviceAttest01 {
			return nil, fmt.Errorf("challenges: %q is unknown; allowed: %q", audit.Text(string(m), 64), supportedChallenges)
		}
	}

	for _, d := range p.CAA {
		if _, canonical := parseCanonicalDomain(d); !canonical {
			return nil, fmt.Errorf("caa: %q is not a lower-case domain name like ca.example", audit.Text(d, 64))
		}
	}

	return p, errors.Join(p.Names.Check(), p.checkGroups(), p.Validation.Check(), p.checkAttestation(), p.checkExclusive())
}

// profile returns the profile that an order has asked for, or the provisioner's default if that is "".
func (p *Provisioner) profile(asked string) string {
	if asked != "" {
		return asked
	}
	return p.Profile
}

// provisioner returns the active provisioner, which refuses the names that others have reserved.
func (ds *directories) provisioner(ctx context.Context, name string) (*Provisioner, error) {
	p, err := ds.defined(ctx, name)
	if err != nil {
		return nil, err
	}
	if ds.cfg.Reservations == nil {
		return p, nil
	}

	reserved, err := ds.cfg.Reservations(ctx)
	if err != nil {
		return nil, err
	}
	return p.with(reserved), nil
}

// defined returns a provisioner as its policy defines it. The default one exists even if nobody has defined it.
func (ds *directories) defined(ctx context.Context, name string) (*Provisioner, error) {
	var set *Provisioner
	if ds.cfg.Provisioner != nil {
		var err error
		if set, err = ds.cfg.Provisioner(ctx, name); err != nil {
			return nil, err
		}
	}

	switch {
	case set == nil && name != DefaultProvisioner:
		return nil, ds.notFound()
	case set == nil:
		return &Provisioner{Profile: ds.cfg.Profile, Names: ds.cfg.Names}, nil
	case set.Profile != "":
		return set, nil
	}

	// The default profile goes into a copy, which leaves the caller's provisioner unchanged.
	p := *set
	p.Profile = ds.cfg.Profile
	return &p, nil
}

// ProvisionersIn returns a function that finds the provisioner that officers have put into force under a name, or nil. Each
// version is parsed once.
func ProvisionersIn(policies policy.Source) func(context.Context, string) (*Provisioner, error) {
	type parsed struct {
		in *policy.Set
		*Provisioner
	}
	var known sync.Map // parsed, by name
	return func(ctx context.Context, name string) (*Provisioner, error) {
		set, err := policies.InForce(ctx)
		if err != nil {
			return nil, err
		}

		d, ok := set.Find(PolicyKind, name)
		if !ok {
			return nil, nil
		}
		if p, ok := known.Load(name); ok && p.(parsed).in == set {
			return p.(parsed).Provisioner, nil
		}

		p, err := ReadProvisioner(d.Name, d.JSON)
		if err == nil {
			known.Store(d.Name, parsed{set, p})
		}

		return p, err
	}
}
