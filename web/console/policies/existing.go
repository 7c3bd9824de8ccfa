package policies

import (
	"context"
	"regexp"
	"slices"

	"chancery/admin"
	"chancery/admin/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/web/console/kit"
)

// laterVersion is the end of the name of a key's second or later version.
var laterVersion = regexp.MustCompile(`\.v[0-9]+$`)

// existing lists the things that the user may see, by source.
func (pg *Pages) existing(ctx context.Context, v *kit.View) (map[feature.Source][]string, error) {
	out := map[feature.Source][]string{}
	add := func(s feature.Source, name string) {
		if !slices.Contains(out[s], name) {
			out[s] = append(out[s], name)
		}
	}

	all, err := pg.inForce(ctx)
	if err != nil {
		return nil, err
	}

	for _, d := range all {
		if d.Kind == ca.ProfilePolicy && forRequests(d) {
			add(feature.ProfileNames, d.Name)
		}
	}

	issuers, err := pg.Issuers(ctx)
	if err != nil {
		return nil, err
	}

	for _, i := range issuers {
		if !i.Revoked && v.MayOn(rbac.ReadCertificates, rbac.Resource{Issuer: i.Name}) {
			add(feature.IssuerNames, i.Name)
		}
	}

	for _, k := range pg.Keys() {
		if k.State == hsmstore.KeyDestroyed || !v.MayOn(rbac.ReadKeys, rbac.Resource{Key: k.Name}) {
			continue
		}
		switch k.Purpose {
		case audit.PurposeOCSP:
			add(feature.OCSPKeys, k.Name)
		case audit.PurposeSealing:
			add(feature.EncryptionKeys, laterVersion.ReplaceAllString(k.Name, ""))
		}
	}

	if !v.MayOn(rbac.ReadMachines, rbac.Resource{}) {
		return out, nil
	}

	machines, err := pg.Machines(ctx)
	if err != nil {
		return nil, err
	}

	for _, m := range machines {
		if m.IsCurrent(v.Now) {
			add(feature.AccountNames, m.Name)
			add(feature.RequesterNames, admin.Principal{Kind: admin.ByMachine, Name: m.Name, Owner: m.Owner}.Requester())
		}
	}

	return out, nil
}

// offer gives a field the list of what exists. What it names already stays on the list, also if that does not exist.
func (f *field) offer(v *kit.View, names, current []string) {
	if f.Offers == feature.Typed {
		return
	}

	f.Closed = f.Offers != feature.RequesterNames
	for _, name := range current {
		if f.Closed && !slices.Contains(names, name) {
			names = append(slices.Clip(names), name)
		}
	}

	f.Existing = kit.Choices(names, current...)
	if f.Offers == feature.RequesterNames {
		for i, c := range f.Existing {
			f.Existing[i].Text = v.Requester(c.Value).String()
		}
	}

	if f.Control == feature.OneLine {
		f.Control, f.Options = feature.Menu, f.Existing
	}
}
