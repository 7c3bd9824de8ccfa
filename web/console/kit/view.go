package kit

import (
	"fmt"
	"net/http"
	"time"

	"chancery/api/rbac"
	"chancery/web/console/urls"
)

// View is what a template is given; Data is the page's own.
type View struct {
	Lang       Lang
	Page       string // which entry of the navigation is current
	Title      string
	SignedIn   bool
	Who        Untrusted // who is signed in
	Form       string    // form token of the session
	Here       urls.Return
	Data       any
	Equivalent []Snippet // lines that do what the page does
	Now        time.Time
	Zone       *time.Location
	Posted     bool // the page answers a form, so its URL does not lead back to it
	// DecidedAt is the audit log entry at which the request being explained was decided; 0 while it is open.
	DecidedAt uint64
	Session   *Session
	Site      *Site

	request  *Request
	titleKey string
	rejected []FieldError
}

// View starts the view of a page. page names the current menu item, and title is the key of a text.
func (r *Request) View(page, title string, data any) *View {
	v := &View{Lang: r.Lang, Page: page, Here: r.Site.Returns.Of(r.URL), Data: data, Now: r.Site.Now(), Session: r.Session, Site: r.Site}
	v.Zone, v.Posted = r.Zone(), r.Method == http.MethodPost
	v.request = r
	v.titleKey = title
	if r.Session != nil {
		v.SignedIn, v.Form, v.Who = true, r.Session.Form, Untrusted(r.Session.Principal.Name)
	}
	v.Title = v.Lang.Text(title)
	return v
}

// FeatureOff returns what a page says above its content while its feature is off, or "".
func (v *View) FeatureOff() string {
	if v.request == nil || v.request.Off == nil {
		return ""
	}
	return v.Lang.Error(v.request.Off)
}

// NeedsPasskey reports whether the user cannot submit requests because they came by single sign-on.
func (v *View) NeedsPasskey() bool {
	return v.Session != nil && v.Session.Principal.NeedsPasskey(rbac.Propose)
}

// T is a text of the catalogue. A key that is missing is an error, which a test of all
// templates in all languages finds.
func (v *View) T(key string, args ...any) (string, error) { return v.Lang.lookup(key, args...) }

// Message is [Lang.Message] for templates. The text keeps its type, and so its escaping.
func (v *View) Message(text any) (any, error) {
	switch text := text.(type) {
	case Untrusted:
		return Untrusted(v.Lang.Message(string(text))), nil
	case Verbatim:
		return Verbatim(v.Lang.Message(string(text))), nil
	case string:
		return v.Lang.Message(text), nil
	}
	return nil, fmt.Errorf("a %T is not a message", text)
}

// With is the view with other data, for a part of a page that repeats itself.
func (v *View) With(data any) *View {
	part := *v
	part.Data = data
	return &part
}

// May reports whether the user has a permission on at least one resource. An unknown permission is an error.
func (v *View) May(p rbac.Permission) (bool, error) {
	if !p.Known() {
		return false, fmt.Errorf("there is no permission %q", p)
	}
	return v.Session != nil && v.Session.Principal.MaySome(p), nil
}

// MayAll is May on everything.
func (v *View) MayAll(p rbac.Permission) (bool, error) {
	some, err := v.May(p)
	return some && v.MayOn(p, rbac.Resource{}), err
}

// MayOn is May on one resource.
func (v *View) MayOn(p rbac.Permission, on rbac.Resource) bool {
	return v.Session != nil && v.Session.Principal.May(p, on)
}

// Label returns the text with the key prefix+code, or the code itself if there is none.
func (v *View) Label(prefix, code string) string {
	if v.Lang.Has(prefix + code) {
		return v.Lang.Text(prefix + code)
	}
	return Sanitize(code, 40)
}
