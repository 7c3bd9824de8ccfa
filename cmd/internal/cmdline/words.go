package cmdline

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"chancery/admin/requesters"
	"chancery/internal/plaintext"
)

// Requester names a requester of the audit log in words.
func Requester(notation string) string {
	return plaintext.Visible(requesters.InWords(notation).String())
}

// RequesterWithNotation is [Requester] for a reader who also needs the notation, to search for it or to write a policy.
func RequesterWithNotation(notation string) string {
	exact := plaintext.Visible(notation)
	words := Requester(notation)
	if words == exact {
		return exact
	}
	return words + " [" + exact + "]"
}

// States has the console's labels for the states of one kind of resource, by the stored states that differ from them.
type States map[string]string

// Shown returns the label of a state. A pipe gets the stored state, because programs read it.
func (s States) Shown(w io.Writer, stored string) string {
	if !IsTerminal(w) {
		return plaintext.Visible(stored)
	}
	return plaintext.Visible(cmp.Or(s[stored], stored))
}

// PrintRow prints the row of a resource's state to an [Aligned].
func (s States) PrintRow(w io.Writer, stored string) {
	plaintext.Printf(w, "state\t%s\n", Colored(w, s.Shown(w, stored)))
}

// Stored reads a state that somebody has typed, as its label or as it is stored, in any letter case.
func (s States) Stored(typed string) string {
	for stored, label := range s {
		if strings.EqualFold(typed, label) {
			return stored
		}
	}
	return strings.ToLower(typed)
}

// Count returns a number with a noun that has a regular plural.
func Count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}
