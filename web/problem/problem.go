// Package problem turns errors into problem documents (RFC 9457).
//
// One table, [Kinds], has the status, help page and remedy of each type. [For] translates the refusals of the lower
// packages, and the classes of package clienterror. Anything else is answered with the request's id alone, and the log has the rest.
package problem

import (
	"fmt"

	"chancery/api"
)

// Problem is a problem document (RFC 9457). Its text is written for the requester: what was wrong, where, what is allowed,
// how to fix it; no secret and no raw input.
type Problem struct {
	Type      string `json:"type"` // URL of a help page
	Title     string `json:"title"`
	Status    int    `json:"status"`
	Detail    string `json:"detail"`
	Instance  string `json:"instance"`            // urn:uuid of the request, as in the log
	Field     string `json:"field,omitempty"`     // JSON pointer into the request's body (RFC 6901)
	Parameter string `json:"parameter,omitempty"` // name in the path, the query or the headers
	Part      string `json:"part,omitempty"`      // of the server that is not ready

	SameKey  []api.Summary `json:"same_key,omitempty"` // what a revocation that stopped leaves valid with a compromised key
	Already  bool          `json:"already,omitzero"`   // an unpublished revocation was recorded before
	Findings []api.Finding `json:"findings,omitempty"` // of a server that is not ready: what anyone may know of its health

	Listener string `json:"listener,omitempty"` // URL of the listener that has the route

	Slug Slug `json:"-"`
}

func (p *Problem) Error() string { return string(p.Slug) + ": " + p.Detail }

// At names where the mistake is: a JSON pointer into the body, or a parameter. It returns p.
func (p *Problem) At(field, parameter string) *Problem {
	p.Field, p.Parameter = field, parameter
	return p
}

// New returns a problem of the given type. Text from the client must go through [Quote] first.
func New(s Slug, format string, args ...any) *Problem {
	return &Problem{Slug: s, Detail: fmt.Sprintf(format, args...)}
}

// NotReadyError says which part of the server cannot do its work. Its text is public.
type NotReadyError struct {
	Part   string // "hsm", "ledger", "database", …
	Detail string
}

func (e *NotReadyError) Error() string { return e.Part + ": " + e.Detail }
