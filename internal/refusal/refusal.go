// Package refusal is how every part of the CA says no to a request: a code for programs, the field at fault, and a sentence for the
// requester. A front end (API, console, ACME) shows a refusal as it is, and maps its code by one table. Any other error is the operator's
// business and is only logged (P10).
package refusal

import (
	"errors"
	"fmt"
	"slices"

	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Error says what was wrong with a request, where, and how to fix it. It contains no secret and no raw input.
type Error struct {
	Code    Code
	Field   string       // of the request, such as "csr.subjectAltName"; may be empty
	Detail  string       // for the requester
	Subject fmt.Stringer // the one value among several that was refused, such as a name; may be nil

	wording phrase.Phrase // what [New] made Detail from
}

// New formats a refusal.
func New(code Code, field, format string, args ...any) *Error {
	return &Error{Code: code, Field: field, Detail: fmt.Sprintf(format, args...), wording: phrase.Of(phrase.Form(format), args...)}
}

// Phrase returns the detail with its format and values apart, so that it can be translated.
func (e *Error) Phrase() phrase.Phrase {
	return e.wording.IfEqual(e.Detail)
}

// Recast returns a copy with another code and field.
func (e *Error) Recast(code Code, field string) *Error {
	return &Error{Code: code, Field: field, Detail: e.Detail, wording: e.wording}
}

// About sets the subject of a refusal.
func (e *Error) About(subject fmt.Stringer) *Error {
	e.Subject = subject
	return e
}

// Error keeps each source's form, because the text is stored with failed requests.
func (e *Error) Error() string {
	switch e.Code.Source() {
	case Officers:
		return string(e.Code) + ": " + e.Detail
	case Policies:
		return e.Field + ": " + e.Detail
	case Signing, Encryption, Settings:
		return e.Detail
	}
	return string(e.Code) + ": " + e.Field + ": " + e.Detail
}

// As returns the refusal in err's chain, or nil.
func As(err error) *Error {
	r, _ := errors.AsType[*Error](err)
	return r
}

// Is reports whether err is a refusal with one of the codes.
func Is(err error, codes ...Code) bool {
	r := As(err)
	return r != nil && slices.Contains(codes, r.Code)
}

// Clip is [plaintext.Clip] at the length to which refusals quote a requester's text.
func Clip(s string) string { return plaintext.Clip(s, 64) }
