package acme

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"chancery/ca/clienterror"
	"chancery/ca/san"
	"chancery/feature"
	"chancery/internal/refusal"
)

// ProblemType is an error type of RFC 8555 §6.7.
type ProblemType string

const errorNS = "urn:ietf:params:acme:error:"

// The error types.
const (
	AccountDoesNotExist     ProblemType = errorNS + "accountDoesNotExist"
	AlreadyReplaced         ProblemType = errorNS + "alreadyReplaced" // RFC 9773 §7.4
	AlreadyRevoked          ProblemType = errorNS + "alreadyRevoked"
	BadAttestationStatement ProblemType = errorNS + "badAttestationStatement" // draft-ietf-acme-device-attest
	BadCSR                  ProblemType = errorNS + "badCSR"
	BadNonce                ProblemType = errorNS + "badNonce"
	BadPublicKey            ProblemType = errorNS + "badPublicKey"
	BadRevocationReason     ProblemType = errorNS + "badRevocationReason"
	BadSignatureAlgorithm   ProblemType = errorNS + "badSignatureAlgorithm"
	CAA                     ProblemType = errorNS + "caa"
	Compound                ProblemType = errorNS + "compound"
	Connection              ProblemType = errorNS + "connection"
	DNS                     ProblemType = errorNS + "dns"
	ExternalAccountRequired ProblemType = errorNS + "externalAccountRequired"
	IncorrectResponse       ProblemType = errorNS + "incorrectResponse"
	InvalidProfile          ProblemType = errorNS + "invalidProfile" // draft-ietf-acme-profiles §6.3
	InvalidContact          ProblemType = errorNS + "invalidContact"
	Malformed               ProblemType = errorNS + "malformed"
	OrderNotReady           ProblemType = errorNS + "orderNotReady"
	RateLimited             ProblemType = errorNS + "rateLimited"
	RejectedIdentifier      ProblemType = errorNS + "rejectedIdentifier"
	ServerInternal          ProblemType = errorNS + "serverInternal"
	TLS                     ProblemType = errorNS + "tls"
	Unauthorized            ProblemType = errorNS + "unauthorized"
	UnsupportedContact      ProblemType = errorNS + "unsupportedContact"
	UnsupportedIdentifier   ProblemType = errorNS + "unsupportedIdentifier"
	UserActionRequired      ProblemType = errorNS + "userActionRequired"
)

// Problem is a problem document (RFC 9457, RFC 8555 §6.7). It says what was wrong, where, what is allowed and how to fix it;
// it never holds a secret or raw input.
type Problem struct {
	Type        ProblemType `json:"type"`
	Detail      string      `json:"detail"`
	Status      int         `json:"status,omitzero"`
	Instance    string      `json:"instance,omitempty"`   // a page on what happened, and what to do
	Identifier  *Identifier `json:"identifier,omitempty"` // in subproblems only (§6.7.1)
	Subproblems []*Problem  `json:"subproblems,omitempty"`
	Algorithms  []string    `json:"algorithms,omitempty"` // with badSignatureAlgorithm

	// These become headers of the response.
	retryAfter time.Duration
	location   string
	link       string
	allow      string
}

// Identifier is a name as ACME writes it (RFC 8555 §9.7.7, RFC 8738).
type Identifier struct {
	Type  string `json:"type"`
	Value string `json:"value"`
}

func identifier(n san.Name) Identifier {
	if n.Kind == san.Device {
		return Identifier{Type: permanentIdentifier, Value: n.Value}
	}
	return Identifier{Type: string(n.Kind), Value: n.Value}
}

func (p *Problem) Error() string {
	return strings.TrimPrefix(string(p.Type), errorNS) + ": " + p.Detail
}

// Objection makes a problem a [feature.Objection], for the REST API and the console.
func (p *Problem) Objection() (detail string, conflict bool) {
	return p.Detail, p.Status == http.StatusConflict
}

var _ feature.Objection = (*Problem)(nil)

func problem(status int, t ProblemType, format string, args ...any) *Problem {
	return &Problem{Type: t, Status: status, Detail: fmt.Sprintf(format, args...)}
}

func malformed(format string, args ...any) *Problem {
	return problem(http.StatusBadRequest, Malformed, format, args...)
}

// quote makes untrusted text safe to display: at most 64 characters of quoted ASCII.
func quote(s string) string {
	const limit = 64
	cut := ""
	if len(s) > limit {
		s = s[:limit]
		cut = "…"
	}

	// Escapes can make the text too long again. A cut inside one must not leave a backslash before the closing quote.
	quoted := strconv.QuoteToASCII(strings.ToValidUTF8(s, "?"))
	if len(quoted) > limit+2 {
		quoted = strings.TrimRight(quoted[:limit], `\`) + `"`
		cut = "…"
	}
	return stripMarkup(quoted) + cut
}

// stripMarkup escapes the characters that could be interpreted as markup.
func stripMarkup(s string) string {
	return strings.NewReplacer("<", `\x3c`, ">", `\x3e`, "&", `\x26`).Replace(s)
}

// noSuch returns the response for an object that does not exist or that belongs to another account: the requester cannot tell
// them apart.
func noSuch(what string) *Problem {
	return problem(http.StatusNotFound, Unauthorized, "this account has no such %s", what)
}

const retrySoon = 5 * time.Second

// problemFor turns an error into what the client is told. internal reports whether it is the server's failure, which belongs in
// the log.
func problemFor(err error) (p *Problem, internal bool) {
	var denial *refusal.Error
	var limited *Limited
	switch {
	case errors.As(err, &p):
		return p, false
	case errors.As(err, &limited):
		return limited.problem(), false
	case errors.As(err, &denial):
		return problemOfRefusal(denial), false
	}

	told := clienterror.For(err)
	switch {
	case told.Transient():
		p = problem(told.Status(), ServerInternal, "%s", told.Message)
		p.retryAfter = retryAfter(told.Class)
		return p, true
	case told.Class == clienterror.Conflict:
		return problem(told.Status(), Malformed, "%s", told.Message), false
	}

	// Handlers say themselves when a client's object does not exist, so a missing row is the server's fault too.
	return problem(http.StatusInternalServerError, ServerInternal, "the server failed; its log says why; try again later"), true
}

// retryAfter is never below retrySoon, because a repetition costs an ACME client several requests.
func retryAfter(c clienterror.Class) time.Duration {
	return max(retrySoon, time.Duration(c.RetryAfter())*time.Second)
}

// orderMembers are the members of an order that the CA's refusals call by the names of the REST API.
var orderMembers = map[string]string{"not_before": "notBefore", "not_after": "notAfter"}

// problemOfRefusal translates a refusal of the CA into a problem document.
func problemOfRefusal(r *refusal.Error) *Problem {
	types := map[refusal.Code]struct {
		t      ProblemType
		status int
	}{
		refusal.BadCSR:            {BadCSR, http.StatusBadRequest},
		refusal.BadPublicKey:      {BadPublicKey, http.StatusBadRequest},
		refusal.BadName:           {RejectedIdentifier, http.StatusBadRequest},
		refusal.BadProfile:        {InvalidProfile, http.StatusBadRequest},
		refusal.FeatureOff:        {InvalidProfile, http.StatusBadRequest}, // the profile belongs to another feature
		refusal.NeedsApproval:     {InvalidProfile, http.StatusBadRequest},
		refusal.BadReason:         {BadRevocationReason, http.StatusBadRequest},
		refusal.AlreadyRevoked:    {AlreadyRevoked, http.StatusBadRequest},
		refusal.NotFound:          {Malformed, http.StatusNotFound},
		refusal.IssuerUnavailable: {ServerInternal, http.StatusServiceUnavailable},

		// Clients repeat a request after a 5xx. These two errors do not clear with time, so they get a 409.
		refusal.Unpublished: {ServerInternal, http.StatusConflict},
		refusal.WrongState:  {ServerInternal, http.StatusConflict},
	}

	e, ok := types[r.Code]
	if !ok {
		e.t = Malformed
		e.status = http.StatusBadRequest
	}

	p := &Problem{Type: e.t, Status: e.status, Detail: stripMarkup(r.Detail)}
	if r.Field != "" {
		p.Detail = cmp.Or(orderMembers[r.Field], r.Field) + ": " + p.Detail
	}
	if name, ok := r.Subject.(san.Name); ok {
		id := identifier(name)
		p.Subproblems = []*Problem{{Type: e.t, Detail: stripMarkup(r.Detail), Identifier: &id}}
	}
	if e.status == http.StatusServiceUnavailable {
		p.retryAfter = retryAfter(clienterror.Unavailable)
	}

	return p
}
