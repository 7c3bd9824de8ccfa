package pincheck

import (
	"errors"
	"strings"

	"chancery/internal/phrase"
)

// absentSOPINs is the error for tokens whose so_pin file has not been supplied. It has their names.
type absentSOPINs []string

func (a absentSOPINs) Error() string { return a.Phrase().String() }

// Phrase returns the text of the error.
func (a absentSOPINs) Phrase() phrase.Phrase {
	return phrase.Of("SO PINs are needed for %s; after the last vote, run on the server: "+
		"sudo chancery hsm supply-so-pins REQUEST --from FOLDER", strings.Join(a, ", "))
}

// Join is [errors.Join] for the results of [Checker.Check]. It reports all SO PINs that have not been supplied in one error.
func Join(errs ...error) error {
	var absent absentSOPINs
	var others []error

	var collect func(errs []error)
	collect = func(errs []error) {
		for _, err := range errs {
			switch err := err.(type) { // a wrapped error has a text of its own, and stays whole
			case absentSOPINs:
				absent = append(absent, err...)
			case joined:
				collect(err.parts)
			default:
				others = append(others, err)
			}
		}
	}
	collect(errs)

	if len(absent) > 0 {
		others = append(others, absent)
	}
	if err := errors.Join(others...); err != nil {
		return joined{err, others}
	}
	return nil
}

// joined is a result of [Join], which a later call can take apart.
type joined struct {
	error
	parts []error
}

func (j joined) Unwrap() error { return j.error }
