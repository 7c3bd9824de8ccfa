// Package vault speaks the parts of the HTTP API of Vault and OpenBao that programs use: logins and tokens, the PKI and SSH engines at the
// paths that officers define, the transit engine, and for each encryption key a read-only key-value engine of derived keys at its name.
//
// What it says of Vault was observed with Vault 2.0. TestVaultAnswersAsWeDo in test/interop compares the two.
package vault

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/sshca"
	"chancery/web/compat/gateway"
)

const (
	// Prefix is where the protocol is served.
	Prefix = "/v1/"
	// MethodList is the method that Vault adds to HTTP.
	MethodList = "LIST"

	badMethod refusal.Code = "bad-method"
)

var failures = map[refusal.Code]gateway.Failure{
	refusal.Invalid:         {Status: 400},
	refusal.Denied:          {Status: 403},
	gateway.Unauthenticated: {Status: 403},
	refusal.NoSuchItem:      {Status: 404},
	gateway.Unsupported:     {Status: 404},
	badMethod:               {Status: 405},
	refusal.QuotaSpent:      {Status: 429},
	gateway.Internal:        {Status: 500},
	gateway.Unavailable:     {Status: 503},
}

type errorAnswer struct {
	Errors []string `json:"errors"`
}

// envelope is the form of Vault's answers. Some clients require all its members.
type envelope struct {
	RequestID     string      `json:"request_id"`
	LeaseID       string      `json:"lease_id"`
	Renewable     bool        `json:"renewable"`
	LeaseDuration int         `json:"lease_duration"`
	Data          any         `json:"data"`
	WrapInfo      *struct{}   `json:"wrap_info"`
	Warnings      *[]string   `json:"warnings"`
	Auth          *authAnswer `json:"auth"`
	MountType     string      `json:"mount_type"`

	Options *mountOptions `json:"options,omitzero"` // Vault repeats the settings of a mount here, where MariaDB reads them
}

// server has what all requests share.
type server struct {
	*gateway.Backend
}

var (
	noContent = gateway.Raw{Status: http.StatusNoContent}
	// nothing is Vault's answer for what does not exist in a mount that does. Its clients take only that as absence.
	nothing = gateway.Raw{Status: http.StatusNotFound, ContentType: "application/json", Body: []byte(`{"errors":[]}`)}
)

// call is one request.
type call struct {
	*gateway.Backend
	caller      kms.Caller
	token       *workload.Token // nil: it has not authenticated
	certificate []byte          // of the client, or nil
	logsIn      bool
	mount       *mounts.Mount // the PKI or SSH mount that it is for, or nil
	signer      *sshca.Signer // of an SSH mount
	issuer      string        // the issuer that its path names
	// key is the first variable segment of the path, and detail the second, if there is one.
	key, detail string
	query       url.Values
	body        []byte
	warnings    []string
	// untimed is the context without the time limit of one use. Each item of a batch has its own.
	untimed context.Context
}

// Handler serves the protocol.
func Handler(b *gateway.Backend) http.Handler {
	s := &server{Backend: b}
	return b.Handler(gateway.Protocol{
		Name: "vault", ContentType: "application/json", Failures: failures, Answer: s.answer,
		ErrorBody: func(_, message string) any { return errorAnswer{Errors: []string{message}} },
	})
}

func (s *server) answer(w http.ResponseWriter, r *http.Request) (any, error) {
	path := strings.Trim(strings.TrimPrefix(r.URL.Path, Prefix), "/")
	if status, ok := statusPaths[path]; ok {
		if r.Method != http.MethodGet && r.Method != http.MethodHead {
			return nil, kms.Refuse(badMethod, "unsupported operation; this path is read with GET")
		}
		return status(s, r)
	}

	c := &call{Backend: s.Backend, caller: gateway.Caller(r, admin.Principal{}), query: r.URL.Query(), untimed: r.Context()}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		c.certificate = r.TLS.PeerCertificates[0].Raw
	}

	data, mountType, err := s.serve(c, w, r, path)
	if err != nil {
		return nil, c.explain(gateway.RequestID(w), path, err)
	}
	if raw, ok := data.(gateway.Raw); ok {
		return raw, nil
	}

	return c.wrap(gateway.RequestID(w), mountType, data), nil
}

func (s *server) serve(c *call, w http.ResponseWriter, r *http.Request, path string) (data any, mountType string, err error) {
	found, err := c.admit(r, path)
	if err != nil {
		return nil, "", err
	}
	if err := c.checkHeaders(r.Header); err != nil {
		return nil, "", err
	}

	// The capacity is held until the request ends, because the answer is as large as the body, and its reader may be slow. The release is
	// arranged only on return, so that it cannot run while the body is in use.
	in := s.Bodies.Open(w, r, c.caller.Principal)
	release := func() { _ = in.Close() }
	defer func() { context.AfterFunc(r.Context(), release) }()

	mountType = found.mountType()
	if c.mount != nil {
		mountType = c.mount.Type
	}
	if c.body, err = found.readBody(r, in, c.caller.Principal); err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(r.Context(), s.Timeout)
	defer cancel()
	data, err = found.do(c, ctx)
	return data, mountType, err
}

// admit finds the operation and authenticates the caller. Only a caller with a token learns that a path does not exist.
func (c *call) admit(r *http.Request, path string) (route, error) {
	ctx, cancel := context.WithTimeout(r.Context(), c.Timeout)
	defer cancel()

	if at, ok := loginPath(path); ok {
		if !slices.Contains(write, r.Method) {
			return route{}, kms.Refuse(badMethod, "unsupported operation; this path takes POST, PUT")
		}
		c.logsIn = true
		return route{do: func(c *call, ctx context.Context) (any, error) { return c.logIn(ctx, r, at) }}, nil
	}

	found, unrouted := c.routeByMount(ctx, r.Method, path)
	if unrouted != nil && refusal.As(unrouted) == nil {
		return route{}, unrouted
	}

	text := cmp.Or(r.Header.Get("X-Vault-Token"), strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	if text == "" && found.public {
		return found, nil
	}
	if text == "" {
		c.mount = nil // there is nothing to explain
		return route{}, kms.Refuse(refusal.Denied, "permission denied")
	}

	token, err := c.Tokens.Authenticate(ctx, text)
	if _, denied := errors.AsType[*workload.Denial](err); denied && found.public {
		return found, nil
	}
	if err != nil {
		return route{}, err
	}

	c.token = token
	c.caller.Principal = token.Principal
	return found, unrouted
}

// loginPath returns the MOUNT of auth/MOUNT/login.
func loginPath(path string) (string, bool) {
	below, isAuth := strings.CutPrefix(path, "auth/")
	at, isLogin := strings.CutSuffix(below, "/login")
	return at, isAuth && isLogin
}

func (c *call) routeByMount(ctx context.Context, method, path string) (route, error) {
	m, signer, rest, err := definedMount(ctx, c.Backend, path)
	switch {
	case err != nil:
		return route{}, err
	case m == nil || strings.HasPrefix(rest, "data/"): // an encryption key may get the name of a mount later
		return c.route(routes, method, path)
	case m.Broken != nil:
		return route{}, kms.Refuse(refusal.Denied, "this node cannot read the policy of mount %s: %v", m.Name, m.Broken)
	case m.Type == mounts.Transit:
		return c.route(routes, method, mounts.Transit+"/"+rest)
	}

	c.mount = m
	if signer != nil {
		if err := c.Features.Require(feature.SSH); err != nil {
			return route{}, err
		}
		c.signer = signer
		return c.route(sshRoutes, method, rest)
	}

	return c.route(pkiRoutes, method, rest)
}

// checkHeaders looks at the headers that change Vault's answer. Its other headers (MFA, policy override, consistency, forwarding) satisfy
// conditions that do not exist here.
func (c *call) checkHeaders(h http.Header) error {
	if slices.ContainsFunc(h.Values("X-Vault-Wrap-TTL"), isPeriod) { // ignoring it would send in the clear what was to be hidden
		return kms.Refuse(refusal.Invalid, "response wrapping is not supported; leave out -wrap-ttl, or the header X-Vault-Wrap-TTL")
	}
	if namespace := strings.Trim(h.Get("X-Vault-Namespace"), "/"); namespace != "" && namespace != "root" {
		c.warnings = append(c.warnings, "Chancery has no namespaces: a key's name means the same key in all of them")
	}
	return nil
}

func (c *call) wrap(id, mountType string, data any) envelope {
	out := envelope{RequestID: id, Data: data, MountType: mountType}
	if auth, ok := data.(*authAnswer); ok {
		out.Data = nil
		out.Auth = auth
	}
	if c.warnings != nil {
		out.Warnings = &c.warnings
	}
	if settings, ok := data.(mountSettings); ok {
		out.Options = &settings.Options
	}

	return out
}

// route is one operation.
type route struct {
	methods []string
	pattern string // * is any one segment, and a final ** all that remain
	do      func(*call, context.Context) (any, error)
	maxBody int64 // 0: it takes no large body
	public  bool  // the route needs no token
	signing bool  // of the transit engine: it is also served with only the feature signing
}

var (
	read   = []string{http.MethodGet}
	write  = []string{http.MethodPost, http.MethodPut}
	change = []string{http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}
)

var routes = []route{
	{methods: write, pattern: "transit/encrypt/*", do: creating(each((*call).encrypt, encryptLayout)), maxBody: maxData},
	{methods: write, pattern: "transit/decrypt/*", do: each((*call).decrypt, openingLayout), maxBody: maxCiphertexts},
	{methods: write, pattern: "transit/rewrap/*", do: each((*call).rewrap, rewrapLayout), maxBody: maxCiphertexts},
	{methods: write, pattern: "transit/datakey/plaintext/*", do: each((*call).plaintextDataKey, encryptionLayout), maxBody: maxData},
	{methods: write, pattern: "transit/datakey/wrapped/*", do: each((*call).wrappedDataKey, encryptionLayout), maxBody: maxData},
	{methods: write, pattern: "transit/hmac/*", do: each((*call).hmac, hmacLayout), maxBody: maxData},
	{methods: write, pattern: "transit/hmac/*/*", do: each((*call).hmac, hmacLayout), maxBody: maxData},
	{methods: write, pattern: "transit/sign/*", do: each((*call).sign, signingLayout), maxBody: maxData, signing: true},
	{methods: write, pattern: "transit/sign/*/*", do: each((*call).sign, signingLayout), maxBody: maxData, signing: true},
	{methods: write, pattern: "transit/verify/*", do: each((*call).verify, signingLayout), maxBody: maxCiphertexts, signing: true},
	{methods: write, pattern: "transit/verify/*/*", do: each((*call).verify, signingLayout), maxBody: maxCiphertexts, signing: true},
	{methods: []string{MethodList, http.MethodGet}, pattern: "transit/keys", do: (*call).list, signing: true},
	{methods: read, pattern: "transit/keys/*", do: (*call).describe, signing: true},
	{methods: write, pattern: "transit/keys/*", do: (*call).ensure},
	{methods: []string{http.MethodDelete}, pattern: "transit/keys/*", do: (*call).destroy},
	{methods: write, pattern: "transit/keys/*/rotate", do: (*call).rotate},
	{methods: write, pattern: "transit/keys/*/config", do: (*call).configure},
	{methods: slices.Concat(read, write), pattern: "transit/keys/*/*", do: (*call).otherOperation},
	{methods: slices.Concat(read, write), pattern: "auth/token/lookup-self", do: (*call).lookUpToken},
	{methods: write, pattern: "auth/token/renew-self", do: (*call).renewToken},
	{methods: write, pattern: "auth/token/create", do: (*call).createToken},
	{methods: write, pattern: "auth/token/revoke-self", do: (*call).revokeToken},
	{methods: slices.Concat(read, write), pattern: "auth/token/**", do: refuse(errOtherToken)},
	{methods: read, pattern: "sys/mounts", do: (*call).listMounts},
	{methods: read, pattern: "sys/internal/ui/mounts/**", do: (*call).findMount},
	{methods: read, pattern: "sys/mounts/*/tune", do: (*call).tune},
	{methods: read, pattern: "sys/mounts/**", do: (*call).readMount},
	{methods: change, pattern: "sys/mounts/**", do: refuse(errByPolicy)},
	{methods: change, pattern: "sys/auth/**", do: refuse(errByPolicy)},
	{methods: change, pattern: "sys/policies/**", do: refuse(errByPolicy)},
	{methods: change, pattern: "auth/*/role/**", do: refuse(errByPolicy)},
	{methods: read, pattern: "*/data/*", do: (*call).derivedKey},
}

func refuse(err error) func(*call, context.Context) (any, error) {
	return func(*call, context.Context) (any, error) { return nil, err }
}

// mountType returns the kind of engine that serves the route in Vault.
func (r route) mountType() string {
	mount, _, _ := strings.Cut(r.pattern, "/")
	return mountTypes[mount]
}

var mountTypes = map[string]string{"transit": "transit", "auth": "token", "sys": "system", "*": "kv"}

// checkFeature refuses the transit and key-value engines while the feature that they lead to is off.
func (c *call) checkFeature(r route) error {
	usesKeys := r.mountType() == "transit" || r.mountType() == "kv"
	servedForSigning := r.signing && c.Features.Has(feature.Signing)
	if c.mount != nil || !usesKeys || servedForSigning {
		return nil
	}
	return c.Features.Require(feature.Encryption)
}

// match returns the variable segments of a path that fits the pattern.
func (r route) match(path []string) (variables []string, ok bool) {
	rest := path
	for want := range strings.SplitSeq(r.pattern, "/") {
		switch {
		case len(rest) == 0:
			return nil, false
		case want == "**":
			return append(variables, strings.Join(rest, "/")), true
		case want == "*":
			variables = append(variables, rest[0])
		case want != rest[0]:
			return nil, false
		}

		rest = rest[1:]
	}

	return variables, len(rest) == 0
}

// route finds the operation, and notes the variables of its path.
func (c *call) route(table []route, method, path string) (route, error) {
	if c.query.Get("help") != "" { // Vault then does nothing
		return route{}, kms.Refuse(gateway.Unsupported,
			"paths have no help here; see docs/encryption/compatible-apis.md#vault-transit-api")
	}

	if list := c.query.Get("list"); list != "" && method == http.MethodGet {
		lists, err := strconv.ParseBool(list)
		if err != nil {
			return route{}, kms.Refuse(refusal.Invalid, "list must be true or false")
		}
		if lists {
			method = MethodList
		}
	}

	var allowed []string
	segments := strings.Split(path, "/")
	for _, r := range table {
		variables, ok := r.match(segments)
		if !ok {
			continue
		}

		if slices.Contains(r.methods, method) {
			if err := c.checkFeature(r); err != nil {
				return route{}, err
			}
			variables = append(variables, "", "")
			c.key, c.detail = variables[0], variables[1]
			return r, nil
		}

		allowed = append(allowed, r.methods...)
	}

	if allowed != nil && method != MethodList { // to Vault, a list is another path
		return route{}, kms.Refuse(badMethod, "unsupported operation; this path takes %s", strings.Join(allowed, ", "))
	}

	return route{}, kms.Refuse(gateway.Unsupported,
		"unsupported path; vault secrets list shows the mounts, and the manual's pages on Vault's API what is served below them")
}
