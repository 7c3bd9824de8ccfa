// Package vault speaks the parts of the HTTP API of Vault and OpenBao that programs encrypt with: the transit engine, mounted at
// transit, and for each sealing key a read-only key-value engine of derived keys, mounted at its name.
package vault

import (
	"cmp"
	"errors"
	"net/http"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web"
	"chancery/web/kms/gateway"
)

// Prefix is where the protocol is served.
const Prefix = "/v1/"

var failures = map[refusal.Code]gateway.Failure{
	refusal.Invalid:         {Status: 400},
	refusal.Denied:          {Status: 403},
	gateway.Unauthenticated: {Status: 403},
	refusal.NoSuchItem:      {Status: 404},
	gateway.Unsupported:     {Status: 404},
	refusal.QuotaSpent:      {Status: 429},
	gateway.Internal:        {Status: 500},
	gateway.Unavailable:     {Status: 503},
}

type errorAnswer struct {
	Errors []string `json:"errors"`
}

// dataAnswer is the envelope of Vault's answers.
type dataAnswer struct {
	Data any `json:"data"`
}

// call is one authenticated request.
type call struct {
	*gateway.Backend
	caller kms.Caller
}

// Handler serves the protocol.
func Handler(b *gateway.Backend) http.Handler {
	return b.Handler(gateway.Protocol{
		Name: "vault", ContentType: "application/json", Failures: failures,
		ErrorBody: func(_, message string) any { return errorAnswer{Errors: []string{message}} },
		Answer: func(r *http.Request, body []byte) (any, error) {
			return answer(b, r, body)
		},
	})
}

func answer(b *gateway.Backend, r *http.Request, body []byte) (any, error) {
	token := cmp.Or(r.Header.Get("X-Vault-Token"), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	p, err := b.Machines.ByToken(r.Context(), token)
	if errors.Is(err, admin.ErrUnknownMachine) {
		return nil, kms.Refuse(gateway.Unauthenticated, "permission denied")
	}
	if err != nil {
		return nil, err
	}
	c := &call{Backend: b, caller: gateway.Caller(r, p)}
	path := segments(strings.Split(strings.Trim(strings.TrimPrefix(r.URL.Path, Prefix), "/"), "/"))
	if r.Method == http.MethodGet && path.match("sys", "mounts", "*", "tune") { // this answer has members beside its data
		return c.tune(r.Context(), path[2])
	}
	data, err := c.route(r, path, body)
	if err != nil {
		return nil, err
	}
	return dataAnswer{Data: data}, nil
}

// segments are the parts of a path below [Prefix].
type segments []string

// match reports whether the path fits a pattern, in which * is any one segment.
func (s segments) match(pattern ...string) bool {
	return slices.EqualFunc(s, pattern, func(got, want string) bool { return want == "*" || got == want })
}

// route returns the data of the answer.
func (c *call) route(r *http.Request, path segments, body []byte) (any, error) {
	ctx := r.Context()
	read := r.Method == http.MethodGet
	write := r.Method == http.MethodPost || r.Method == http.MethodPut
	switch {
	case write && path.match("transit", "encrypt", "*"):
		return each(ctx, path[2], body, c.encrypt)
	case write && path.match("transit", "decrypt", "*"):
		return each(ctx, path[2], body, c.decrypt)
	case write && path.match("transit", "rewrap", "*"):
		return each(ctx, path[2], body, c.rewrap)
	case write && path.match("transit", "datakey", "plaintext", "*"):
		return each(ctx, path[3], body, c.plaintextDataKey)
	case write && path.match("transit", "datakey", "wrapped", "*"):
		return each(ctx, path[3], body, c.wrappedDataKey)
	case write && path.match("transit", "sign", "*"):
		return c.sign(ctx, path[2], "", body)
	case write && path.match("transit", "sign", "*", "*"):
		return c.sign(ctx, path[2], path[3], body)
	case write && path.match("transit", "verify", "*"):
		return c.verify(ctx, path[2], "", body)
	case write && path.match("transit", "verify", "*", "*"):
		return c.verify(ctx, path[2], path[3], body)
	case read && path.match("transit", "keys"):
		return c.list(ctx)
	case read && path.match("transit", "keys", "*"):
		return c.describe(ctx, path[2])
	case len(path) > 2 && path[:2].match("transit", "keys"):
		return nil, kms.Refuse(refusal.Denied, "officers manage keys here: chancery key generate, chancery sealing rotate")
	case read && path.match("auth", "token", "lookup-self"):
		return tokenAnswer{Name: c.caller.Name, Policies: web.RoleTexts(c.caller.Assignments)}, nil
	case read && path.match("*", "data", "*"):
		return c.derivedKey(ctx, path[0], path[2], r.URL.Query().Get("version"))
	}
	return nil, kms.Refuse(gateway.Unsupported, "unsupported path; docs/encryption.md lists what Chancery serves")
}

type tokenAnswer struct {
	Name      string   `json:"display_name"`
	Renewable bool     `json:"renewable"`
	TTL       int      `json:"ttl"`
	Policies  []string `json:"policies"`
}
