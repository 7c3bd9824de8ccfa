package policies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin/adminapi"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/csr"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/internal/certfile"
	"chancery/internal/dn"
	"chancery/internal/refusal"
	"chancery/web/console/certificates"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// editData is the page on which a policy is written.
type editData struct {
	Kind, Name string
	Home       home
	Text       string
	Manual     urls.Path // the page that describes it
	Test       string    // names, or a request in PEM
	Known      bool      // the policy has a version already
	Profile    bool      // there is a certificate to look at
	Problem    kit.Untrusted
	Reason     string
	AsForm     bool // the fields are shown, not the text
	HasForm    bool
	Form       form
	Preview    *previewData
}

// previewData is what the text would mean.
type previewData struct {
	Problem  kit.Untrusted
	Fine     bool            // the policy can be used; without a certificate that is all there is to say
	Warnings []kit.Untrusted // whom it affects
	Subject  kit.Untrusted
	LeftOut  kit.Untrusted
	Issuer   kit.Untrusted
	From     kit.Timestamp
	Until    kit.Timestamp
	Key      string
	Parts    []certificates.Extension
	Lints    []kit.Untrusted
	Text     string // PEM

	NeedsTest bool // there is no certificate until names are entered
}

// editable returns a kind of which documents can be written here. It refuses the kind of a feature that is off.
func (h *Handlers) editable(r *kit.Request, name string) (feature.PolicyKind, error) {
	kind := h.kind(name)
	if kind.Example == "" {
		return kind, kit.ErrNotFound
	}
	return kind, r.Site.Features.Require(kind.Feature)
}

// editPolicyPage is GET /console/policies/{kind}/{name}/edit: it begins with the version that is named, else with what is in force, else as
// a new policy.
func (h *Handlers) editPolicyPage(w http.ResponseWriter, r *kit.Request) error {
	kind, name := r.PathValue("kind"), r.PathValue("name")
	declared, err := h.editable(r, kind)
	if err != nil {
		return err
	}

	found, err := h.versions(r.Context(), kind, name)
	if err != nil {
		return err
	}

	d := editData{AsForm: r.URL.Query().Get("view") != "text"}
	if len(found) > 0 {
		at, err := findVersion(found, r.URL.Query().Get("version"))
		if err != nil {
			return err
		}
		d.Text = indentJSON(found[at].JSON)
	}

	if d.Text == "" {
		first, err := h.firstText(r.Context(), declared, r.URL.Query().Get("from"))
		if err != nil {
			return err
		}
		d.Text = indentJSON(first)
	}

	if oldest, err := strconv.Atoi(r.URL.Query().Get("oldest_version")); err == nil && h.kind(kind).RetiresVersions {
		if d.Text, err = h.retiring(r.Context(), kind, name, oldest); err != nil {
			return err
		}
	}

	if kind == ca.IssuerPolicy && r.URL.Query().Get("ocsp") == "on" {
		object := parseObject(d.Text)
		if object == nil {
			return kit.ErrNotFound
		}
		setMember(object, "ocsp.enabled", true)
		d.Text = objectText(object)
	}

	if takesTestName(name, d.Text) {
		d.Test = testNames
	}
	return h.showEditor(w, r, http.StatusOK, d)
}

// takesTestName reports whether a profile allows the default test name.
func takesTestName(name, text string) bool {
	p, err := certprofile.Read(name, []byte(text))
	return err == nil && slices.Contains(p.Names.Kinds, san.DNS) && p.Names.Refuses(san.Name{Kind: san.DNS, Value: testNames}).IsZero()
}

// retiring returns the policy of a key as it is in force, with another oldest_version.
func (h *Handlers) retiring(ctx context.Context, kind, key string, oldest int) (string, error) {
	active, err := h.activeText(ctx, kind, key)
	if err != nil {
		return "", err
	}
	object := map[string]any{}
	maps.Copy(object, parseObject(cmp.Or(string(active), "{}")))
	object["oldest_version"] = oldest
	return objectText(object), nil
}

func (h *Handlers) showEditor(w http.ResponseWriter, r *kit.Request, status int, d editData) error {
	d.Kind, d.Name = r.PathValue("kind"), r.PathValue("name")
	v := h.policyView(r, d.Kind, d.Name)
	d.Home, d.Profile = h.homeOf(v, d.Kind, d.Name), d.Kind == ca.ProfilePolicy
	d.Manual = urls.Manual("docs/reference/policies.md#" + d.Kind)

	kind := h.kind(d.Kind)
	existing, err := h.existing(r.Context(), v, kind, d.Name, d.Text)
	if err != nil {
		return err
	}

	found, err := h.versions(r.Context(), d.Kind, d.Name)
	if err != nil {
		return err
	}

	kind = kind.Named(d.Name)
	object := parseObject(d.Text)
	d.Known = len(found) > 0
	d.HasForm = len(kind.Form) > 0
	d.AsForm = d.AsForm && d.HasForm && object != nil
	d.Form = newForm(v, kind, object, existing)
	if existing.has(feature.EncryptionKeys, d.Name) { // padding is for RSA keys
		d.Form.Fields = slices.DeleteFunc(d.Form.Fields, func(f field) bool { return f.Path == "pkcs1" && f.Value == "" })
	}

	if d.Preview == nil {
		if d.Preview, err = h.preview(r.Context(), v, d); err != nil {
			return err
		}
	}

	if d.Known {
		v.SetEquivalent("", adminapi.ShowPolicy.For(d.Kind, d.Name).Path)
	}

	v.Data = d
	return bundle.Show(w, status, "editpolicy", v)
}

// readEditor reads the editor's form.
func (h *Handlers) readEditor(r *kit.Request) editData {
	d := editData{
		Text:   strings.ReplaceAll(r.Fields.Get("document"), "\r\n", "\n"),
		Test:   r.Fields.Get("test"),
		Reason: r.Fields.Get("reason"),
	}
	if r.Fields.Get("view") == "form" {
		d.Text = applyForm(h.kind(r.PathValue("kind")).Named(r.PathValue("name")), d.Text, r.Fields)
	}
	d.AsForm = cmp.Or(r.Fields.Get("show"), r.Fields.Get("view")) == "form"
	return d
}

// canonical checks a policy in JSON or YAML, and returns its canonical JSON.
func (h *Handlers) canonical(kind, name, document string) ([]byte, error) {
	b, err := asJSON(document)
	if err != nil {
		return nil, err
	}
	if b, err = h.Policies.Canonical(kind, name, b); err != nil {
		return nil, err
	}

	change, err := h.Kinds.Complete(policy.Change{Kind: kind, Name: name, Document: b})
	return change.Document, err
}

// previewPolicy is POST /console/policies/{kind}/{name}/preview: it keeps nothing. Script asks for the part
// of the page while somebody types.
func (h *Handlers) previewPolicy(w http.ResponseWriter, r *kit.Request) error {
	if _, err := h.editable(r, r.PathValue("kind")); err != nil {
		return err
	}
	if _, err := h.versions(r.Context(), r.PathValue("kind"), r.PathValue("name")); err != nil {
		return err
	}

	d := h.readEditor(r)
	if !r.Partial {
		return h.showEditor(w, r, http.StatusOK, d)
	}

	v := r.View("policies", "policy.title", nil)
	d.Kind, d.Name = r.PathValue("kind"), r.PathValue("name")
	var err error
	if d.Preview, err = h.preview(r.Context(), v, d); err != nil {
		return err
	}

	v.Data = d
	return bundle.ShowBlock(w, http.StatusOK, "editpolicy", "preview", v)
}

// editPolicy is POST /console/policies/{kind}/{name}/edit: it keeps a draft, or asks the officers at once.
func (h *Handlers) editPolicy(w http.ResponseWriter, r *kit.Request) error {
	kind, name := r.PathValue("kind"), r.PathValue("name")
	if _, err := h.editable(r, kind); err != nil {
		return err
	}
	if _, err := h.versions(r.Context(), kind, name); err != nil {
		return err
	}

	d := h.readEditor(r)
	text, err := h.canonical(kind, name, d.Text)
	if d.Problem = refusalText(r.Lang, err); d.Problem != "" {
		return h.showEditor(w, r, http.StatusUnprocessableEntity, d)
	}
	if err != nil {
		return err
	}

	switch r.Fields.Get("act") {
	case "draft":
		ctx, cancel := r.Detach()
		defer cancel()
		kept, err := h.Policies.Write(ctx, kind, name, text, r.Session.Principal.Requester())
		if err != nil {
			return err
		}
		return kit.Redirect(w, urls.Policies.Version(kind, name, kept.Version))

	case "ask":
		if !r.Session.Principal.MaySome(rbac.Propose) {
			return r.Forbidden(rbac.Propose)
		}
		err := h.draftPolicy(w, r, policy.Change{Kind: kind, Name: name, Document: text})
		if f := kit.AsFailure(err); f.Status == http.StatusUnprocessableEntity {
			d.Problem = kit.Untrusted(r.Lang.Detail(f))
			return h.showEditor(w, r, f.Status, d)
		}
		return err
	}

	return kit.ErrBadForm
}

// preview checks the text of a policy and, for a profile, shows the certificate that the test request would get.
func (h *Handlers) preview(ctx context.Context, v *kit.View, d editData) (*previewData, error) {
	text, err := h.canonical(d.Kind, d.Name, d.Text)
	if problem := refusalText(v.Lang, err); problem != "" {
		return &previewData{Problem: problem}, nil
	}
	if err != nil {
		return nil, err
	}

	plan, err := h.previewPlan(ctx, v, policy.Change{Kind: d.Kind, Name: d.Name, Document: text})
	if err != nil {
		return nil, err
	}
	if d.Kind != ca.ProfilePolicy {
		return plan, nil
	}

	out, err := h.previewProfile(ctx, v, d, text)
	if err != nil {
		return nil, err
	}
	out.Warnings = plan.Warnings
	return out, nil
}

func (h *Handlers) previewProfile(ctx context.Context, v *kit.View, d editData, text []byte) (*previewData, error) {
	if spec, err := certprofile.Read(d.Name, text); err != nil || !spec.For(certprofile.Requests) {
		return &previewData{Fine: true}, nil // its certificates are for keys of the cluster
	}

	if strings.TrimSpace(d.Test) == "" {
		return &previewData{Fine: true, NeedsTest: true}, nil
	}

	request, err := testRequest(d.Test)
	if err != nil {
		return &previewData{Problem: kit.Untrusted(v.Lang.Text("editpolicy.badTest"))}, nil
	}

	previewer, err := h.RA.NewPreviewer(v.Session.Principal, d.Name, text)
	if err != nil {
		return nil, err
	}

	p, err := previewer.Preview(ctx, request, "")
	if denial, ok := errors.AsType[*refusal.Error](err); ok {
		return &previewData{Problem: kit.Untrusted(v.Lang.Error(denial))}, nil
	}
	if err != nil {
		return nil, err
	}

	x, err := certfile.Parse(p.DER)
	if err != nil {
		return nil, fmt.Errorf("reading a preview: %w", err)
	}

	out := &previewData{
		Fine:    true,
		Subject: kit.Untrusted(cmp.Or(dn.Text(x.RawSubject), "–")),
		Issuer:  kit.Untrusted(p.Issuer),
		From:    v.Timestamp(x.NotBefore),
		Until:   v.Timestamp(x.NotAfter),
		Key:     certfile.KeyType(x.PublicKey),
		Parts:   certificates.Extensions(x),
		Text:    string(certfile.PEM(p.DER)),
	}

	out.LeftOut = kit.Untrusted(strings.Join(certprofile.LeftOut(request, p.DER).Texts(), ", "))
	for _, n := range p.Notices {
		out.Lints = append(out.Lints, kit.Untrusted(n))
	}

	return out, nil
}

// previewPlan shows why a request for changes would be refused, or whom they affect.
func (h *Handlers) previewPlan(ctx context.Context, v *kit.View, changes ...policy.Change) (*previewData, error) {
	warnings, err := h.PolicyPlanner.Plan(ctx, v.Session.Principal, changes)
	if problem := string(refusalText(v.Lang, err)); problem != "" {
		problem = strings.TrimPrefix(problem, string(refusal.BadProposal)+": ")
		if len(changes) == 1 { // the page names it
			problem = strings.TrimPrefix(problem, changes[0].Kind+" "+changes[0].Name+": ")
		}
		return &previewData{Problem: kit.Untrusted(problem)}, nil
	}
	if err != nil {
		return nil, err
	}

	out := &previewData{Fine: true}
	for _, w := range warnings {
		out.Warnings = append(out.Warnings, kit.Untrusted(v.Lang.Phrase(w)))
	}

	refused, err := h.Describer.RefusedSigners(ctx, v.Session.Principal, changes)
	if err != nil {
		return nil, err
	}
	for _, signer := range refused {
		out.Warnings = append(out.Warnings, kit.Untrusted(v.Say(signer)))
	}

	return out, nil
}

// testNames is what a test asks for, if nobody says otherwise.
const testNames = "www.example.internal"

// testRequest reads a request in PEM, or makes a request for names, with a key that nobody keeps.
func testRequest(text string) ([]byte, error) {
	if strings.Contains(text, "-----BEGIN ") {
		return certfile.Request([]byte(text))
	}
	t, err := csr.Template(text, nil)
	if err != nil {
		return nil, err
	}
	return csr.Sample(t)
}
