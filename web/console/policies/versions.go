package policies

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strconv"

	"chancery/admin/policy"
	"chancery/ca"
	"chancery/kms"
	"chancery/signing"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// provisionerPolicy is the kind of policy that says what ACME clients get.
const provisionerPolicy = "provisioner"

// policyKinds are the kinds in the order of the pages, each with an example to begin with.
var policyKinds = []struct{ kind, example string }{
	{ca.ProfilePolicy, `{"description": "Servers that speak TLS", "keys": ["P-256"], "validity": "90d", "names": {"kinds": ["dns"]}, ` +
		`"key_usage": ["digitalSignature"], "ext_key_usage": ["serverAuth"]}`},
	{provisionerPolicy, `{"profile": "tls-server", "names": {"permit": ["example.internal"]}}`},
	{signing.PolicyKind, `{"formats": ["cms"], "requesters": ["machine:*"], "approval": true}`},
	{kms.PolicyKind, `{}`}, // an example would lock out the programs that use the key,
	{kms.StoreKind, `{}`},
	{ca.IssuerPolicy, `{"crl": {"validity": "1d"}}`},
	{ca.ServerPolicy, `{"issuer": "issuing"}`},
}

func policyKind(v *kit.View, kind string) string { return v.Label("policy.", kind) }

// inForce lists all active policies, including the built-in ones.
func (pg *Pages) inForce(ctx context.Context) ([]policy.Document, error) {
	set, err := pg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	all := ca.WithBuiltinProfiles(set.All())
	slices.SortStableFunc(all, func(a, b policy.Document) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// activeText is the text of a policy that is in force, nil if none is.
func (pg *Pages) activeText(ctx context.Context, kind, name string) ([]byte, error) {
	all, err := pg.inForce(ctx)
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
		Author:  kit.Untrusted(d.Author),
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

// policyGroup is a kind with its policies.
type policyGroup struct {
	Kind, Title, Lead string
	Rows              []policyRow
}

// list is GET /console/policies.
func (pg *Pages) list(w http.ResponseWriter, r *kit.Request) error {
	ctx := r.Context()
	v := r.View("policies", "policies.title", nil)
	all, err := pg.inForce(ctx)
	if err != nil {
		return err
	}
	var out []policyGroup
	for _, k := range policyKinds {
		g := policyGroup{Kind: k.kind, Title: policyKind(v, k.kind), Lead: v.Lang.Text("policy.lead." + k.kind)}
		for _, d := range all {
			if d.Kind == k.kind {
				g.Rows = append(g.Rows, newPolicyRow(v, d))
			}
		}
		newest, err := pg.Policies.Versions(ctx, k.kind, "")
		if err != nil {
			return err
		}
		for _, d := range newest {
			if d.State != policy.Draft {
				continue
			}
			at := slices.IndexFunc(g.Rows, func(row policyRow) bool { return row.Name == d.Name })
			if at < 0 {
				g.Rows = append(g.Rows, newPolicyRow(v, d))
			} else {
				g.Rows[at].Draft = d.Version
			}
		}
		out = append(out, g)
	}
	v.SetEquivalent("profile list", "/api/v1/policies")
	v.Data = out
	return bundle.Show(w, http.StatusOK, "policies", v)
}

// versions are those of one policy, newest first, with the built-in one.
func (pg *Pages) versions(ctx context.Context, kind, name string) ([]policy.Document, error) {
	if !slices.ContainsFunc(policyKinds, func(k struct{ kind, example string }) bool { return k.kind == kind }) || !urls.IsName(name) {
		return nil, kit.ErrNotFound
	}
	found, err := pg.Policies.Versions(ctx, kind, name)
	if err != nil {
		return nil, err
	}
	set, err := pg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range ca.BuiltinProfiles(set.All()) {
		if kind == d.Kind && name == d.Name {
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
	Title      string // of the kind
	Versions   []policyRow
	Shown      policyRow
	Text       kit.Snippet // JSON
	Diff       []kit.DiffLine
	Against    string // what the difference is to
	Active     bool   // the one that is shown is in force
	Retire     bool   // there is an active version that can be retired
}

// policyPage is GET /console/policies/{kind}/{name}: its versions, one of them whole, and what it would change.
func (pg *Pages) policyPage(w http.ResponseWriter, r *kit.Request) error {
	ctx, kind, name := r.Context(), r.PathValue("kind"), r.PathValue("name")
	found, err := pg.versions(ctx, kind, name)
	if err != nil {
		return err
	}
	if len(found) == 0 {
		return kit.ErrNotFound
	}
	v := r.View("policies", "policy.title", nil)
	at, err := findVersion(found, r.URL.Query().Get("version"))
	if err != nil {
		return err
	}
	d := policyData{
		Kind:   kind,
		Name:   name,
		Title:  policyKind(v, kind),
		Text:   kit.Snippet(indentJSON(found[at].JSON)),
		Active: found[at].State == policy.Active,
	}
	for i, one := range found {
		row := newPolicyRow(v, one)
		row.Current = i == at
		d.Versions = append(d.Versions, row)
		d.Retire = d.Retire || one.State == policy.Active && one.Version > 0
	}
	d.Shown = d.Versions[at]
	before, err := pg.activeText(ctx, kind, name)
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
	command := ""
	if kind == ca.ProfilePolicy {
		command = "profile show " + name
	}
	v.SetEquivalent(command, "/api/v1/policies/"+kind+"/"+name)
	v.Data = d
	return bundle.Show(w, http.StatusOK, "policy", v)
}

// findVersion finds the version that a query names; without one, the one in force, or the newest.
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
