package approve

import (
	"context"
	"io"
	"slices"

	"cmp"
	"text/tabwriter"

	"chancery/admin"
	"chancery/admin/adminapi"
	"chancery/admin/quorum"
	"chancery/admin/requesters"
	"chancery/cmd/features"
	"chancery/cmd/internal/cli/client"
	"chancery/cmd/internal/cmdline"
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

// title is the request in a list. A pipe gets the released words.
func (a *Proposal) title(out io.Writer) string {
	if !cmdline.IsTerminal(out) {
		return summary(a.Approval)
	}
	return phrase.Capitalized(a.describe().Title.String())
}

// introduce begins the output for a checked request with its description and what it changes. A pipe gets the released rows alone.
func (a *Proposal) introduce(ctx context.Context, w io.Writer, r *client.Remote) {
	if !cmdline.IsTerminal(w) {
		return
	}

	a.printDescription(w)
	a.printPolicyChanges(ctx, w, r)
	if a.Action == quorum.ChangeUserList {
		a.printUserChanges(w)
	}
}

// printDescription says on a terminal who wants what, what follows from it unless it is decided, and what its parameters mean.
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

	printTable(w, d.Heading.String(), tableRows(d))
	printTable(w, "Reported by the server", a.assessment().Rows)
	a.onTerminal = true
}

// tableRows returns the rows of a description, and the notes that [Proposal.printNotes] does not print.
func tableRows(d request.Description) (table []adminapi.BriefRow) {
	isPrintedLast := func(note request.Row) bool { return note.PipedLabel != "" }
	for _, row := range append(d.Rows, slices.DeleteFunc(d.Notes, isPrintedLast)...) {
		label := row.Label.String()
		if row.IsWarning {
			label = "Warning"
		}
		table = append(table, adminapi.BriefRow{Label: label, Value: row.Value.String()})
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

// assessment is only the server's word. A server of an earlier version sends less, or nothing.
func (a *Proposal) assessment() adminapi.Brief {
	if a.Brief == nil {
		return adminapi.Brief{}
	}
	return *a.Brief
}
