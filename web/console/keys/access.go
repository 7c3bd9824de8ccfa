package keys

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/feature"
	"chancery/kms"
	"chancery/ops/keys"
	"chancery/signing"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// holderRow is someone whose roles allow a use of the key.
type holderRow struct {
	Name kit.Untrusted
	Kind string
	Uses []kit.Badge // each allowed, or refused by the policy
	Ends kit.Timestamp
}

// accessData is the tab that says who may use the key.
type accessData struct {
	head
	Indirect string // who uses a key that nobody calls by name
	Holders  []holderRow
	Partial  bool // the user may not see all users and service accounts
	Rules    []kit.Row
	NoPolicy string
	Edit     []kit.ActionLink
}

// rules is the policy of a key, of either kind.
type rules struct {
	kind       string
	governed   bool
	signing    *signing.Policy
	encryption kms.Policy
}

func (h *Handlers) rulesOf(ctx context.Context, k keys.Key) (r rules, err error) {
	set, err := h.Keys.Policies.InForce(ctx)
	if err != nil {
		return r, err
	}

	r = rules{kind: signing.PolicyKind, signing: &signing.Policy{}}
	if k.Encrypts() {
		r.kind = kms.PolicyKind
	}

	d, ok := set.Find(r.kind, k.Name)
	switch r.governed = ok; {
	case ok && k.Encrypts():
		r.encryption, err = kms.ReadPolicy(d.JSON)
	case ok:
		r.signing, err = signing.ReadPolicy(d.JSON)
	}

	return r, err
}

// signLines returns the command that signs with a key, if it signs files.
func (h *Handlers) signLines(ctx context.Context, v *kit.View, k keys.Key) ([]kit.Snippet, error) {
	if !signsFiles(k) || k.Is(audit.PurposeDigest) || k.State != keys.Usable {
		return nil, nil
	}

	r, err := h.rulesOf(ctx, k)
	if err != nil {
		return nil, err
	}

	line := "sign FILE --key " + kit.ShellQuote(k.Name)
	if k.Is(audit.PurposeOpenPGP) {
		line += " --format openpgp"
	}
	if r.signing.Approval {
		line += " --wait"
	}

	return []kit.Snippet{v.Site.Shell.SignClient(line)}, nil
}

func (h *Handlers) access(r *kit.Request, v *kit.View, k keys.Key, top head) (any, error) {
	d := accessData{head: top}
	if !signsFiles(k) && !k.Encrypts() {
		d.Indirect = v.Lang.Text("access.server")
		if own := "access." + k.Purpose; v.Lang.Has(own) {
			d.Indirect = v.Lang.Text(own)
		}
		return d, nil
	}

	policy, err := h.rulesOf(r.Context(), k)
	if err != nil {
		return nil, err
	}
	d.Rules = policy.inWords(v)
	if len(d.Rules) == 0 {
		d.NoPolicy = v.Lang.Text("access.open." + policy.kind)
	}

	isOn := v.Site.Features.Has(h.Keys.Purposes.Named(k.Purpose).Feature)
	if isOn && v.MayOn(rbac.WritePolicies, rbac.Resource{}) {
		text := "access.write"
		if policy.governed {
			text = "access.edit"
		}
		d.Edit = append(d.Edit, kit.ActionLink{ID: "edit-policy", Text: v.Lang.Text(text), To: urls.Policies.Edit(policy.kind, k.Name)})
	}

	if policy.governed && v.MayOn(rbac.ReadPolicies, rbac.Resource{}) {
		d.Edit = append(d.Edit, kit.ActionLink{Text: v.Lang.Text("access.history"), To: urls.Policies.Show(policy.kind, k.Name)})
	}

	principals, partial, err := h.principals(r.Context(), v)
	if err != nil {
		return nil, err
	}
	d.Partial = partial

	for _, p := range principals {
		row := holderRow{Name: v.Requester(p.Requester()), Kind: v.Lang.Text("access.person"), Ends: v.Timestamp(p.Expires)}
		switch p.Kind {
		case admin.ByServiceAccount:
			row.Kind = v.Lang.Text("access.account")
		case admin.ByLogin:
			row.Kind = v.Lang.Text("access.login")
		}
		if row.Uses = policy.uses(v, k, p); len(row.Uses) > 0 {
			d.Holders = append(d.Holders, row)
		}
	}

	return d, nil
}

// principals returns the users, the working service accounts and the roles of logins that the user may see.
func (h *Handlers) principals(ctx context.Context, v *kit.View) (all []admin.Principal, partial bool, err error) {
	users, accounts := v.MayOn(rbac.ReadOfficers, rbac.Resource{}), v.MayOn(rbac.ReadServiceAccounts, rbac.Resource{})
	if users {
		history, err := h.Approvals.UserLists(ctx)
		if err != nil {
			return nil, false, err
		}
		for _, o := range history.Current().Officers {
			all = append(all, admin.PrincipalOf(history.Current(), o))
		}
	}

	if accounts {
		serviceAccounts, err := h.ServiceAccounts.List(ctx)
		if err != nil {
			return nil, false, err
		}

		for _, m := range serviceAccounts {
			if m.IsCurrent(v.Now) {
				all = append(all, admin.Principal{
					Kind: admin.ByServiceAccount, Name: m.Name, Owner: m.Owner, Assignments: m.Roles, Expires: m.Expires,
				})
			}
		}
	}

	logins := v.MayOn(rbac.ReadPolicies, rbac.Resource{})
	if logins && v.Site.Features.Has(feature.Logins) {
		set, err := h.Keys.Policies.InForce(ctx)
		if err != nil {
			return nil, false, err
		}
		all = append(all, loginRoles(set)...)
	}

	return all, !users || !accounts || !logins, nil
}

// loginRoles returns one principal for each role of a login, with * in place of the pod or job.
func loginRoles(set *policy.Set) (all []admin.Principal) {
	for _, l := range workload.LoginsOf(set) {
		for _, role := range slices.Sorted(maps.Keys(l.Roles)) {
			name := l.Name + "/" + role + "/*"
			all = append(all, admin.Principal{Kind: admin.ByLogin, Name: name, Assignments: l.Roles[role].Assignments()})
		}
	}
	return all
}

// uses lists what the roles of a principal allow with a key, and whether the policy agrees.
func (r rules) uses(v *kit.View, k keys.Key, p admin.Principal) (out []kit.Badge) {
	add := func(applies bool, permission rbac.Permission, action string, listed bool) {
		switch {
		case !applies || !p.May(permission, rbac.Resource{Key: k.Name}):
		case listed:
			out = append(out, v.Badge("ok", "use."+action))
		default:
			out = append(out, v.Badge("bad", "access.refused", v.Lang.Text("use."+action)))
		}
	}

	add(signsFiles(k), rbac.SignDocuments, "sign", r.signing.AdmitsSome(p.Requester()))
	add(k.Is(audit.PurposeEncryption), rbac.EncryptData, "encrypt", r.encryption.Lists(p.Requester(), kms.ActionEncrypt, v.Site.Dev))
	add(k.Encrypts(), rbac.DecryptData, "decrypt", r.encryption.Lists(p.Requester(), kms.ActionOpen, v.Site.Dev))
	return out
}

// inWords returns the rules. The page of the policy has long values in full.
func (r rules) inWords(v *kit.View) []kit.Row {
	var e kit.Explanation
	number := func(n uint64) string {
		if n == 0 {
			return ""
		}
		return kit.Thousands(n)
	}

	list := func(items []string) string { return strings.Join(items, ", ") }
	p, q := r.signing, r.encryption
	v.AddRows(&e, "rule.formats", list(p.Formats), "rule.hashes", list(p.Hashes), "rule.requesters", list(p.Requesters),
		"rule.sealers", list(q.Sealers), "rule.openers", list(q.Openers), "rule.perHour", number(p.PerHour+q.PerHour),
		"rule.total", number(p.Total), "rule.userID", p.UserID, "rule.profile", p.Profile)

	for _, name := range slices.Sorted(maps.Keys(p.Claims)) {
		e.Rows = append(e.Rows, kit.Row{Name: v.Lang.Text("rule.claim", kit.Sanitize(name, 64)), Value: kit.Verbatim(list(p.Claims[name]))})
	}

	for _, name := range slices.Sorted(maps.Keys(q.Context)) {
		values := list(q.Context[name])
		if values == "" {
			values = v.Lang.Text("rule.anyValue")
		}
		e.Rows = append(e.Rows, kit.Row{Name: v.Lang.Text("rule.context", kit.Sanitize(name, 64)), Value: kit.Verbatim(values)})
	}

	if hours := p.Hours; hours != nil {
		v.AddRows(&e, "rule.hours", strings.TrimSpace(hours.From+"–"+hours.To+" UTC "+list(hours.Days)))
	}
	if p.MaxSize > 0 {
		v.AddRows(&e, "rule.maxSize", v.Lang.Text("octets", kit.Thousands(uint64(p.MaxSize))))
	}
	if p.Stamp != "" {
		v.AddRows(&e, "rule.stamp", v.Lang.Text("rule.stamp."+p.Stamp))
	}

	if q.OldestVersion > 1 {
		v.AddRows(&e, "rule.oldest", strconv.Itoa(q.OldestVersion))
	}
	v.AddRows(&e, "rule.aliases", list(q.Aliases))
	if f := q.Family; f != nil {
		v.AddRows(&e, "rule.tenants", list(f.Names), "rule.creators", list(f.Creators))
	}
	if q.WaitDays > 0 {
		v.AddRows(&e, "rule.wait", v.Lang.Text("time.day", q.WaitDays))
	}

	switch {
	case p.Approvers != nil:
		v.AddRows(&e, "rule.approval", v.Lang.Text("rule.approvers", p.Approvers.Need, list(p.Approvers.People)))
	case p.Approval:
		v.AddRows(&e, "rule.approval", v.Lang.Text("rule.approval.yes"))
	}

	for _, flag := range []struct {
		text string
		set  bool
	}{{"rule.foreign", p.Certificates != ""}, {"rule.vendor", q.VendorBackup}, {"rule.pkcs1", q.PKCS1}} {
		if flag.set {
			v.AddRows(&e, flag.text, v.Lang.Text(flag.text+".yes"))
		}
	}

	for i := range e.Rows {
		e.Rows[i].Value = kit.Verbatim(kit.Sanitize(string(e.Rows[i].Value), kit.MaxRunes))
	}

	return e.Rows
}
