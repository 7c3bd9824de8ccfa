package approve

import (
	"cmp"
	"context"
	"io"
	"slices"
	"text/tabwriter"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// describe returns the description that the console shows too. It is derived here from what officers sign, not taken from the server.
func (a *Proposal) describe() request.Description {
	// The digest of a user list does not cover everything that the server could add to it, and the check refuses the rest.
	var known []quorum.UserList
	if a.inForce != nil && a.inForce.Check() == nil {
		known = append(known, *a.inForce)
	}
	return requests.Describe(requests.Declared(features.All()), known, a.Action, a.own())
}

// title is the request in a list.
func (a *Proposal) title() string {
	return phrase.Capitalized(a.describe().Title.String())
}

// introduce begins the output for a checked request with its description and what it changes.
func (a *Proposal) introduce(ctx context.Context, w io.Writer, r *client.Remote) {
	a.printDescription(w)
	a.printPolicyChanges(ctx, w, r)
	if a.Action == quorum.ChangeUserList {
		a.printUserChanges(w)
	}
}

// printDescription says who wants what, what follows from it unless it is decided, and what its parameters mean.
func (a *Proposal) printDescription(w io.Writer) {
	d := a.describe()
	if slices.Contains(signedInFiles, a.Action) { // it has no requester
		plaintext.Printf(w, "%s.\n", phrase.Capitalized(d.Title.String()))
	} else {
		plaintext.Printf(w, "%s\n", d.Sentence(requesters.InWords(a.Requester).String()))
	}

	if a.State == admin.Pending {
		for _, figure := range a.assessment().Figures {
			plaintext.Printf(w, "  ! %s\n", figure)
		}
		for _, consequence := range d.Consequences {
			plaintext.Printf(w, "  - %s\n", consequence)
		}
	}
	plaintext.Printf(w, "\n")

	printTable(w, d.Heading.String(), facts(slices.Concat(d.Rows, d.Notes)))
	printTable(w, "Reported by the server", a.assessment().Rows)
}

// facts returns the rows that are not warnings.
func facts(rows []request.Row) (table []adminapi.BriefRow) {
	for _, row := range rows {
		if !row.IsWarning {
			table = append(table, adminapi.BriefRow{Label: row.Label.String(), Value: row.Value.String()})
		}
	}
	return table
}

func printTable(w io.Writer, heading string, rows []adminapi.BriefRow) {
	if len(rows) == 0 {
		return
	}

	plaintext.Printf(w, "%s:\n", cmp.Or(heading, "Details"))
	columns := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		plaintext.Printf(columns, "  %s\t%s\n", row.Label, row.Value)
	}
	columns.Flush()
	plaintext.Printf(w, "\n")
}

// assessment is only the server's word. A request in a file has none.
func (a *Proposal) assessment() adminapi.Brief {
	if a.Brief == nil {
		return adminapi.Brief{}
	}
	return *a.Brief
}
