package certificates

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"chancery/admin/sessions"
	"chancery/audit"
	"chancery/ca/certsearch"
	"chancery/web/console/kit"
	"chancery/web/console/urls"
)

// grammar are examples of all that a search understands. Each is explained by the text "grammar." and its
// key, and leads to what it finds.
var grammar = []string{
	"www.example", "cn:\"Jane Doe\"", "san:example.org", "serial:4f2a*", "state:overdue", "expires:<30d", "expires:2027-01",
	"profile:tls-server", "issuer:issuing", "acct:4821", "owner:payments", "-state:revoked",
}

// example is a line of the help for searches.
type example struct{ Query, Text string }

// searchExamples are the lines of the help.
func searchExamples(v *kit.View) (out []example) {
	for _, q := range grammar {
		key, _, has := strings.Cut(strings.TrimPrefix(q, "-"), ":")
		if !has {
			key = "word"
		}
		if strings.HasPrefix(q, "-") {
			key = "not"
		}
		out = append(out, example{q, v.Lang.Text("grammar." + key)})
	}

	return out
}

// viewLink is a search with a name.
type viewLink struct {
	Name    kit.Untrusted
	Query   string
	Current bool
}

// shippedViews are searches that everybody has, by the keys of their names.
var shippedViews = []struct{ text, query string }{
	{"view.lapsed", "state:lapsed"}, {"state.expired", "state:expired"},
	{"view.overdue", "state:overdue"}, {"view.soon", "expires:<14d state:good"}, {"view.held", "state:held"},
	{"view.revoked", "state:revoked"},
}

// savedViews lists the built-in searches and the user's own. name is the name of the user's search for q, if such a search exists.
func (h *Handlers) savedViews(ctx context.Context, v *kit.View, q string) (out []viewLink, name string, err error) {
	for _, s := range shippedViews {
		out = append(out, viewLink{kit.Untrusted(v.Lang.Text(s.text)), s.query, s.query == q})
	}

	own, err := h.SavedViews.Views(ctx, v.Session.Kind, v.Session.Subject)
	for _, s := range own {
		if s.Query == q {
			name = s.Name
		}
		out = append(out, viewLink{kit.Untrusted(s.Name), s.Query, s.Query == q})
	}

	return out, name, err
}

// maxViewName and maxViewQuery bound a view, in bytes.
const (
	maxViewName  = 60
	maxViewQuery = 250
)

// saveView is POST /console/certificates/views: it saves or deletes a named search.
func (h *Handlers) saveView(w http.ResponseWriter, r *kit.Request) error {
	ctx, cancel := r.Detach()
	defer cancel()

	name, q := audit.Text(strings.TrimSpace(r.Fields.Get("name")), maxViewName), strings.TrimSpace(r.Fields.Get("q"))
	_, err := certsearch.Parse(q, r.Site.Now())
	// what follows a PEM is not searched for
	if err != nil || q == "" || len(q) > maxViewQuery || !utf8.ValidString(q) || strings.ContainsRune(q, 0) || name == "" {
		return kit.Failure{Status: http.StatusUnprocessableEntity, Text: "error.view"}
	}

	var change audit.RowChange = sessions.PutView{
		Kind:    r.Session.Kind,
		Subject: r.Session.Subject,
		Name:    name, Query: q,
	}
	if r.Fields.Get("forget") == "yes" {
		change = sessions.DropView{Kind: r.Session.Kind, Subject: r.Session.Subject, Name: name}
	}

	err = h.SavedViews.Write(ctx, change)
	if errors.Is(err, audit.ErrConflict) {
		return kit.Failure{Status: http.StatusConflict, Text: "error.views"}
	}
	if err != nil {
		return err
	}

	return kit.Redirect(w, urls.Certificates.Search(q, 0))
}
