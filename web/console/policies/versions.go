package policies

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strconv"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/feature"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// kind returns the declaration of a kind, or the zero value if there is none.
func (h *Handlers) kind(name string) feature.PolicyKind {
	kind, _ := h.Kinds.Find(name)
	return kind
}

func policyKind(v *kit.View, kind string) string { return v.Label("policy.", kind) }

// inForce lists all active policies, including the built-in ones.
func (h *Handlers) inForce(ctx context.Context) ([]policy.Document, error) {
	set, err := h.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(ca.WithBuiltinProfiles(set.All()), func(d policy.Document) bool { return feature.IsWithheld(h.Withheld, d) })
	slices.SortStableFunc(all, func(a, b policy.Document) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// activeText is the text of a policy that is in force, nil if none is.
func (h *Handlers) activeText(ctx context.Context, kind, name string) ([]byte, error) {
	all, err := h.inForce(ctx)
	for _, d := range all {
		if d.Kind == kind && d.Name == name {
			return d.JSON, err
		}
	}
	return nil, err
}

// policyRow is a policy in a list, or one of its versions.
type policyRow struct {
	Kind, Name string
	Version    uint64
	State      kit.Badge
	About      kit.Untrusted // its description
	Author     kit.Untrusted
	Made       kit.Timestamp
	Leaf       uint64
	Draft      uint64 // a newer version that is not in force; 0: there is none
	Current    bool   // the page shows it
}

var policyTones = map[policy.State]string{policy.Active: "ok", policy.Draft: "warn", policy.Replaced: "idle", policy.Retired: "idle"}

func newPolicyRow(v *kit.View, d policy.Document) policyRow {
	row := policyRow{
		Kind:    d.Kind,
		Name:    d.Name,
		Version: d.Version,
		State:   v.Badge(policyTones[d.State], "policy.state."+string(d.State)),
		Author:  v.Requester(d.Author),
		Made:    v.Timestamp(d.Made),
		Leaf:    d.Leaf,
	}

	var said struct {
		Description string `json:"description"`
		Profile     string `json:"profile"`
		Issuer      string `json:"issuer"`
	}
	if json.Unmarshal(d.JSON, &said) == nil {
		row.About = v.ProfileDescription(cmp.Or(said.Description, said.Profile, said.Issuer))
	}

	return row
}

// versions are the versions of one policy, newest first, with the built-in version.
func (h *Handlers) versions(ctx context.Context, kind, name string) ([]policy.Document, error) {
	if h.kind(kind).Example == "" || !urls.IsName(name) {
		return nil, kit.ErrNotFound
	}

	found, err := h.Policies.Versions(ctx, kind, name)
	if err != nil {
		return nil, err
	}

	set, err := h.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	for _, d := range ca.BuiltinProfiles(set.All()) {
		if kind == d.Kind && name == d.Name && !feature.IsWithheld(h.Withheld, d) {
			if slices.ContainsFunc(found, func(d policy.Document) bool { return d.State == policy.Active }) {
				d.State = policy.Replaced
			}
			found = append(found, d)
		}
	}

	return found, nil
}

// policyData is what the page of a policy shows.
type policyData struct {
	Kind, Name string
	Home       home
	Directory  string // of a provisioner
	Settings   []kit.Row
	Empty      bool      // the policy sets nothing
	More       bool      // the policy sets members that Settings lacks
	NewKey     urls.Path // creates an external account key for a provisioner; "": the user may not
	Edit       urls.Path
	Duplicate  urls.Path // starts a new profile from this one
	Versions   []policyRow
	Shown      policyRow
	Text       kit.Snippet // JSON
	Diff       []kit.DiffLine
	Against    string // what the difference is to
	Active     bool   // the version that is shown is in force
	Activate   bool   // the version can be put into force
	Retire     bool   // there is an active version that can be retired
}

// policyPage is GET /console/policies/{kind}/{name}: its versions, one version in full, and what it would change.
func (h *Handlers) policyPage(w http.ResponseWriter, r *kit.Request) error {
	ctx, kind, name := r.Context(), r.PathValue("kind"), r.PathValue("name")
	found, err := h.versions(ctx, kind, name)
	if err != nil {
		return err
	}

	declared := h.kind(kind)
	isOff := !r.Site.Features.Has(declared.Feature)
	if len(found) == 0 {
		if !isImplied(declared, name) || isOff {
			return kit.ErrNotFound // these exist only through their policy
		}
		found = []policy.Document{implied(kind, name)}
	}

	v := h.policyView(r, kind, name)
	at, err := findVersion(found, r.URL.Query().Get("version"))
	if err != nil {
		return err
	}

	d := policyData{
		Kind:     kind,
		Name:     name,
		Home:     h.homeOf(v, kind, name),
		Settings: settings(v, declared, found[at].JSON),
		Text:     kit.Snippet(indentJSON(found[at].JSON)),
		Active:   found[at].State == policy.Active,
	}

	for i, one := range found {
		row := newPolicyRow(v, one)
		row.Current = i == at
		d.Versions = append(d.Versions, row)
		d.Retire = d.Retire || one.State == policy.Active && one.Version > 0
	}

	d.Shown = d.Versions[at]
	d.Empty = len(parseObject(string(d.Text))) == 0
	d.More = kind != ca.ProfilePolicy && applyForm(declared.Named(name), string(d.Text), nil) != "{}"
	if !isOff {
		d.Edit = urls.Policies.EditVersion(kind, name, d.Shown.Version)
		d.Activate = !d.Active
	}

	if kind == ca.ProfilePolicy && d.Active {
		d.Duplicate = urls.Policies.Duplicate(name)
	}

	before, err := h.activeText(ctx, kind, name)
	if err != nil {
		return err
	}

	d.Against = v.Lang.Text("policy.againstActive")
	if d.Active {
		before, d.Against = nil, v.Lang.Text("policy.againstBefore")
		if at+1 < len(found) {
			before = found[at+1].JSON
		}
	}

	if before != nil {
		d.Diff = diffLines(indentJSON(before), indentJSON(found[at].JSON))
	}
	if kind == feature.ProvisionerPolicy && !isOff {
		d.Directory = r.Site.DescribeProvisioner(name, found[at].JSON).Directory
	}
	if kind == feature.ProvisionerPolicy && !isOff && d.Active && v.MayOn(rbac.IssueCertificates, rbac.Resource{}) {
		d.NewKey = urls.ACME.NewBinding().With("provisioner", name)
	}

	command := ""
	if kind == ca.ProfilePolicy {
		command = "profile show " + name
	}
	if found[at].Version > 0 || kind == ca.ProfilePolicy {
		v.SetEquivalent(command, adminapi.ShowPolicy.For(kind, name).Path)
	}

	v.Data = d
	return bundle.Show(w, http.StatusOK, "policy", v)
}

// isImplied reports whether the named resource exists without a policy.
func isImplied(kind feature.PolicyKind, name string) bool {
	return kind.OfKey || kind.Implied != nil && kind.Implied(name)
}

// policyView starts a page about one policy.
func (h *Handlers) policyView(r *kit.Request, kind, name string) *kit.View {
	v := r.View("", "policy.title", nil)
	v.Page, v.Title = h.homeOf(v, kind, name).Page, heading(v, kind, name)
	return v
}

// findVersion finds the version that a query names; by default, the version in force, or the newest.
func findVersion(found []policy.Document, text string) (int, error) {
	at := slices.IndexFunc(found, func(d policy.Document) bool { return d.State == policy.Active })
	if text != "" {
		n, err := strconv.ParseUint(text, 10, 63)
		if at = slices.IndexFunc(found, func(d policy.Document) bool { return d.Version == n }); err != nil || at < 0 {
			return 0, kit.ErrNotFound
		}
	}
	return max(at, 0), nil
}
