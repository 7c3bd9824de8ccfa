package approvals

import (
	"context"
	"html/template"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/web/console/kit"
)

// brief is what the officer who decides reads first.
type brief struct {
	Title    string
	Heading  []kit.Piece   // the title, with its names marked
	Subject  template.HTML // see [kit.Subject]
	Warnings []kit.Verbatim
	// These are empty once the request is decided, because they speak of what would happen now.
	Figures, Consequences []string
	Final                 bool
}

// changeTable has fields before and after a request.
type changeTable struct {
	Rows    []kit.Change
	Raw     []kit.Change // those without words
	Applied bool         // the request was carried out
}

// Table is for templates.
func (d proposalData) Table(rows []kit.Change) changeTable {
	table := changeTable{Applied: d.Applied}
	for _, row := range rows {
		if row.IsRaw {
			table.Raw = append(table.Raw, row)
		} else {
			table.Rows = append(table.Rows, row)
		}
	}
	return table
}

// RawOnly returns the table of the changes without words.
func (t changeTable) RawOnly() changeTable {
	return changeTable{Rows: t.Raw, Applied: t.Applied}
}

// describe renders the description of a request and the server's assessment, from its one sentence down to its parameters.
func (d *proposalData) describe(ctx context.Context, v *kit.View, action string, parameters []byte) error {
	description := v.Site.Describer.Describe(ctx, action, parameters)
	assessment := v.Site.Describer.Assess(ctx, v.Viewer(), action, parameters)
	policies, err := v.ComparePolicies(ctx, description.Policies)
	if err != nil {
		return err
	}

	d.addRows(v, description.Heading, slices.Concat(description.Rows, description.Notes, assessment.Rows))
	for _, policy := range policies {
		if policy.IsNew && description.CoversNewPolicies {
			d.Folded = append(d.Folded, policy)
		} else {
			d.Words = append(d.Words, policy)
		}
	}
	for _, warning := range assessment.Warnings {
		d.Warnings = append(d.Warnings, asSentence(v.SayInFull(warning)))
	}

	// The server may know better than the parameters what the request is for. A subject says that at length.
	if !assessment.Title.IsZero() && d.Subject == "" {
		description.Title = assessment.Title
	} else if len(d.Words) == 1 && !d.Words[0].RequestTitle.IsZero() {
		description.Title = d.Words[0].RequestTitle
	}

	d.Title = v.Headline(description.Title)
	d.Heading = v.HeadlineInPieces(description.Title)
	if v.DecidedAt == 0 {
		d.Figures = v.SayEach(assessment.Figures)
		d.Consequences = v.SayEach(description.Consequences)
		d.Final = description.Final
	}

	if err := d.describeTerms(v, action, parameters); err != nil {
		return err
	}
	if action != quorum.ChangeUserList { // the table of its changes takes their place
		d.Parameters = d.sortParameters(readParameters(v, action, parameters))
	}
	return nil
}

// addRows puts warnings beside the buttons, and the other rows into a list under a heading. The subject of a request replaces that list.
func (d *proposalData) addRows(v *kit.View, heading phrase.Phrase, rows []request.Row) {
	facts := kit.Explanation{Title: v.Say(heading)}
	for _, row := range rows {
		shown := kit.Row{Name: v.Say(row.Label), Value: v.SayInFull(row.Value)}
		switch {
		case row.IsWarning:
			d.Warnings = append(d.Warnings, asSentence(shown.Value))
		case row.IsDetail || d.Subject != "":
			d.Details = append(d.Details, shown)
		default:
			facts.Rows = append(facts.Rows, shown)
		}
	}

	if facts.Rows != nil {
		d.Words = append(d.Words, facts)
	}
}

// asSentence capitalizes a warning that begins with an article. Any other first word may be a name.
func asSentence(warning kit.Verbatim) kit.Verbatim {
	if first, _, _ := strings.Cut(string(warning), " "); slices.Contains([]string{"a", "an", "the", "no"}, first) {
		return kit.Verbatim(phrase.Capitalized(string(warning)))
	}
	return warning
}

// describeTerms adds what the request tells the signer. A request whose terms cannot be shown gets no page, and so no vote.
func (d *proposalData) describeTerms(v *kit.View, action string, parameters []byte) error {
	t, err := approvalterms.Of(action, parameters)
	if err != nil {
		return kit.InvalidRequest(err)
	}

	lines := t.Words()
	d.addTerms(v.Lang.Text("proposal.warrant"), approvalterms.OfSignedApproval, lines)
	d.addTerms(v.Lang.Text("proposal.terms"), approvalterms.OfSigningLimit, lines)

	if action == admin.SetSigningLimits { // it has nothing else, so they come before the buttons
		d.Words = append(d.Words, d.Terms...)
		d.Terms = nil
	}
	return nil
}

// addTerms adds the lines of one kind under a title, if there are any.
func (d *proposalData) addTerms(title, kind string, lines []approvalterms.Line) {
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
