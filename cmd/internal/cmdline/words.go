package cmdline

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"chancery/admin/requesters"
	"chancery/internal/plaintext"
)

// Requester names a requester of the audit log in words. A pipe gets the released words, which come from [plaintext.Requester].
func Requester(w io.Writer, notation string) string {
	if !IsTerminal(w) {
		return plaintext.Visible(plaintext.Requester(notation))
	}
	return plaintext.Visible(requesters.InWords(notation).String())
}

// RequesterOrNotation is [Requester] for output in which a pipe gets the notation of the audit log.
func RequesterOrNotation(w io.Writer, notation string) string {
	if !IsTerminal(w) {
		return plaintext.Visible(notation)
	}
	return Requester(w, notation)
}

// RequesterWithNotation is [RequesterOrNotation] for a reader who also needs the notation, to search for it or to write a policy.
func RequesterWithNotation(w io.Writer, notation string) string {
	exact := plaintext.Visible(notation)
	words := RequesterOrNotation(w, notation)
	if words == exact {
		return exact
	}
	return words + " [" + exact + "]"
}

// States has the console's words for the states of one kind of resource, by the released words that differ from them.
type States map[string]string

// Shown returns the console's word for a state. A pipe gets the released one.
func (s States) Shown(w io.Writer, released string) string {
	if !IsTerminal(w) {
		return plaintext.Visible(released)
	}
	return plaintext.Visible(cmp.Or(s[released], released))
}

// Released reads a state that somebody has typed, in either wording and any letter case.
func (s States) Released(typed string) string {
	for released, shown := range s {
		if strings.EqualFold(typed, shown) {
			return released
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
