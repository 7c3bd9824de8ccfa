package kit

import (
	"context"
	"html/template"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/web/console/urls"
)

// Users cannot read some parameters: a certificate, a statement about a file, the text of a profile. These are explained above the signed
// data. The explanation comes from the server; officers who do not trust it can check the parameters below it, or use the command line.

// Explanation is one item that a request is about.
type Explanation struct {
	Title   string
	Rows    []Row
	Changes []Change
	Diff    []DiffLine // the same, as lines of JSON
	Same    bool       // nothing would change
	IsNew   bool       // nothing is replaced
	// RequestTitle replaces the title of a request that has only this explanation.
	RequestTitle phrase.Phrase
}

// Change is a field before and after a request; "" stands for what is not there.
type Change struct {
	What          Untrusted
	Before, After Verbatim
	IsRaw         bool // it has no label, or a value that only JSON can express
}

// Row is one line of an [Explanation].
type Row struct {
	Name  string
	Value Verbatim
}

// AddRows adds a row for each pair of text key and value, unless the value is empty.
func (v *View) AddRows(e *Explanation, pairs ...string) {
	for i := 0; i < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			e.Rows = append(e.Rows, Row{v.Lang.Text(pairs[i]), Verbatim(pairs[i+1])})
		}
	}
}

// Stated marks the name of a value that is only the requester's statement.
func (v *View) Stated(name string) string { return v.Lang.Text("stated", name) }

// DiffLine is a line of a text that was changed: gone, new, or as before.
type DiffLine struct {
	Class string // "gone", "new" or ""
	Mark  string // says the same without colour
	Text  Snippet
}

// PolicyComparer returns an explanation for each change of a policy.
type PolicyComparer func(ctx context.Context, v *View, changes []policy.Change) ([]Explanation, error)

// ComparePolicies has the pages of policies show some changes as differences.
func (v *View) ComparePolicies(ctx context.Context, changes []policy.Change) ([]Explanation, error) {
	if v.Site.comparePolicies == nil {
		return nil, nil
	}
	return v.Site.comparePolicies(ctx, v, changes)
}

// Viewer is the user as the reader of a request.
func (v *View) Viewer() request.Viewer {
	return request.Viewer{Principal: v.Session.Principal, Decided: v.DecidedAt != 0}
}

// Outcome is what a request has done, in words, with buttons that lead to what it made.
type Outcome struct {
	Text  string
	Links []ActionLink
	Lines []Snippet // to paste
}

// Reporter describes a request that is done. A handler set lists it in [Table].Reporters to replace the request page's own words.
type Reporter func(ctx context.Context, v *View, a *admin.Approval) (Outcome, error)

// Reporter returns the Reporter for an action, or nil.
func (s *Site) Reporter(action string) Reporter { return s.reporters[action] }

// Subject renders what a request is about, such as the files of a release, for the request's page. A handler set lists it in
// [Table].Subjects.
type Subject func(ctx context.Context, v *View, a *admin.Approval) (template.HTML, error)

// Subject returns the Subject for an action, or nil.
func (s *Site) Subject(action string) Subject { return s.subjects[action] }

// Setup is how a handler set tells of the request for one of its provisioners, which travels as a request to connect a program.
type Setup struct {
	Form   urls.Path // on which it is asked for
	Report func(v *View, p connect.Parameters) Outcome
}

// Setup returns the Setup that a handler set has declared for a use.
func (s *Site) Setup(use connect.Use) (Setup, bool) {
	setup, declared := s.setups[use]
	return setup, declared
}
