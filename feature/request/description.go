package request

import (
	"slices"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/internal/phrase"
)

// Description is a request in the words of the person who must decide. It follows from the parameters alone, so the command line
// derives it itself. The terminal, the console, the API and notifications all render this one description.
type Description struct {
	// Title continues "ada wants to". With a capital letter, it names the request in lists.
	Title phrase.Phrase
	// Consequences are whole sentences about what follows. Every request has at least one.
	Consequences []phrase.Phrase
	// Final is set if the request cannot be undone.
	Final bool

	// Unreadable says why the parameters cannot be shown. Nobody may sign such a request.
	Unreadable error

	// Heading introduces Rows and Notes.
	Heading phrase.Phrase
	// Rows explain parameters that users cannot read, such as a certificate.
	Rows []Row
	// Notes are further rows, which the command line also shows to the requester. It prints their warnings only while the request is
	// pending.
	Notes []Row
	// Policies are shown as their differences from the policies in force.
	Policies []policy.Change
	// CoversNewPolicies is set if the rows say all that those policies do which replace nothing.
	CoversNewPolicies bool
	// CoversParameters is set if the rows say all that the parameters do, so that the command line prints the rows instead.
	CoversParameters bool
}

// Reversible describes a request that can be undone.
func Reversible(title phrase.Phrase, consequences ...phrase.Phrase) Description {
	return Description{Title: title, Consequences: consequences}
}

// Irreversible describes a request that cannot be undone.
func Irreversible(title phrase.Phrase, consequences ...phrase.Phrase) Description {
	return Description{Title: title, Consequences: append(consequences, phrase.Of("This cannot be undone.")), Final: true}
}

// Sentence says who wants what.
func (d Description) Sentence(who string) phrase.Phrase {
	return phrase.Of("%s wants to %s.", who, d.Title)
}

// Row is a labelled value, or a warning.
type Row struct {
	Label     phrase.Phrase
	Value     phrase.Phrase
	IsWarning bool
	IsDetail  bool // the console folds it away
}

// Fact returns a row with any value that a phrase takes. A row whose value is "" is not shown.
func Fact(label phrase.Form, value any) Row {
	if value == "" {
		return Row{}
	}
	return Row{Label: phrase.Of(label), Value: phrase.Of("%s", value)}
}

// Warning returns a row that stands out.
func Warning(form phrase.Form, values ...any) Row {
	return Row{Value: phrase.Of(form, values...), IsWarning: true}
}

// Warnings returns a warning for each phrase.
func Warnings(phrases ...phrase.Phrase) (rows []Row) {
	for _, p := range phrases {
		rows = append(rows, Row{Value: p, IsWarning: true})
	}
	return rows
}

// Detail marks a row that is not needed to decide.
func (r Row) Detail() Row {
	r.IsDetail = true
	return r
}

// Stated marks the value of a row as unchecked.
func (r Row) Stated() Row {
	r.Label = phrase.Of("%s, as stated by the requester", r.Label)
	return r
}

func withoutEmpty(rows []Row) []Row {
	return slices.DeleteFunc(rows, func(r Row) bool { return r.Value.IsZero() })
}

// Describe puts a request into words. Lists also show requests that another version has made, so it has words for anything.
func (l List) Describe(action string, parameters []byte) Description {
	if r := l.find(action); r != nil {
		if d := r.describe(parameters); !d.Title.IsZero() {
			return d
		}
	}

	return Reversible(phrase.Of("run %s", audit.Text(action, 64)),
		phrase.Of("This version of Chancery cannot describe this request. Review the parameters before you approve it."))
}

func (r Request[P]) describe(parameters []byte) Description {
	p, err := r.Decode(parameters)
	if err != nil || r.Describe == nil {
		return Description{}
	}

	d := r.Describe(p)
	d.Rows = withoutEmpty(d.Rows)
	d.Notes = withoutEmpty(d.Notes)
	return d
}
