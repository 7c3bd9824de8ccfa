package kit

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"chancery/api/rbac"
	"chancery/web/console/urls"
)

// Form declares a form that confirms an action or drafts a request. Its route, its HTML, its dialog, its button on the parent page and
// its entry in Ctrl-K all follow from the declaration. Refused input comes back in the form, and so does the input of a review, on
// Edit or Back (static/drafts.js). Texts are given by their keys.
//
//	kit.Form{
//		Path: "/console/machines/renew", Permission: rbac.Propose, Page: "machines", Parent: urls.ServiceAccounts.List(), LinkID: "renew",
//		Title: "renew.title", Explanation: "renew.means", Inputs: []kit.Input{kit.RequestReason}, Submit: h.renew,
//	}.Route()
type Form struct {
	// These have the same meaning as in a [Route].
	Path       string
	Permission rbac.Permission
	Unscoped   bool
	StepUp     bool
	EvenIfOff  bool

	Page       string    // the current menu item
	Parent     urls.Path // where the breadcrumb and Cancel lead
	ParentName string    // "": the text of the menu item
	// LinkID, if set, adds a button with this element ID to the header of the parent page, and an entry to Ctrl-K. Path must then
	// have no wildcard.
	LinkID string

	Title       string
	Lead        string // below the title; optional
	Explanation string // above the inputs; optional
	Danger      bool
	WholePage   bool // it does not open in a dialog
	Inputs      []Input
	Button      string // "": the title
	Leave       string // the button that leaves the form; "": Cancel
	ButtonID    string // "": do-act

	// Prepare adds what depends on the request, such as the resource that the path names. It may be nil.
	Prepare func(r *Request, v *View, page *FormPage) error
	// Submit runs the action or drafts the request. It must check the inputs: Required and MaxLength only guide the browser. To
	// blame an input, it returns a [FieldError].
	Submit Handler
}

// Input is one field of a [Form].
type Input struct {
	Name      string
	ID        string // of its element; "": the name
	Label     string // key of a text
	Hint      string // likewise; optional
	LabelText string // stands for Label, for a text with arguments
	HintText  string // stands for Hint, likewise
	Example   string // shown in the empty field
	Type      InputType
	Required  bool
	MaxLength int
	Value     string   // the initial value of a text or a number
	Prompt    string   // key of the text of a selection's empty first option; "": there is none
	Choices   []Choice // of a selection
	Omitted   bool     // the page does not show it
}

// InputType says how an [Input] is shown. The zero value is a line of text.
type InputType string

// The other types of input.
const (
	Number    InputType = "number"
	Checkbox  InputType = "checkbox" // sends "yes" if it is ticked
	Selection InputType = "selection"
	Lines     InputType = "lines"
	Date      InputType = "date"
	URL       InputType = "url"
)

// Inputs that many forms have.
var (
	// ActionReason is why the user does something that takes effect at once.
	ActionReason = Input{Name: "reason", Label: "revoke.reason", Required: true, MaxLength: 256}
	// RequestReason tells the officers why a request is made.
	RequestReason = Input{Name: "reason", Label: "ask.reason", MaxLength: 500}
)

// FormPage is a copy of a [Form] for one request, with what the page says about the resource.
type FormPage struct {
	Form
	To           urls.Path // where the form is sent; initially the page itself
	Breadcrumb   Untrusted // initially the text of ParentName
	Subject      Untrusted // follows the title
	ID, Label    Untrusted // identify the resource in one line
	Details      []Detail
	Notes        []Verbatim   // paragraphs about this resource, above the inputs
	Impact       []string     // a warning of what the action would affect
	Warning      string       // key of a text about this resource in particular
	Alternatives []ActionLink // buttons beside Cancel
	Obstacle     string       // key of a text that says why there is no form
	Remedy       ActionLink   // a button below the obstacle; optional
	Problem      Untrusted    // why the input was refused, if no field is to blame
	Redirect     urls.Path    // if set, the browser is sent there instead
}

// Detail is a labelled fact on a [FormPage].
type Detail struct {
	Label      string // key of a text
	Text, Code Untrusted
	Bold       bool
}

// Input returns the input with a name, which the form must have.
func (p *FormPage) Input(name string) *Input {
	return &p.Inputs[slices.IndexFunc(p.Inputs, func(in Input) bool { return in.Name == name })]
}

// ShowID returns a Prepare function that shows the {id} of the path, if it is well-formed, without looking it up.
func ShowID(isValid func(id string) bool) func(*Request, *View, *FormPage) error {
	return func(r *Request, _ *View, page *FormPage) error {
		id := r.PathValue("id")
		if !isValid(id) {
			return ErrNotFound
		}
		page.ID = Untrusted(id)
		return nil
	}
}

// Route returns the route of the form, which accepts the declared inputs and no other fields.
func (f Form) Route() Route {
	rt := Route{
		Path: f.Path, Permission: f.Permission, Unscoped: f.Unscoped, StepUp: f.StepUp, EvenIfOff: f.EvenIfOff,
		Post: f.submit, Form: &f,
		Get: func(w http.ResponseWriter, r *Request) error { return f.show(w, r, nil) },
	}
	if !f.WholePage {
		rt.Overlay = Dialog
	}

	for _, in := range f.Inputs {
		rt.Fields = append(rt.Fields, in.Name)
	}
	return rt
}

// submit shows the form again if other input might be accepted.
func (f Form) submit(w http.ResponseWriter, r *Request) error {
	err := f.Submit(w, r)
	if err != nil && AsFailure(err).Status == http.StatusUnprocessableEntity {
		return f.show(w, r, err)
	}
	return err
}

// show renders the form. refused is why its input was refused, or nil.
func (f Form) show(w http.ResponseWriter, r *Request, refused error) error {
	page := &FormPage{Form: f, To: urls.FromPattern(f.Path, r.PathValue)}
	page.Inputs = slices.Clone(f.Inputs)
	page.Breadcrumb = Untrusted(r.Lang.Text(cmp.Or(f.ParentName, "nav."+f.Page)))

	v := r.View(f.Page, f.Title, page)
	if f.Prepare != nil {
		if err := f.Prepare(r, v, page); err != nil {
			return err
		}
	}

	switch {
	case refused != nil:
		page.keepInput(v, refused)
		return shared.Show(w, http.StatusUnprocessableEntity, "form", v)
	case page.Redirect != "":
		return Redirect(w, page.Redirect)
	}
	return shared.Show(w, http.StatusOK, "form", v)
}

// keepInput fills the form with what was sent, and says why that was refused.
func (p *FormPage) keepInput(v *View, refused error) {
	for i, in := range p.Inputs {
		p.Inputs[i].Value = v.Sent(in.Name)
	}

	if blamed, ok := errors.AsType[FieldError](refused); ok {
		v.Reject(blamed.Field, string(blamed.Text))
		return
	}
	failure := AsFailure(refused)
	p.Problem = Untrusted(cmp.Or(v.Lang.Detail(failure), v.Lang.Text(failure.Text)))
}

func (f Form) menuItem() MenuItem {
	return MenuItem{
		Text: f.Title, IsAction: true, AnyOf: []rbac.Permission{f.Permission}, Unscoped: f.Unscoped, To: urls.FromPattern(f.Path, nil),
	}
}

// formLinks returns the buttons of the forms that belong to the current page and that the user may use.
func (v *View) formLinks() (links []ActionLink) {
	for _, f := range v.Site.forms {
		if item := f.menuItem(); f.Parent == v.Here.Path() && v.Page == f.Page && v.canSee(item) {
			links = append(links, ActionLink{ID: f.LinkID, Text: v.Lang.Text(f.Title), To: item.To, Danger: f.Danger})
		}
	}
	return links
}
