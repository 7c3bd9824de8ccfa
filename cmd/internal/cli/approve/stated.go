package approve

import (
	"fmt"
	"io"
	"strings"

	"chancery/admin"
	"chancery/cmd/features"
	"chancery/feature/request"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
	"chancery/ops/requests"
)

// printStated says which parts of a request are only the requester's statement, what the others mean, and what its terms are.
func printStated(w io.Writer, action string, parameters []byte) error {
	if names := admin.StatedParameters(action, parameters); len(names) > 0 {
		fmt.Fprintf(w, "unchecked  %s: as stated by the requester\n", strings.Join(names, ", "))
	}

	meaning, err := requests.Declared(features.All()).Meaning(action, parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	printLines(w, meaning.Description)
	for _, term := range meaning.Terms {
		printLines(w, []request.Line{request.Linef(term.Kind, "%s: %s", term.Subject, term.Text)})
	}
	return nil
}

// advise says in words what a pending request does. It reads only what officers sign.
func (a *Proposal) advise(w io.Writer) {
	meaning, err := requests.Declared(features.All()).Meaning(a.Action, a.Parameters)
	if err == nil && a.State == admin.Pending { // parameters that cannot be read are refused before a vote
		printLines(w, meaning.Advice)
	}
}

func printLines(w io.Writer, lines []request.Line) {
	for _, line := range lines {
		fmt.Fprintf(w, "%-10s %s\n", line.Label, plaintext.Visible(line.Text))
	}
}
