package policies

import (
	"context"
	"regexp"
	"slices"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/hsmstore"
	"chancery/web/console/kit"
)

// source is a kind of thing that a field names.
type source int

const (
	typed source = iota // the field has no list
	profileNames
	issuerNames
	ocspKeys
	encryptionKeys
	machineNames
	requesters // patterns can be typed besides
)

// sources are by kind of policy and path of the member.
var sources = map[string]source{
	"profile issuers":     issuerNames,
	"profile requesters":  requesters,
	"provisioner profile": profileNames,
	"provisioner issuer":  issuerNames,
	"signing requesters":  requesters,
	"sealing sealers":     requesters,
	"sealing openers":     requesters,
	"xks keys":            encryptionKeys,
	"xks machines":        machineNames,
	"issuer ocsp.key":     ocspKeys,
	"server issuer":       issuerNames,
}

// laterVersion is the end of the name of a key's second or later version.
var laterVersion = regexp.MustCompile(`\.v[0-9]+$`)

// existing lists the things that the user may see, by source.
func (pg *Pages) existing(ctx context.Context, v *kit.View) (map[source][]string, error) {
	out := map[source][]string{}
	add := func(s source, name string) {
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
			add(profileNames, d.Name)
		}
	}
	issuers, err := pg.Issuers(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range issuers {
		if !i.Revoked && v.MayOn(admin.ReadCertificates, admin.Resource{Issuer: i.Name}) {
			add(issuerNames, i.Name)
		}
	}
	for _, k := range pg.Keys() {
		if k.State == hsmstore.KeyDestroyed || !v.MayOn(admin.ReadKeys, admin.Resource{Key: k.Name}) {
			continue
		}
		switch k.Purpose {
		case audit.PurposeOCSP:
			add(ocspKeys, k.Name)
		case audit.PurposeSealing:
			add(encryptionKeys, laterVersion.ReplaceAllString(k.Name, ""))
		}
	}
	if !v.MayOn(admin.ReadMachines, admin.Resource{}) {
		return out, nil
	}
	machines, err := pg.Machines(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range machines {
		if m.IsCurrent(v.Now) {
			add(machineNames, m.Name)
			add(requesters, admin.Principal{Kind: admin.ByMachine, Name: m.Name, Owner: m.Owner}.Requester())
		}
	}
	return out, nil
}

// offer gives a field the list of what exists. What it names already stays on the list, also if that does not exist.
func (f *field) offer(v *kit.View, s source, names, current []string) {
	if s == typed {
		return
	}
	f.Closed = s != requesters
	for _, name := range current {
		if f.Closed && !slices.Contains(names, name) {
			names = append(slices.Clip(names), name)
		}
	}
	f.Existing = kit.Choices(names, current...)
	if s == requesters {
		for i, c := range f.Existing {
			f.Existing[i].Text = v.Requester(c.Value).String()
		}
	}
	if f.Control == oneLine {
		f.Control, f.Options = menu, f.Existing
	}
}
