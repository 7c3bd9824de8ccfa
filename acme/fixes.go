package acme

import (
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature"
	"chancery/feature/healthcheck"
	"chancery/internal/phrase"
)

// NamesShared reports that a provisioner needs an external account key, while another issues for the same names without one. The server
// requests `exclusive: true`. To share the names on purpose, write `exclusive: false`. See docs/certificates/acme.md.
var NamesShared = &healthcheck.Kind{Name: "acme-names-shared", Job: healthcheck.Security}

// fixesOf reserves the names of provisioners that do not say whether they are exclusive. implied are the names of the default
// provisioner, until officers define it.
func fixesOf(set *policy.Set, implied Names) (fixes []feature.Fix) {
	r := review{names: implied}
	all := map[string]*Provisioner{}
	for _, name := range provisionerNames(set) {
		if p := r.provisioner(set, name); p != nil {
			all[name] = p
		}
	}

	for _, d := range set.Kind(PolicyKind) {
		guarded := all[d.Name]
		if guarded == nil || guarded.Exclusive != nil || !guarded.canBeExclusive() || guarded.Closed {
			continue
		}

		names := provisionerNames(set)
		at := slices.IndexFunc(names, func(name string) bool { return all[name] != nil && all[name].bypasses(guarded) })
		if at < 0 {
			continue
		}
		fixes = append(fixes, feature.Fix{
			Kind: NamesShared, Subject: d.Name,
			Text: phrase.Of("The names of provisioner %s need an external account key, but %s issues them without one",
				d.Name, names[at]),
			Remedy: phrase.Literal("chancery policy edit provisioner " + d.Name),
			Action: admin.ChangePolicy, Plan: feature.SetMember(d, "exclusive"),
			Reason: fmt.Sprintf("Clients without an external account key can get the names of provisioner %s elsewhere.", d.Name),
		})
	}
	return fixes
}

// bypasses reports whether anybody can order a name here for which another provisioner requires a key.
func (p *Provisioner) bypasses(guarded *Provisioner) bool {
	if !p.isOpen() {
		return false
	}

	// Two domains or networks are either nested or disjoint, so it is enough to try the entries of both lists.
	for _, entry := range slices.Concat(guarded.Names.Permit, p.Names.Permit) {
		for _, n := range samplesOf(entry) {
			if guarded.Names.permits(n) && p.permits(Account{}, n) {
				return true
			}
		}
	}
	return false
}
