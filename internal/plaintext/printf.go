package plaintext

import (
	"fmt"
	"io"
	"time"
)

// Verbatim is a text that [Printf] does not escape: the program's own layout, or a document that another program reads.
type Verbatim string

// Printf is fmt.Fprintf for the output of commands. It escapes each argument of %s and %v as [Visible] does, so that a user's text can
// neither forge a line nor move the cursor. It writes a time.Time in UTC, in the format of RFC 3339.
func Printf(w io.Writer, format string, args ...any) error {
	safe := make([]any, len(args))
	for i, arg := range args {
		switch arg := arg.(type) {
		case Verbatim, int: // an int can be the width of %*s
			safe[i] = arg
		case time.Time:
			safe[i] = arg.UTC().Format(time.RFC3339)
		default:
			safe[i] = escaped{arg}
		}
	}

	_, err := fmt.Fprintf(w, format, safe...)
	return err
}

// escaped is a value that may have come from anyone.
type escaped struct{ value any }

// Format implements [fmt.Formatter]. The other verbs, such as %q and %x, write only printable characters.
func (e escaped) Format(f fmt.State, verb rune) {
	if verb != 's' && verb != 'v' {
		fmt.Fprintf(f, fmt.FormatString(f, verb), e.value)
		return
	}

	text := fmt.Sprintf("%"+string(verb), e.value)
	fmt.Fprintf(f, fmt.FormatString(f, 's'), Visible(text))
}
