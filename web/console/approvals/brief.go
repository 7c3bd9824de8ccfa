package approvals

import (
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/admin/terms"
	"chancery/web/console/kit"
)

// brief is what the person who decides reads first.
type brief struct {
	Title string
	Wish  []kit.Piece
	// These are empty once the request is decided, because they speak of what would happen now.
	Figures, Consequences []string
	Final                 bool
}

// changeTable has fields before and after a request.
type changeTable struct {
	Rows    []kit.Change
	Applied bool // the request was carried out
}

// Table is for templates.
func (d proposalData) Table(rows []kit.Change) changeTable {
	return changeTable{Rows: rows, Applied: d.Applied}
}

// explain puts a request into words, from its one sentence down to its parameters.
func (d *proposalData) explain(ctx context.Context, v *kit.View, action string, parameters []byte) (err error) {
	if d.Words, err = v.Explain(ctx, action, parameters); err != nil {
		return err
	}
	if err := d.explainTerms(v, action, parameters); err != nil {
		return err
	}

	// An explanation may know better than the parameters what the request is for.
	told := v.Site.Briefer.Brief(ctx, action, parameters)
	if len(d.Words) == 1 && !d.Words[0].Wish.IsZero() {
		told.Wish = d.Words[0].Wish
	}

	d.Title = v.Headline(told.Wish)
	d.Wish = v.SayInPieces(told.Sentence(v.Requester(string(d.Requester)).String()))
	if v.DecidedAt == 0 {
		d.Figures = v.SayEach(v.Site.Briefer.Figures(ctx, v.Session.Principal, action, parameters))
		d.Consequences = v.SayEach(told.Consequences)
		d.Final = told.Final
	}

	if action != quorum.ChangeRoster { // the table of its changes takes their place
		d.Parameters = d.sortParameters(readParameters(v, action, parameters))
	}
	return nil
}

// explainTerms adds what the request tells the signer. A request whose terms cannot be shown gets no page, and so no vote.
func (d *proposalData) explainTerms(v *kit.View, action string, parameters []byte) error {
	t, err := terms.Of(action, parameters)
	if err != nil {
		return kit.InvalidRequest(err)
	}

	lines := t.Words()
	d.addTerms(v.Lang.Text("proposal.warrant"), terms.OfWarrant, lines)
	d.addTerms(v.Lang.Text("proposal.terms"), terms.OfCeiling, lines)

	if action == admin.SetCeilings { // it has nothing else, so they come before the buttons
		d.Words = append(d.Words, d.Terms...)
		d.Terms = nil
	}
	return nil
}

// addTerms adds the lines of one kind under a title, if there are any.
func (d *proposalData) addTerms(title, kind string, lines []terms.Line) {
	words := kit.Explanation{Title: title}
	for _, line := range lines {
		if line.Kind == kind {
			words.Rows = append(words.Rows, kit.Row{Name: line.Subject, Value: kit.Verbatim(line.Text)})
		}
	}
	if words.Rows != nil {
		d.Terms = append(d.Terms, words)
	}
}
