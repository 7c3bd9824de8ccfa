package phrase

import (
	"errors"
	"fmt"
	"strings"
)

// worded is an error that has kept the form and the values of its text, or of a part of it.
type worded interface {
	error
	Phrase() Phrase
}

// Errorf is [fmt.Errorf] for an error that the console translates.
func Errorf(format string, values ...any) error {
	return &formatted{err: fmt.Errorf(format, values...), phrase: Of(Form(format), values...)}
}

type formatted struct {
	err    error
	phrase Phrase
}

func (e *formatted) Error() string  { return e.err.Error() }
func (e *formatted) Unwrap() error  { return e.err }
func (e *formatted) Phrase() Phrase { return e.phrase }

// OfError returns the text of an error as a phrase. What it wraps keeps its own form, so that is translated even if the rest is not.
func OfError(err error) Phrase {
	var whole Phrase
	rest := err.Error()
	for _, part := range partsOf(err) {
		if before, after, found := strings.Cut(rest, part.String()); found {
			whole = Of("%s%s%s", whole, before, part)
			rest = after
		}
	}
	return Of("%s%s", whole, Message(rest))
}

func partsOf(err error) (parts []Phrase) {
	if w, isWorded := err.(worded); isWorded { //nolint:errorlint // the error itself, and not one that it wraps
		return []Phrase{w.Phrase()}
	}

	wrapped := []error{errors.Unwrap(err)}
	if joined, isJoined := err.(interface{ Unwrap() []error }); isJoined {
		wrapped = joined.Unwrap()
	}

	for _, inner := range wrapped {
		if inner != nil {
			parts = append(parts, OfError(inner))
		}
	}
	return parts
}
