package cmdline

import (
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"chancery/internal/plaintext"

	"github.com/fatih/color"
)

// stateColors has the colours of states, by their first word. A state that was chosen on purpose, such as disabled, has none.
var stateColors = map[color.Attribute][]string{
	color.FgGreen:  {"ok", "valid", "good", "usable", "up", "active", "default", "done", "ready", "enabled"},
	color.FgYellow: {"warning", "pending", "approved", "expiring", "overdue", "on", "draining", "processing"},
	color.FgRed:    {"broken", "revoked", "expired", "failed", "rejected", "down", "fenced", "lost", "invalid", "lapsed"},
}

// takesColor reports whether w is a terminal whose user has not declined colours (no-color.org).
func takesColor(w io.Writer) bool {
	f, isFile := destination(w).(*os.File)
	return isFile && IsTerminal(f) && os.Getenv("NO_COLOR") == "" && TakesEscapes(f)
}

// paint returns a state in its colour.
func paint(state string) string {
	word := strings.ToLower(firstWordOfState.FindString(state))
	for attribute, words := range stateColors {
		if slices.Contains(words, word) {
			c := color.New(attribute)
			c.EnableColor() // the package would decide by standard output alone
			return c.Sprint(state)
		}
	}
	return state
}

var firstWordOfState = regexp.MustCompile(`^[A-Za-z]+`)

// Colored returns a state, in its colour if w takes colours. It must not precede a tab, because an [Aligned] would count the escape
// sequences as text.
func Colored(w io.Writer, state string) plaintext.Verbatim {
	state = plaintext.Visible(state)
	if takesColor(w) {
		state = paint(state)
	}
	return plaintext.Verbatim(state)
}
