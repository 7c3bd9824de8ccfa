package acme

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"chancery/admin/policy"
	"chancery/ca/san"
)

// Reservation is the domains and networks of an exclusive provisioner, which accounts without an external account key cannot order.
type Reservation struct {
	Provisioner string
	Names       []string
}

// IsExclusive reports whether the provisioner reserves its names.
func (p *Provisioner) IsExclusive() bool { return p.Exclusive != nil && *p.Exclusive }

// canBeExclusive reports whether the provisioner keeps a list of names behind an external account key.
func (p *Provisioner) canBeExclusive() bool { return p.ExternalAccount && len(p.Names.Permit) > 0 }

// isOpen reports whether anybody can create an account and order certificates for hosts.
func (p *Provisioner) isOpen() bool { return !p.ExternalAccount && !p.Closed && p.Attestation == nil }

func (p *Provisioner) checkExclusive() error {
	if p.IsExclusive() && !p.canBeExclusive() {
		return errors.New("exclusive needs external_account_required, and the reserved names in names.permit")
	}
	return nil
}

// with returns the provisioner as it serves beside the exclusive provisioners.
func (p *Provisioner) with(reserved []Reservation) *Provisioner {
	if len(reserved) == 0 {
		return p
	}

	limited := *p
	limited.reserved = reserved
	return &limited
}

// reservedFor returns the exclusive provisioner because of which an account may not order a name, or "".
func (p *Provisioner) reservedFor(a Account, n san.Name) string {
	// An account can be older than its provisioner's requirement of a key.
	if hasRequiredKey := p.ExternalAccount && a.Binding != ""; hasRequiredKey {
		return ""
	}

	at := slices.IndexFunc(p.reserved, func(r Reservation) bool { return !Names{Deny: r.Names}.permits(n) })
	if at < 0 {
		return ""
	}
	return p.reserved[at].Provisioner
}

// reservationsOf lists the exclusive provisioners of a set of policies. A provisioner that cannot be read is an error, because it might be
// one of them.
func reservationsOf(set *policy.Set) (reserved []Reservation, _ error) {
	for _, d := range set.Kind(PolicyKind) {
		var p struct {
			Names     Names `json:"names"`
			Exclusive bool  `json:"exclusive"`
		}
		if err := json.Unmarshal(d.JSON, &p); err != nil {
			return nil, fmt.Errorf("reading provisioner %s: %w", d.Name, err)
		}
		if p.Exclusive {
			reserved = append(reserved, Reservation{d.Name, p.Names.Permit})
		}
	}
	return reserved, nil
}

// ReservationsIn returns a function that lists the exclusive provisioners in force. Each set of policies is parsed once.
func ReservationsIn(policies policy.Source) func(context.Context) ([]Reservation, error) {
	type parsed struct {
		in       *policy.Set
		reserved []Reservation
	}
	var last atomic.Pointer[parsed]
	return func(ctx context.Context) ([]Reservation, error) {
		set, err := policies.InForce(ctx)
		if err != nil {
			return nil, err
		}
		if known := last.Load(); known != nil && known.in == set {
			return known.reserved, nil
		}

		reserved, err := reservationsOf(set)
		if err != nil {
			return nil, err
		}
		last.Store(&parsed{set, reserved})
		return reserved, nil
	}
}
