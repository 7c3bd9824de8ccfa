package ca

import (
	"context"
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

// NameLimits are the only names that any issuer certifies, whatever its profiles allow. They are a part of each issuer's ceiling. The
// zero value allows any name.
type NameLimits struct {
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

// NameLimitsIn returns those of a set of policies. If they cannot be read, they allow no name that a host has (RFC 2606 §2).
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

// checkNameLimits refuses a foreign name before the ceilings would, so that previews and requests for approval meet the limits too.
func (reg *Registry) checkNameLimits(ctx context.Context, p *Prepared) error {
	r, err := reg.rules(ctx)
	if err != nil {
		return err
	}

	foreign, has := r.nameLimits.Outside(p.names)
	if !has || p.profile.HasSensitiveUsage() {
		return nil
	}

	refused := refusal.New(refusal.BadName, "csr.subjectAltName", "the policy server/names does not allow the name %q",
		refusal.Clip(foreign.Value))
	refused.Subject = foreign
	return refused
}
