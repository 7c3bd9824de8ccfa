package policies

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/requesters"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/web/console/kit"
)

// existing is what the form of one policy can offer: the resources that the user may see.
type existing struct {
	choices map[feature.Source][]kit.Choice
	lists   []requesters.List // of the policy; each says which callers it can match
}

func (e *existing) add(s feature.Source, value string, text kit.Untrusted) {
	if !e.has(s, value) {
		e.choices[s] = append(e.choices[s], kit.Choice{Value: value, Text: text.String()})
	}
}

func (e *existing) addName(s feature.Source, name string) { e.add(s, name, kit.Untrusted(name)) }

func (e *existing) has(s feature.Source, value string) bool { return offers(e.choices[s], value) }

func offers(choices []kit.Choice, value string) bool {
	return slices.ContainsFunc(choices, func(c kit.Choice) bool { return c.Value == value })
}

// existing lists what the form of a document can offer.
func (h *Handlers) existing(ctx context.Context, v *kit.View, kind feature.PolicyKind, name, document string) (*existing, error) {
	e := &existing{choices: map[feature.Source][]kit.Choice{}}
	if kind.Requesters != nil { // the example has lists even if the document cannot be read
		e.lists = slices.Concat(kind.Requesters(name, []byte(document)), kind.Requesters("example", []byte(kind.Example)))
	}

	var err error
	if e.choices[feature.ProfileNames], err = h.profilesForRequests(ctx); err != nil {
		return nil, err
	}

	issuers, err := h.Registry.Issuers(ctx)
	if err != nil {
		return nil, err
	}
	for _, i := range issuers {
		if !i.Revoked && v.MayOn(rbac.ReadCertificates, rbac.Resource{Issuer: i.Name}) {
			e.addName(feature.IssuerNames, i.Name)
		}
	}

	e.addKeys(v, h.Cluster.Keys())
	e.addUsers(v)
	if err := h.addPrograms(ctx, v, e); err != nil {
		return nil, err
	}

	return e, nil
}

// profilesForRequests lists the active profiles that certify the keys of clients.
func (h *Handlers) profilesForRequests(ctx context.Context) ([]kit.Choice, error) {
	all, err := h.inForce(ctx)
	if err != nil {
		return nil, err
	}

	var names []string
	for _, d := range all {
		if d.Kind == ca.ProfilePolicy && forRequests(d) {
			names = append(names, d.Name)
		}
	}
	return kit.Choices(names), nil
}

func (e *existing) addKeys(v *kit.View, keys []hsmstore.KeyInfo) {
	grant := func(role rbac.Role, key string) {
		a := rbac.Assignment{Role: role, Key: key}
		e.add(feature.GrantedRoles, a.String(), v.RoleText(a))
	}
	grant(rbac.Enroller, "")

	for _, k := range keys {
		if k.State == hsmstore.KeyDestroyed || !v.MayOn(rbac.ReadKeys, rbac.Resource{Key: k.Name}) {
			continue
		}

		name, _ := versions.Split(k.Name)
		switch k.Purpose {
		case audit.PurposeOCSP:
			e.addName(feature.OCSPKeys, k.Name)
		case audit.PurposeEncryption:
			e.addName(feature.EncryptionKeys, name)
			grant(rbac.Encrypter, name)
			grant(rbac.Decrypter, name)
		case audit.PurposeCode, audit.PurposeDocument, audit.PurposeOpenPGP, audit.PurposeDigest:
			grant(rbac.Signer, name)
		}
	}
}

func (e *existing) addRequester(v *kit.View, pattern string) {
	e.add(feature.RequesterNames, pattern, v.Requester(pattern))
}

func (e *existing) addUsers(v *kit.View) {
	e.addRequester(v, "officer:*")
	if !v.MayOn(rbac.ReadOfficers, rbac.Resource{}) {
		return
	}

	userList := v.Session.UserList
	for _, o := range userList.Officers {
		person := admin.PrincipalOf(userList, o)
		e.addRequester(v, person.Requester())
		if person.MaySome(rbac.Vote) {
			e.addName(feature.ApproverNames, o.Name)
		}
	}
}

// addPrograms adds the service accounts, the roles of logins, and the clients of ACME.
func (h *Handlers) addPrograms(ctx context.Context, v *kit.View, e *existing) error {
	e.addRequester(v, "machine:*")
	if v.MayOn(rbac.ReadServiceAccounts, rbac.Resource{}) {
		serviceAccounts, err := h.ServiceAccounts.List(ctx)
		if err != nil {
			return err
		}

		for _, m := range serviceAccounts {
			if m.IsCurrent(v.Now) {
				e.addName(feature.AccountNames, m.Name)
				e.addRequester(v, admin.Principal{Kind: admin.ByServiceAccount, Name: m.Name, Owner: m.Owner}.Requester())
			}
		}
	}

	set, err := h.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	for _, l := range workload.LoginsOf(set) {
		for _, role := range slices.Sorted(maps.Keys(l.Roles)) {
			e.addRequester(v, "login:"+l.Name+"/"+role+"/*")
		}
	}

	if v.Site.Features.Has(feature.ACME) {
		e.addRequester(v, "acme:*")
	}
	return nil
}

// usualCallers are offered for a list that a policy does not have yet.
var usualCallers = []requesters.Kind{requesters.ServiceAccount}

// choicesFor returns what a member can name, and reports whether it names resources that exist at all.
func (e *existing) choicesFor(m member) (choices []kit.Choice, names bool) {
	at := slices.IndexFunc(e.lists, func(l requesters.List) bool {
		matches, _ := path.Match(m.declared, l.Member) // a declared path is a good pattern
		return matches
	})
	listsRequesters := m.Templates == feature.RequesterNames || at >= 0 && m.Control == feature.Lines
	if !listsRequesters {
		return slices.Clone(e.choices[m.Templates]), m.Templates != feature.Typed
	}

	callers := usualCallers
	if at >= 0 {
		callers = e.lists[at].Callers
	}
	return slices.DeleteFunc(slices.Clone(e.choices[feature.RequesterNames]), func(c kit.Choice) bool {
		return len(requesters.Mistakes(requesters.List{Patterns: []string{c.Value}, Callers: callers})) > 0
	}), true
}

// offer lets a field pick from what exists. What it names already stays, also if that does not exist.
func (f *field) offer(e *existing, current []string) {
	choices, names := e.choicesFor(f.member)
	if !names {
		return
	}

	for i, c := range choices {
		choices[i].Chosen = slices.Contains(current, c.Value)
	}
	others := slices.DeleteFunc(slices.Clone(current), func(value string) bool { return offers(choices, value) })

	if f.Control == feature.OneLine {
		f.Control = feature.Menu
		f.Options = append(choices, kit.Choices(others, others...)...)
		return
	}

	typed := &kit.TypedLines{Field: f.Name, Text: strings.Join(others, "\n"), Example: f.Values}
	f.Picker = &kit.Picker{Field: f.picked(), Label: f.Label, Choices: choices, Typed: typed}
}
