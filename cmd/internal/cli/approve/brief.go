package approve

import (
	"context"
	"fmt"
	"io"
	"slices"

	"chancery/admin"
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

// brief puts a request into the words that the console has. They are derived here, from what officers sign, and not taken from the server.
func (a *Proposal) brief() request.Brief {
	// The digest of a roster does not cover everything that the server could add to it, and the check refuses the rest.
	var known []quorum.Roster
	if a.inForce != nil && a.inForce.Check() == nil {
		known = append(known, *a.inForce)
	}
	return requests.BriefOf(requests.Declared(features.All()), known, a.Action, a.own())
}

// title is the request in a list. A pipe gets the released words.
func (a *Proposal) title(out io.Writer) string {
	if !cmdline.IsTerminal(out) {
		return summary(a.Approval)
	}
	return phrase.Capitalized(a.brief().Wish.String())
}

// introduce begins the description of a checked request with its brief and what it changes. A pipe gets the released rows alone.
func (a *Proposal) introduce(ctx context.Context, w io.Writer, r *client.Remote) {
	if !cmdline.IsTerminal(w) {
		return
	}

	a.printBrief(w)
	switch a.Action {
	case admin.ChangePolicy, admin.ConnectProgram:
		a.printPolicyChanges(ctx, w, r)
	case quorum.ChangeRoster:
		a.printPeopleChanges(w)
	}
}

// printBrief says who wants what and, unless that is decided, what follows from it. The figures are only the server's word.
func (a *Proposal) printBrief(w io.Writer) {
	brief := a.brief()
	if slices.Contains(signedInFiles, a.Action) { // it has no requester
		fmt.Fprintf(w, "%s.\n", plaintext.Visible(phrase.Capitalized(brief.Wish.String())))
	} else {
		fmt.Fprintln(w, plaintext.Visible(brief.Sentence(requesters.InWords(a.Requester).String()).String()))
	}

	if a.State == admin.Pending {
		for _, figure := range a.figures() {
			fmt.Fprintf(w, "  ! %s\n", plaintext.Visible(figure))
		}
		for _, consequence := range brief.Consequences {
			fmt.Fprintf(w, "  - %s\n", plaintext.Visible(consequence.String()))
		}
	}
	fmt.Fprintln(w)
}

// figures says how much the request would affect. A server of an earlier version sends none.
func (a *Proposal) figures() []string {
	if a.Brief == nil {
		return nil
	}
	return a.Brief.Figures
}
