package policies

import (
	"context"
	"net/http"
	"slices"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// toProfiles is GET /console/policies, which once listed all kinds.
func toProfiles(w http.ResponseWriter, _ *kit.Request) error {
	return kit.Redirect(w, urls.Policies.Profiles())
}

// listed is a profile or provisioner in its list.
type listed struct {
	policyRow
	kit.Provisioner
	Validity kit.Untrusted
	Acts     []kit.ActionLink

	json     []byte
	isActive bool
}

// listOf returns the policies of a kind that are in force or drafted.
func (h *Handlers) listOf(ctx context.Context, v *kit.View, kind string) (rows []listed, err error) {
	all, err := h.inForce(ctx)
	if err != nil {
		return nil, err
	}

	for _, d := range all {
		if d.Kind == kind {
			rows = append(rows, listed{policyRow: newPolicyRow(v, d), json: d.JSON, isActive: true})
		}
	}

	newest, err := h.Policies.Versions(ctx, kind, "")
	if err != nil {
		return nil, err
	}

	for _, d := range newest {
		if d.State != policy.Draft {
			continue
		}
		if at := slices.IndexFunc(rows, func(row listed) bool { return row.Name == d.Name }); at >= 0 {
			rows[at].Draft = d.Version
		} else {
			rows = append(rows, listed{policyRow: newPolicyRow(v, d), json: d.JSON})
		}
	}

	return rows, nil
}

// profiles is GET /console/profiles.
func (h *Handlers) profiles(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("policies", "nav.policies", nil)
	rows, err := h.listOf(r.Context(), v, ca.ProfilePolicy)
	if err != nil {
		return err
	}

	for i, row := range rows {
		validity, _ := parseObject(string(row.json))["validity"].(string)
		rows[i].Validity = kit.Untrusted(validity)
		rows[i].Acts = actsOnProfile(v, row)
	}

	v.SetEquivalent("profile list", adminapi.ListPolicies.Path)
	return bundle.Show(w, http.StatusOK, "profiles", v.With(rows))
}

func actsOnProfile(v *kit.View, row listed) []kit.ActionLink {
	if !v.Session.Principal.MaySome(rbac.WritePolicies) {
		return nil
	}

	acts := []kit.ActionLink{{Text: v.Lang.Text("policy.edit"), To: urls.Policies.Edit(row.Kind, row.Name)}}
	if row.isActive {
		acts = append(acts, kit.ActionLink{Text: v.Lang.Text("policy.duplicate"), To: urls.Policies.Duplicate(row.Name)})
	}
	return acts
}

// provisioners is GET /console/acme/provisioners.
func (h *Handlers) provisioners(w http.ResponseWriter, r *kit.Request) error {
	v := r.View("acme", "provisioners.title", nil)
	rows, err := h.listOf(r.Context(), v, feature.ProvisionerPolicy)
	if err != nil {
		return err
	}

	hasDefault := slices.ContainsFunc(rows, func(row listed) bool { return row.Name == feature.DefaultProvisioner })
	if !hasDefault && r.Site.Features.Has(feature.ACME) {
		d := implied(feature.ProvisionerPolicy, feature.DefaultProvisioner)
		rows = slices.Insert(rows, 0, listed{policyRow: newPolicyRow(v, d), json: d.JSON})
	}

	for i, row := range rows {
		rows[i].Provisioner = r.Site.DescribeProvisioner(row.Name, row.json)
	}

	v.SetEquivalent("", adminapi.ListPolicies.Path)
	return bundle.Show(w, http.StatusOK, "provisioners", v.With(rows))
}

// implied is the policy of a resource for which officers have activated none.
func implied(kind, name string) policy.Document {
	return policy.Document{Kind: kind, Name: name, State: policy.Active, JSON: []byte("{}")}
}

// home is where the pages of a policy belong: the menu item, and the way back to the resource that it governs.
type home struct {
	Page   string
	Crumbs []kit.ActionLink
}

func (h *Handlers) homeOf(v *kit.View, kind, name string) home {
	at, declared := v.Site.PolicyHome(kind)
	ofKey := h.kind(kind).OfKey
	switch {
	case ofKey:
		at = kit.PolicyHome{Page: "keys", Text: "nav.keys", Permission: rbac.ReadKeys, To: urls.Keys.List()}
	case !declared:
		at = kit.PolicyHome{Page: "policies", Text: "nav.policies", Permission: rbac.ReadPolicies, To: urls.Policies.Profiles()}
	}

	place := home{Page: at.Page}
	if v.Session.Principal.MaySome(at.Permission) && v.Site.Serves(at.To) {
		place.Crumbs = []kit.ActionLink{{Text: v.Lang.Text(at.Text), To: at.To}}
	}
	if ofKey && v.MayOn(rbac.ReadKeys, rbac.Resource{Key: name}) {
		place.Crumbs = append(place.Crumbs, kit.ActionLink{Text: name, To: urls.Policies.Governed(kind, name)})
	}
	return place
}

// heading names a policy: "Profile tls-server", "Who may use orders".
func heading(v *kit.View, kind, name string) string {
	if !v.Lang.Has("policy.of." + kind) {
		return policyKind(v, kind)
	}
	return v.Lang.Text("policy.of."+kind, kit.Sanitize(name, 64))
}

// forRequests reports whether a profile certifies the keys of clients.
func forRequests(d policy.Document) bool {
	spec, err := certprofile.Read(d.Name, d.JSON)
	return err == nil && spec.For(certprofile.Requests) && !spec.IsCA()
}
