// Package clienterror decides what a caller is told when a request fails: the class of the failure, its HTTP status, when to try
// again, and the message. Every protocol asks [For] and only puts the result into its own form. So an outage looks the same over
// REST, ACME, EST and all others, and no message reveals a secret or an internal detail (P10).
//
// The errors of package ca and of the packages below it are listed in one table. A package higher up, which the table cannot
// import, declares its errors with [New]. A refusal is not answered here: it has its own message, and each protocol's
// specification fixes the status of its code.
package clienterror

import (
	"errors"
	"log/slog"
	"net/http"
	"strconv"
)

// Class is a kind of failure that protocols tell apart.
type Class int

// The classes.
const (
	Internal    Class = iota // nobody foresaw it, and only the log has the cause
	Unavailable              // something that the server needs is down or stopped
	Busy                     // there is no capacity for the request now, and nothing was changed
	TimedOut                 // the server stopped waiting, and the request may have been carried out
	NoRoom                   // the disk for uploads is full
	Incomplete               // the request broke off
	Conflict                 // another request changed the object first
	NotFound                 // the object does not exist
	NotSetUp                 // officers must first create or enable something, so waiting does not help
)

// classes holds what all failures of a class have in common.
var classes = map[Class]struct{ status, retryAfter int }{
	Internal:    {status: http.StatusInternalServerError},
	Unavailable: {status: http.StatusServiceUnavailable, retryAfter: 5},
	Busy:        {status: http.StatusServiceUnavailable, retryAfter: 1},
	TimedOut:    {status: http.StatusServiceUnavailable, retryAfter: 5},
	NoRoom:      {status: http.StatusInsufficientStorage, retryAfter: 30},
	Incomplete:  {status: http.StatusBadRequest},
	Conflict:    {status: http.StatusConflict},
	NotFound:    {status: http.StatusNotFound},
	NotSetUp:    {status: http.StatusConflict},
}

// Status returns the HTTP status of the class.
func (c Class) Status() int { return classes[c].status }

// RetryAfter returns the seconds after which the request may be repeated, or 0 if waiting does not help.
func (c Class) RetryAfter() int { return classes[c].retryAfter }

// Transient reports whether the same request may succeed later.
func (c Class) Transient() bool { return c.RetryAfter() > 0 }

// LogLevel returns the level at which a failed request is logged. An overload refuses thousands, and none of them is an error of the
// server. What causes an outage is logged as an error where it is found.
func (c Class) LogLevel() slog.Level {
	if c.Transient() {
		return slog.LevelWarn
	}
	return slog.LevelError
}

// SetRetryAfter sets the header Retry-After (RFC 9110 §10.2.3) if the class is transient.
func (c Class) SetRetryAfter(h http.Header) {
	if c.Transient() {
		h.Set("Retry-After", strconv.Itoa(c.RetryAfter()))
	}
}

// Answer is the error response for a caller.
type Answer struct {
	Class
	// Message names the cause and the remedy. Anyone may read it, also a caller who has not authenticated.
	Message string
}

// answeredError is an error that has its own answer.
type answeredError struct {
	text   string
	answer Answer
}

func (e *answeredError) Error() string { return e.text }

// New returns a sentinel error with the text for the log, and the class and message for callers.
func New(text string, class Class, message string) error {
	return &answeredError{text: text, answer: Answer{Class: class, Message: message}}
}

// For returns the answer to an error that is not a refusal. The text of an error never becomes part of it.
func For(err error) Answer {
	// The table comes first, because an error of a higher package may wrap one of these, which is then the real cause.
	for _, row := range table {
		if errors.Is(err, row.err) {
			return Answer{Class: row.class, Message: row.message}
		}
	}

	if own, ok := errors.AsType[*answeredError](err); ok {
		return own.answer
	}

	return Answer{Class: Internal, Message: "the server failed; its log has the cause"}
}
