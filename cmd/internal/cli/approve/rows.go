package approve

import (
	"bytes"
	"encoding/json"
	"io"
	"maps"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/admin/approvalterms"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/exit"
	"chancery/internal/plaintext"
)

// printContent prints the parameters of a checked request, and its terms.
func (a *Proposal) printContent(b *bytes.Buffer) error {
	d := a.describe()
	if d.Unreadable != nil {
		return exit.Errorf(exit.Verify, "%w; do not sign, and tell the other officers", d.Unreadable)
	}

	// Terms are found by their canonical spelling, which the server need not have sent.
	canonical, err := quorum.CanonicalParameters(a.Parameters)
	if err != nil {
		return exit.With(exit.Verify, err)
	}
	t, err := approvalterms.Of(a.Action, canonical)
	if err != nil {
		return exit.With(exit.Verify, err)
	}

	if a.Action == quorum.ChangeUserList {
		if err := a.printUserList(b); err != nil {
			return err
		}
	} else if !d.CoversParameters {
		a.printParameters(b)
	}

	if names := admin.StatedParameters(a.Action, canonical); len(names) > 0 {
		printLine(b, "unchecked", strings.Join(names, ", ")+": as stated by the requester")
	}
	for _, term := range t.Words() {
		printLine(b, term.Kind, term.Subject+": "+term.Text)
	}
	return nil
}

func (a *Proposal) printParameters(w io.Writer) {
	var parameters map[string]json.RawMessage
	if json.Unmarshal(a.own(), &parameters) != nil {
		return
	}

	for _, name := range slices.Sorted(maps.Keys(parameters)) {
		var lines []json.RawMessage
		if !slices.Contains(signedInFiles, a.Action) || json.Unmarshal(parameters[name], &lines) != nil {
			plaintext.Printf(w, "  %-10s %s\n", name, plaintext.Verbatim(parameterText(parameters[name])))
			continue
		}

		plaintext.Printf(w, "  %s\n", strings.ReplaceAll(name, "_", " "))
		for _, line := range lines {
			plaintext.Printf(w, "    - %s\n", plaintext.Verbatim(parameterText(line)))
		}
	}
}

// parameterText shows a text as it is, and anything else as JSON: on several lines if it holds objects, as policies do.
func parameterText(value json.RawMessage) string {
	var text string
	if json.Unmarshal(value, &text) == nil {
		return plaintext.Visible(text)
	}

	var indented bytes.Buffer
	if !bytes.ContainsRune(value, '{') || json.Indent(&indented, value, "    ", "  ") != nil {
		return plaintext.Visible(string(value))
	}

	lines := strings.Split(indented.String(), "\n")
	for i, line := range lines {
		lines[i] = plaintext.Visible(line)
	}

	return strings.Join(lines, "\n")
}

// printWarnings comes last, where an officer reads it before voting. The server supplies only the text of its own warnings, so it cannot
// imitate a row that is derived here.
func (a *Proposal) printWarnings(w io.Writer) {
	printWarningRows(w, a.describe().Rows)
	a.printPendingWarnings(w)
}

// printPendingWarnings prints the warnings that speak of what would happen now.
func (a *Proposal) printPendingWarnings(w io.Writer) {
	if a.State != admin.Pending {
		return
	}

	printWarningRows(w, a.describe().Notes)
	for _, warning := range a.assessment().Warnings {
		printLine(w, "warning", warning)
	}
}

func printWarningRows(w io.Writer, rows []request.Row) {
	for _, row := range rows {
		if row.IsWarning {
			printLine(w, "warning", row.Value.String())
		}
	}
}

func printLine(w io.Writer, label, text string) {
	plaintext.Printf(w, "%-9s  %s\n", label, text)
}
