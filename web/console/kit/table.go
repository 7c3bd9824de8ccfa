// Package kit is what all handler sets of the console share: the [Table] in which a handler set declares its routes, the [Request] with its
// [Session] and form, the [View] that templates render inside the page frame, texts in English and Japanese, and the [Failure] that becomes
// an error page.
//
// To add a page to a handler set, write a handler and a template that defines "content", and add a [Route] to the handler set's table, a
// URL to package urls, and the texts to the handler set's texts.en.json and texts.ja.json. Texts that several handler sets use are kept
// here. A small form that confirms an action or drafts a request needs only a [Form] and its texts.
package kit

import (
	"net/http"
	"path"
	"time"

	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/healthcheck"
	"chancery/web/console/urls"
)

// Table is everything that a handler set adds to the console.
type Table struct {
	Feature    feature.Name // the feature that the whole handler set belongs to, or ""
	Bundle     *Bundle
	Routes     []Route
	Menu       []MenuItem
	Unlisted   []MenuItem // pages that Ctrl-K finds and the menu does not show
	Topics     []Topic
	FindByID   Finder
	FindByName Finder
	Reporters  map[string]Reporter // by the action of a request to the officers
	Subjects   map[string]Subject  // likewise

	// ComparePolicies is set by the pages of policies alone.
	ComparePolicies PolicyComparer
	// DescribeProvisioner is set by the pages of ACME alone.
	DescribeProvisioner ProvisionerDescriber
	// Places says where the findings of its feature's health check are dealt with.
	Places map[*healthcheck.Kind]Place
	Setups map[connect.Use]Setup // by the use of a request to connect a program
	// PolicyHomes says, by kind, where the pages of the policies that govern this handler set's resources belong.
	PolicyHomes map[string]PolicyHome
	English     map[string]string // texts whose English wording belongs to a lower package
}

// Provisioner is what the pages of policies show of an ACME provisioner, besides its document.
type Provisioner struct {
	Directory string
	Profile   Untrusted
	Names     Untrusted
	EAB       bool
}

// ProvisionerDescriber reads the document of a provisioner.
type ProvisionerDescriber func(site *Site, name string, document []byte) Provisioner

// PolicyHome is the menu item under which the pages of a policy appear, and the way back from them.
type PolicyHome struct {
	Page       string
	Text       string // key of the link's text
	Permission rbac.Permission
	To         urls.Path
}

// Place returns the page on which a finding about a subject is dealt with.
type Place func(subject string) urls.Path

// Two rules besides the permissions of package admin. The zero value allows nobody: a route must say who may use it.
const (
	Public   rbac.Permission = "(public)"
	SignedIn rbac.Permission = "(signed in)" // the user's own affairs, and pages that show only what the user may see
)

// Handler answers a request, or returns an error that [Fail] turns into a page.
type Handler func(w http.ResponseWriter, r *Request) error

// Route is one path with its handlers for GET and POST. Only POST changes state.
type Route struct {
	Path        string          // a pattern of http.ServeMux
	Permission  rbac.Permission // required on at least one resource; the handler checks the resource that it acts on
	Unscoped    bool            // a role that is limited to an issuer, profile or key is not enough
	StepUp      bool            // dangerous: requires a recent passkey confirmation
	Get         Handler
	Post        Handler
	Fields      []string // the fields that Post accepts, besides the form token; a * stands for the number of a part that repeats itself
	Lists       []string // likewise, but each may come several times, as the tick boxes of a [Picker] do
	MaxForm     int64    // largest form in bytes; 0: 16 KiB
	Upload      bool     // Post receives a file: it reads the form and checks the form token itself
	Polled      bool     // requests do not keep the session alive
	PartsPolled bool     // requests for a part of the page do not keep the session alive
	NoSession   bool     // the session is not looked up
	Stream      bool     // the request has no time limit; the handler sets its own

	// Sign-in, step-up and a change of language lead back to the page that the user was on.
	NoReturn bool // they lead to the page above instead: Get sends a file, or is of no use without its query
	Keeps    urls.KeptQuery

	Overlay Overlay // how script opens links to its page
	Form    *Form   // set by [Form.Route]

	Feature   feature.Name // the feature that it belongs to; "": the feature of its table, if any
	EvenIfOff bool         // the route revokes what its feature has issued, or finds what to revoke, and so stays while the feature is off
}

// Overlay says that a page opens above the page that links to it. Without script, and at its own address, it is a page like any other.
type Overlay string

// The kinds of overlay.
const (
	Dialog    Overlay = "dialog" // for a small action
	SidePanel Overlay = "panel"  // for the details of a row
)

// isReturnPage reports whether a return address may lead to the route.
func (rt Route) isReturnPage() bool {
	isFile := path.Ext(rt.Path) != ""
	return rt.Get != nil && rt.Permission != Public && !rt.Polled && !isFile && !rt.NoReturn
}

// LongForm is the MaxForm of routes that carry a request to the officers with its parameters.
const LongForm = 128 << 10

// PolicyForm is the MaxForm of routes that can carry whole policies. A form's encoding takes up to three bytes for each byte.
const PolicyForm = 3 * quorum.MaxParameters

// AlsoRequire guards a handler with a second permission, which must not be limited to some resources.
func AlsoRequire(p rbac.Permission, h Handler) Handler {
	return func(w http.ResponseWriter, r *Request) error {
		if !r.Session.Principal.May(p, rbac.Resource{}) {
			return r.Forbidden(p)
		}
		return h(w, r)
	}
}

// Topic is something that live pages subscribe to.
type Topic struct {
	Name       string
	Permission rbac.Permission
	// State summarizes everything that pages show of the topic. When it changes, they are notified.
	State func(now time.Time) string
}

// PollInterval is how often the state of each topic is read.
const PollInterval = 2 * time.Second
