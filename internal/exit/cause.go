package exit

import (
	"errors"
)

// RootCause returns the innermost error, for messages that name the file or address themselves.
func RootCause(err error) error {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return err
}
