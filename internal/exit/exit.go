// Package exit ties an error to the exit code of the process. The codes are the same for chancery and chancery-sign, and
// scripts and the systemd unit depend on them.
package exit

import (
	"errors"
	"fmt"

	"chancery/internal/safefile"
)

// The exit codes.
const (
	Failure     = 1
	Usage       = 2 // the command line is wrong
	Config      = 3 // the configuration is wrong
	Auth        = 4 // the requester or the signed approval was not accepted
	Pending     = 5 // the request is waiting for the officers
	HSM         = 6 // an HSM needs an operator; trying again may lock it
	Verify      = 7 // a signature, a proof or the audit log does not verify
	Unavailable = 8 // no HSM or CRL can be reached, or a proof is missing; trying again may help
)

// Error is an error with an exit code.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// With attaches an exit code to err, which must not be nil.
func With(code int, err error) error { return &Error{Code: code, Err: err} }

// Errorf is [fmt.Errorf] with an exit code.
func Errorf(code int, format string, args ...any) error {
	return With(code, fmt.Errorf(format, args...))
}

// Code returns the outermost exit code in err. Without one, it is [Usage] for a file that must not be replaced, and else [Failure].
func Code(err error) int {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	if errors.Is(err, safefile.ErrRefused) {
		return Usage
	}
	return Failure
}
