package connect

import (
	"context"
	"encoding/hex"
	"encoding/json/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/ops/requests"
	"chancery/ops/setup"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// formFields are named as the members of a wish are, so that a refusal finds its field.
var formFields = []string{"use", "name", "key", "purpose", "days", "aws", "vendor_backup", "domains", "profile", "reason"}

type formData struct {
	Kind     requests.Use // Encryption, Signing or ACME
	Tabs     []kit.Tab
	Key      string
	Keys     []string // that exist and suit the use
	Uses     []kit.Choice
	Purposes []kit.Choice
	AskAWS   bool // AWS access keys need a key that does not exist yet
	NoBackup bool
	More     bool // the folded fields are shown
}

// formPage is GET /console/connect.
func (pg *Pages) formPage(w http.ResponseWriter, r *kit.Request) error {
	query := r.URL.Query()
	return pg.showForm(w, r, http.StatusOK, r.View("machines", "connect.title", nil), requests.Use(query.Get("use")), query.Get("key"))
}

func (pg *Pages) showForm(w http.ResponseWriter, r *kit.Request, status int, v *kit.View, use requests.Use, key string) error {
	d := formData{Kind: requests.Encryption, Key: key, AskAWS: !v.Site.Dev}
	if use == requests.Signing || use == requests.ACME {
		d.Kind = use
	}
	for _, kind := range []requests.Use{requests.Encryption, requests.Signing, requests.ACME} {
		name := string(kind)
		tab := kit.Tab{Name: name, Text: v.Lang.Text("connect.tab." + name), To: urls.Connect.New(name, ""), Current: kind == d.Kind}
		d.Tabs = append(d.Tabs, tab)
	}
	for _, u := range []requests.Use{requests.Encryption, requests.EncryptOnly, requests.DecryptOnly} {
		d.Uses = append(d.Uses, kit.Choice{Value: string(u), Text: v.Lang.Text("connect.use." + string(u)), Chosen: u == use})
	}
	for _, p := range setup.SigningPurposes {
		d.Purposes = append(d.Purposes, kit.Choice{Value: p, Text: v.Lang.Text("connect.purpose." + p), Chosen: p == v.Sent("purpose")})
	}
	for _, k := range pg.Keys() {
		d.AskAWS = d.AskAWS && k.Name != kms.PepperKey
		if name := setup.KeyName(k.Name); suits(k, d.Kind) && !slices.Contains(d.Keys, name) {
			d.Keys = append(d.Keys, name)
		}
	}
	hasToken, err := pg.Planner.HasBackupToken(r.Context())
	if err != nil {
		return err
	}
	d.NoBackup = !hasToken && !v.Site.Dev
	d.More = v.FieldError("days") != nil || v.FieldError("profile") != nil
	v.Data = d
	return bundle.Show(w, status, "form", v)
}

func suits(k hsmstore.KeyInfo, kind requests.Use) bool {
	if kind == requests.Signing {
		return k.State == hsmstore.KeyUsable && slices.Contains(setup.SigningPurposes, k.Purpose.String())
	}
	return k.State == hsmstore.KeyUsable && k.Purpose == audit.PurposeSealing
}

// review is POST /console/connect: it drafts the request, and leaves the program's token with the browser.
func (pg *Pages) review(w http.ResponseWriter, r *kit.Request) error {
	field := func(name string) string { return strings.TrimSpace(r.Fields.Get(name)) }
	wish := requests.Wish{
		Name: field("name"), Use: requests.Use(field("use")), Key: field("key"), Purpose: field("purpose"), Profile: field("profile"),
		AWS: field("aws") != "", VendorBackup: field("vendor_backup") != "", Domains: setup.Domains(field("domains")),
	}
	if wish.Use.PolicyKind() != "" { // these are not programs, and have forms of their own
		return kit.ErrBadForm
	}
	if days := field("days"); days != "" {
		n, err := strconv.Atoi(days)
		if err != nil || n == 0 {
			n = -1 // which the plan refuses with the range
		}
		wish.Days = n
	}
	token := admin.PlanToken()
	if wish.Use != requests.ACME {
		wish.TokenDigest = admin.TokenDigest(token)
		wish.AWS = wish.AWS || slices.ContainsFunc(pg.Keys(), func(k hsmstore.KeyInfo) bool { return k.Name == kms.PepperKey })
	}
	p, err := pg.Planner.Plan(r.Context(), r.Session.Principal.Requester(), wish)
	if refused := refusal.As(err); refused != nil && slices.Contains(formFields, refused.Field) && refused.Field != "use" {
		v := r.View("machines", "connect.title", nil)
		v.Reject(refused.Field, v.Lang.Message(refused.Detail))
		return pg.showForm(w, r, http.StatusUnprocessableEntity, v, wish.Use, wish.Key)
	}
	if err != nil {
		return err
	}
	if p.Use != requests.ACME {
		kit.KeepToken(w, token)
	}
	return pg.Drafts.SubmittedTo(urls.Connect.Submit()).Show(w, r, "machines", admin.ConnectProgram, p)
}

// submit is POST /console/connect/ask: the draft, signed by the requester.
func (pg *Pages) submit(w http.ResponseWriter, r *kit.Request) error {
	parameters, err := hex.DecodeString(r.Fields.Get("parameters"))
	if err != nil {
		return kit.ErrBadForm
	}
	p, err := requests.DecodeParameters[requests.ConnectParameters](parameters)
	if err != nil {
		return kit.ErrBadForm
	}
	if r.Fields.Get("action") != admin.ConnectProgram || p.Use.PolicyKind() != "" { // this route vouches for what it submits
		return kit.ErrBadForm
	}
	if p.Use != requests.ACME {
		token := r.KeptToken(p.TokenDigest)
		if token == "" {
			return kit.Failure{Status: http.StatusConflict, Text: "error.tokenGone"}
		}
		kit.KeepToken(w, token) // for the full time
	}
	a, err := pg.Drafts.Submit(r)
	if err != nil {
		return err
	}
	return kit.Redirect(w, urls.Connect.Show(a.ID))
}

// explain tells the officers what the program gets.
func explain(ctx context.Context, v *kit.View, parameters []byte) ([]kit.Explanation, error) {
	p, err := requests.DecodeParameters[requests.ConnectParameters](parameters)
	if err != nil {
		return nil, nil
	}
	explainUse := explainProgram
	switch p.Use {
	case requests.Devices:
		explainUse = explainDevices
	case requests.SSH:
		explainUse = explainSSH
	}
	e := explainUse(v, p)
	if p.Changes() == nil {
		return []kit.Explanation{e}, nil
	}
	change, err := json.Marshal(policy.Parameters{Changes: p.Changes()})
	if err != nil {
		return nil, err
	}
	more, err := v.Explain(ctx, admin.RotateIssuer, change) // the change alone: a warning would be that the key does not exist yet
	return append([]kit.Explanation{e}, more...), err
}

func explainProgram(v *kit.View, p requests.ConnectParameters) kit.Explanation {
	e := kit.Explanation{Title: v.Lang.Text("connect.gets", kit.Sanitize(p.Name, 64))}
	v.AddRows(&e, "connect.may", v.Label("connect.use.", string(p.Use)), "connect.domains", strings.Join(p.Domains, ", "))
	if p.Use != requests.ACME {
		text := "connect.existingKey"
		if slices.Contains(p.Generate, p.Key) {
			text = "connect.newKey"
		}
		v.AddRows(&e, "connect.key", v.Lang.Text(text, p.Key, p.Algorithm))
	}
	if len(p.Generate) > 0 && p.Generate[len(p.Generate)-1] != p.Key {
		v.AddRows(&e, "connect.alsoKey", v.Lang.Text("connect.awsKey"))
	}
	if p.VendorBackup {
		v.AddRows(&e, "nav.backups", v.Lang.Text("connect.vendorBackup"))
	}
	credential := "connect.token"
	if p.Use == requests.ACME {
		credential = "connect.accountKey"
	}
	v.AddRows(&e, "connect.credential", v.Lang.Text(credential, p.Days, kit.Person(p.Owner)))
	return e
}
