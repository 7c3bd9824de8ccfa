package cmdline

import (
	"io"
	"os"
	"text/tabwriter"

	"golang.org/x/term"
	"golang.org/x/text/width"
)

// Aligned aligns lines of a label, a tab and a value. For a list with headings, use [Table].
type Aligned struct {
	*tabwriter.Writer
	out io.Writer
}

// Align returns a writer to out, which must be flushed.
func Align(out io.Writer) *Aligned {
	return &Aligned{Writer: tabwriter.NewWriter(out, 0, 8, gap, ' ', 0), out: out}
}

// destination returns where the text that is written to w ends up.
func destination(w io.Writer) io.Writer {
	if aligned, ok := w.(*Aligned); ok {
		return destination(aligned.out)
	}
	return w
}

// IsTerminal reports whether a person reads what is written to w. That may change width, colour, prompts and the labels of states, but
// not the wording.
func IsTerminal(w io.Writer) bool { return terminalWidth(w) > 0 }

// terminalWidth returns the number of columns, or 0 if w is not a terminal.
func terminalWidth(w io.Writer) int {
	switch to := destination(w).(type) {
	case interface{ TerminalWidth() int }:
		return to.TerminalWidth()
	case *os.File:
		columns, _, _ := term.GetSize(int(to.Fd()))
		return max(0, columns)
	}
	return 0
}

// displayWidth returns the number of columns that a text takes on a terminal.
func displayWidth(text string) (columns int) {
	for _, r := range text {
		columns++
		if kind := width.LookupRune(r).Kind(); kind == width.EastAsianWide || kind == width.EastAsianFullwidth {
			columns++
		}
	}
	return columns
}

// cut shortens a text to a number of columns, and marks what it has shortened.
func cut(text string, columns int) string {
	if displayWidth(text) <= columns {
		return text
	}

	used := 1 // by the mark
	for i, r := range text {
		used += displayWidth(string(r))
		if used > columns {
			return text[:i] + "…"
		}
	}
	return text
}
