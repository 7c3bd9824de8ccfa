package connect

import (
	"cmp"
	"encoding/hex"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// formFields are named as the members of the options are, so that a refusal finds its field.
var formFields = append(approverFields(),
	"use", "name", "key", "purpose", "days", "aws", "vendor_backup", "domains", "profile", "reason",
	"approval", "repository", "issuer", "tags", "branches", "no_timestamps",
	"approvers", "many", "shared", "namespace", "cluster",
)

// approverFields are the tick boxes of the officers, whose values are their names.
func approverFields() (names []string) {
	for i := range quorum.MaxOfficers {
		names = append(names, "approver."+strconv.Itoa(i))
	}
	return names
}

func chosenApprovers(r *kit.Request) (users []string) {
	for _, field := range approverFields() {
		if name := r.Fields.Get(field); name != "" {
			users = append(users, name)
		}
	}
	return users
}

type formData struct {
	Template  connect.Template
	Key       string
	Keys      []string     // the keys that exist and suit the use
	Uses      []kit.Choice // if the form has several
	Purposes  []kit.Choice
	AskAWS    bool // AWS access keys need a key that does not exist yet
	NoBackup  bool
	Approval  bool         // its box is ticked
	Approvers []kit.Choice // the officers who can vote
	More      bool         // the folded fields are shown
}

// DescribeCluster is the command whose output the form for a namespace takes.
func (formData) DescribeCluster() kit.Snippet { return connect.DescribeCluster }

// firstTemplate returns the template of the first tile. If there is no tile, it returns a disabled template, and the page is disabled too.
func (h *Handlers) firstTemplate() connect.Template {
	first, _ := append(h.offered(), h.Features.Templates()...).Find("")
	return first
}

// template returns the template of a use. An unknown use gets the zero value, and is refused when it is planned.
func (h *Handlers) template(use connect.Use) connect.Template {
	template, _ := h.Features.Templates().Find(use)
	return template
}

// formPage is GET /console/connect.
func (h *Handlers) formPage(w http.ResponseWriter, r *kit.Request) error {
	query := r.URL.Query()
	use := connect.Use(query.Get("use"))
	if err := h.On.Require(h.Features.Offering(use)); err != nil {
		return err
	}
	if own, declared := r.Site.Setup(use); declared {
		return kit.Redirect(w, own.Form)
	}

	current, err := h.offered().Find(h.formUse(use))
	isChosen := use != "" || query.Get("key") != "" && current.IsForKey()
	if err != nil || !isChosen || current.Gives == connect.NoCredential {
		return h.showTiles(w, r)
	}
	return h.showForm(w, r, http.StatusOK, h.formView(r, use), use, query.Get("key"))
}

// formUse returns the use on whose form a use is chosen.
func (h *Handlers) formUse(use connect.Use) connect.Use {
	return cmp.Or(h.template(use).VariantOf, use)
}

// formOf returns the template whose form has a use.
func (h *Handlers) formOf(use connect.Use) connect.Template {
	if template, err := h.offered().Find(h.formUse(use)); err == nil {
		return template
	}
	return h.firstTemplate()
}

func (h *Handlers) formView(r *kit.Request, use connect.Use) *kit.View {
	return r.View("connect", "connect.door."+string(h.formOf(use).Use), nil)
}

// approverChoices lists the officers who can vote on a release. Where approval is proposed, so are all of them but the user.
func approverChoices(r *kit.Request, proposed bool) (choices []kit.Choice) {
	userList := r.Session.UserList
	for _, person := range userList.Officers {
		if admin.PrincipalOf(userList, person).MaySome(rbac.Vote) {
			chosen := proposed && person.Name != r.Session.Officer.Name || slices.Contains(chosenApprovers(r), person.Name)
			choices = append(choices, kit.Choice{Value: person.Name, Text: kit.Sanitize(person.Name, 64), Chosen: chosen})
		}
	}
	return choices
}

func (h *Handlers) showForm(w http.ResponseWriter, r *kit.Request, status int, v *kit.View, use connect.Use, key string) error {
	current := h.formOf(use)
	d := formData{Template: current, Key: key, AskAWS: !v.Site.Dev && h.On.Has(feature.Encryption) && current.GivesToken()}

	// Approval is proposed for the jobs of a CI system, which anyone who can push may start. It would also hold up all who use an
	// existing key, so it is not proposed for one.
	proposed := current.GivesLogin() && key == "" && !v.Posted
	d.Approval = proposed || v.Sent("approval") != ""

	d.Approvers = approverChoices(r, proposed)

	for _, o := range h.Features.Templates() {
		if name := string(o.Use); cmp.Or(o.VariantOf, o.Use) == current.Use {
			d.Uses = append(d.Uses, kit.Choice{Value: name, Text: v.Lang.Text("connect.use." + name), Chosen: o.Use == use})
		}
	}
	if len(current.Purposes) > 1 {
		for _, p := range current.Purposes {
			d.Purposes = append(d.Purposes, kit.Choice{Value: p, Text: v.Lang.Text("connect.purpose." + p), Chosen: p == v.Sent("purpose")})
		}
	}

	for _, k := range h.Cluster.Keys() {
		d.AskAWS = d.AskAWS && k.Name != connect.AWSKey
		suits := k.State == hsmstore.KeyUsable && slices.Contains(current.Purposes, k.Purpose.String())
		if name := setup.KeyName(k.Name); suits && !slices.Contains(d.Keys, name) {
			d.Keys = append(d.Keys, name)
		}
	}

	hasToken, err := h.Connections.HasBackupToken(r.Context())
	if err != nil {
		return err
	}
	d.NoBackup = !hasToken && !v.Site.Dev
	isRefused := func(field string) bool { return v.FieldError(field) != nil }
	d.More = slices.ContainsFunc([]string{"days", "profile", "issuer", "no_timestamps", "branches"}, isRefused)
	v.Data = d
	return bundle.Show(w, status, "form", v)
}

// review is POST /console/connect: it drafts the request, and leaves the program's token with the browser.
func (h *Handlers) review(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	options := connect.Options{
		Name: field("name"), Use: connect.Use(field("use")), Key: field("key"), Purpose: field("purpose"), Profile: field("profile"),
		AWS: field("aws") != "", VendorBackup: field("vendor_backup") != "", Domains: connect.Domains(field("domains")),
		Approval: field("approval") != "", Approvers: chosenApprovers(r),
		Many: field("many") != "", Namespace: field("namespace"), Cluster: field("cluster"),
		Repository: field("repository"), Issuer: field("issuer"), NoTimestamps: field("no_timestamps") != "",
		Tags: connect.Items(field("tags")), Branches: connect.Items(field("branches")),
	}
	if field("shared") != "" {
		options.Exclusive = new(false)
	}
	if !options.Approval { // the officers stay ticked when the box above them is cleared
		options.Approvers = nil
	}

	template := h.template(options.Use)
	if template.Gives == connect.NoCredential { // these are not programs, and have forms of their own
		return kit.ErrBadForm
	}

	if days := field("days"); days != "" {
		n, err := strconv.Atoi(days)
		if err != nil || n == 0 {
			n = -1 // which the plan refuses with the range
		}
		options.Days = n
	}

	token := admin.PlanToken()
	if template.Gives == connect.Token {
		options.TokenDigest = admin.TokenDigest(token)
		options.AWS = options.AWS || slices.ContainsFunc(h.Cluster.Keys(), func(k hsmstore.KeyInfo) bool {
			return k.Name == connect.AWSKey
		})
	}

	p, err := h.Connections.Plan(r.Context(), r.Session.Principal.Requester(), options)
	if refused := refusal.As(err); refused != nil && slices.Contains(formFields, refused.Field) && refused.Field != "use" {
		v := h.formView(r, options.Use)
		v.Reject(refused.Field, v.Lang.Error(refused))
		return h.showForm(w, r, http.StatusUnprocessableEntity, v, options.Use, options.Key)
	}
	if err != nil {
		return err
	}

	if template.Gives == connect.Token {
		kit.KeepToken(w, token)
	}

	return h.Drafts.SubmittedTo(urls.Connect.Submit()).Show(w, r, "connect", admin.ConnectProgram, p)
}

// submit is POST /console/connect/ask: the draft, signed by the requester.
func (h *Handlers) submit(w http.ResponseWriter, r *kit.Request) error {
	parameters, err := hex.DecodeString(r.Fields.Get("parameters"))
	if err != nil {
		return kit.ErrBadForm
	}
	p, err := admin.DecodeParameters[connect.Parameters](parameters)
	if err != nil {
		return kit.ErrBadForm
	}

	template := h.template(p.Use)
	if r.Fields.Get("action") != admin.ConnectProgram || template.Gives == connect.NoCredential { // this route vouches for what it submits
		return kit.ErrBadForm
	}

	if template.Gives == connect.Token {
		token := r.KeptToken(p.TokenDigest)
		if token == "" {
			return kit.Failure{Status: http.StatusConflict, Text: "error.tokenGone"}
		}
		kit.KeepToken(w, token) // for the full time
	}

	a, err := h.Drafts.Submit(r)
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.Connect.Show(a.ID))
}
