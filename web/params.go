package web

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery/api"
	"chancery/api/rbac"
	"chancery/internal/certfile"
	"chancery/internal/refusal"
	"chancery/web/problem"
)

// Param returns the value of {name} in the path, without the suffix that follows it there.
func Param(c Context, name, suffix string) string {
	v, ok := strings.CutSuffix(c.Param(name+suffix), suffix)
	if !ok {
		return ""
	}
	return v
}

// The page size of a list.
const (
	DefaultLimit = 50
	MaxLimit     = 500
	MaxNamePart  = 253
)

// ReadQuery reads a query in which only some parameters may appear, each once.
func ReadQuery(c Context, allowed ...string) (url.Values, error) {
	values, err := url.ParseQuery(c.Request().URL.RawQuery)
	if err != nil {
		return nil, problem.New(problem.BadParameter, "the query cannot be read; write ?limit=50&q=example")
	}

	for key, vs := range values {
		if !slices.Contains(allowed, key) {
			return nil, problem.New(problem.BadParameter, "%s is unknown; allowed: %s",
				problem.Quote(key), strings.Join(allowed, ", ")).At("", refusal.Clip(key))
		}
		if len(vs) != 1 {
			return nil, problem.New(problem.BadParameter, "%s appears %d times; send it once", problem.Quote(key), len(vs)).
				At("", refusal.Clip(key))
		}
	}

	return values, nil
}

// ReadLimit parses the page size.
func ReadLimit(values url.Values) (int, error) {
	if !values.Has("limit") {
		return DefaultLimit, nil
	}
	n, err := strconv.Atoi(values.Get("limit"))
	if err != nil || n < 1 || n > MaxLimit {
		return 0, problem.New(problem.BadParameter, "limit must be a number from 1 to %d", MaxLimit).At("", "limit")
	}
	return n, nil
}

// IdempotencyKey returns the header by which a client repeats a request whose response it lost; "" if there is none.
func IdempotencyKey(c Context) (string, error) {
	keys := c.Request().Header.Values("Idempotency-Key")
	switch {
	case len(keys) == 0:
		return "", nil
	case len(keys) > 1 || keys[0] == "" || len(keys[0]) > 255:
		return "", problem.New(problem.BadParameter, "Idempotency-Key must appear once, with 1 to 255 characters, e.g. a UUID").
			At("", "Idempotency-Key")
	}
	return keys[0], nil
}

// ReadCSR accepts a CSR in any common format.
func ReadCSR(text string) ([]byte, error) {
	if strings.TrimSpace(text) == "" {
		return nil, problem.New(problem.BadCSR, "csr is missing; send the output of openssl req -new").At("/csr", "")
	}

	der, err := certfile.Request([]byte(text))
	if errors.Is(err, certfile.ErrPrivateKey) {
		return nil, problem.New(problem.BadCSR, "csr: %s", problem.Printable(err)).At("/csr", "")
	}
	if err != nil {
		return nil, problem.New(problem.BadCSR,
			"csr: %s; send one PEM block, -----BEGIN CERTIFICATE REQUEST----- … -----END CERTIFICATE REQUEST-----, "+
				"as openssl req -new writes it", problem.Printable(err)).At("/csr", "")
	}

	return der, nil
}

// ReadCertificate reads the first certificate of a file in any common format: PEM with or without others and text around them
// (RFC 7468 §2), DER in base64.
func ReadCertificate(text string) ([]byte, error) {
	all, err := certfile.Certificates([]byte(text))
	if err != nil {
		return nil, problem.New(problem.BadParameter, "certificate cannot be read: %s; send it as PEM, or as DER in base64", err).
			At("/certificate", "")
	}
	return all[0], nil
}

// ReadRoles parses the member "roles" of a request.
func ReadRoles(texts []string) (out []rbac.Assignment, err error) {
	for _, t := range texts {
		a, err := rbac.ParseAssignment(t)
		if err != nil {
			return nil, problem.New(problem.BadProposal, "%v", err).At("/roles", "")
		}
		out = append(out, a)
	}
	return out, nil
}

// MaxSeconds bounds a lifetime before it becomes a duration.
const MaxSeconds = 400 * 24 * 3600

// MaxSerials is how many serials one request may name. More go into further requests.
const MaxSerials = 1000

// ReasonOf returns a reason together with its author: the audit log has no other place for that, and nobody gives a reason in another's
// name.
func ReasonOf(c Context, reason string) string {
	if reason = strings.TrimSpace(reason); reason == "" {
		return Requester(c)
	}
	return Requester(c) + ": " + reason
}

// CheckReason refuses a text for the audit log that is too long. member is its name in the request.
func CheckReason(member, text string) error {
	if len(text) > api.MaxReason {
		return problem.New(problem.BadParameter, "%s has %d bytes; the limit is %d", member, len(text), api.MaxReason).At("/"+member, "")
	}
	return nil
}
