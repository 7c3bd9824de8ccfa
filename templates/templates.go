// Package templates holds the built-in certificate profiles, and the public pages that need no sign-in: the landing page and the help pages
// of problem types. The console's templates are not here: each is beside its handlers, in web/console/TOPIC, and the shared ones are in
// web/console/kit.
//
// Each page is a struct whose fields are all that its template may show. The templates are embedded and parsed when the program
// starts, so that a broken one cannot be shipped. They work under a content security policy that allows nothing but the style
// sheet of this package: no script, no inline style, no external image. A test reads every template and enforces this.
package templates

import (
	"bytes"
	"embed"
	"fmt"
	"html/template"
	"io"
)

//go:embed *.html
var files embed.FS

// CSS is the style sheet of all pages, light and dark.
//
//go:embed chancery.css
var CSS []byte

// Profiles are the certificate profiles that come with the program, profiles/NAME.json; package
// certprofile interprets them.
//
//go:embed profiles/*.json
var Profiles embed.FS

// CSSPath is the URL path at which the pages expect [CSS].
const CSSPath = "/static/chancery.css"

func parse(page string) *template.Template {
	return template.Must(template.New("frame.html").Option("missingkey=error").ParseFS(files, "frame.html", page))
}

var (
	landing      = parse("landing.html")
	landingJA    = parse("landing.ja.html")
	problem      = parse("problem.html")
	problemIndex = parse("problems.html")
)

// Page is a page that can be rendered.
type Page interface {
	// Render writes the whole page or, on an error, nothing.
	Render(w io.Writer) error
}

// Landing is the page shown at the CA's address in a browser.
type Landing struct {
	Name          string // of the CA
	Dev           bool
	Japanese      bool
	DirectoryURL  string // of ACME; "": that feature is off
	Fingerprint   string // SHA-256 of the root certificate, in hex pairs
	CertbotLine   string
	TrustLine     string // to run before CertbotLine; may be ""
	RootsURL      string
	BootstrapLine string // installs the root

	RootsP7CURL, RootsProfileURL string

	CheckpointURL string
	OpenAPIURL    string
	ProblemsURL   string
	Issuers       []Issuer
}

// Issuer is an issuer on the [Landing] page.
type Issuer struct{ Name, CertificateURL, CRLURL string }

// Problem is the help page of one problem type (RFC 9457 §4).
type Problem struct {
	Slug, Title string
	Status      int
	Meaning     string
	Remedy      string
	ManualURL   string
	Retry       int // seconds after which a retry makes sense; 0: retrying alone does not help
}

// ProblemIndex lists all problem types.
type ProblemIndex struct{ Problems []Problem }

func (p Landing) Render(w io.Writer) error {
	if p.Japanese {
		return render(w, landingJA, p)
	}
	return render(w, landing, p)
}

func (p Problem) Render(w io.Writer) error      { return render(w, problem, p) }
func (p ProblemIndex) Render(w io.Writer) error { return render(w, problemIndex, p) }

func render(w io.Writer, t *template.Template, data any) error {
	var b bytes.Buffer
	if err := t.Execute(&b, data); err != nil {
		return fmt.Errorf("rendering %T: %w", data, err)
	}
	_, err := b.WriteTo(w)
	return err
}
