package acme

import (
	"context"
	"crypto"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"chancery/acme/validation"
	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
)

// Config of a [Server].
type Config struct {
	PublicURL string // https://ca.example, without a path: every URL begins with it
	// EarlierURLs are previous values of PublicURL. Clients keep the account URLs that began with them.
	EarlierURLs []string
	Profile     string // ca profile of every certificate; "": tls-server
	Authority   Authority
	Ledger      Ledger
	Storage     Storage
	NonceKey    []byte // 32 random bytes, the same on all nodes and after restarts

	Admission *Admission // nil: a profile refuses only when an order is finalized
	// CheckKey is [credential.Checker.CheckKey].
	CheckKey func(ctx context.Context, spki [32]byte, key crypto.PublicKey) error
	// Creator returns the creator of an external account key with the roles that it has now, or admin.ErrAccessEnded.
	Creator func(context.Context, admin.Creator) (admin.Principal, error)

	Names Names
	// Provisioner returns a provisioner that officers have put into force, or nil; the default one replaces Profile and
	// Names.
	Provisioner func(ctx context.Context, name string) (*Provisioner, error)
	Validation  validation.Config

	OrderLife time.Duration // to prove the names and finalize; 0: 7 days
	AuthzLife time.Duration // of a valid authorization; 0: 30 days

	MaxOpenOrders int // pending and ready ones per account; 0: 1000, negative: unlimited

	TermsOfService string // URL; if set, new accounts must agree to it
	Website        string // URL of a human-readable page

	Log *slog.Logger
	Now func() time.Time // nil: time.Now
}

// Server is an ACME server. Its handler works at once; validations need [Server.Run].
type Server struct {
	Office *Office

	cfg      *Config
	dirs     *directories
	limits   *limiter
	prover   *prover
	renewals *renewals
	purger   *purger
	routes   map[string]endpoint
	nonces   *nonces
	keys     *keyCache
	issued   *lru.Cache[string, *ca.Certificate] // by serial, until it is downloaded
	work     *dispatcher
	issuing  flights
	left     leftovers
	again    chan struct{} // something was left in processing: Run looks for it
}

// New checks cfg and makes a server.
func New(cfg Config) (*Server, error) {
	present, err := parseAddress(cfg.PublicURL)
	if err != nil {
		return nil, fmt.Errorf("acme: PublicURL %w", err)
	}

	switch {
	case cfg.Authority == nil || cfg.Ledger == nil || cfg.Storage == (Storage{}):
		return nil, errors.New("acme: Authority, Ledger and Storage must be set")
	case len(cfg.NonceKey) != 32:
		return nil, errors.New("acme: NonceKey must have 32 bytes")
	}

	if cfg.Profile == "" {
		cfg.Profile = defaultProfile
	}
	if cfg.OrderLife == 0 {
		cfg.OrderLife = 7 * 24 * time.Hour
	}
	if cfg.AuthzLife == 0 {
		cfg.AuthzLife = 30 * 24 * time.Hour
	}

	if cfg.MaxOpenOrders == 0 {
		cfg.MaxOpenOrders = 1000
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}

	s := &Server{
		cfg:      &cfg,
		dirs:     &directories{cfg: &cfg, base: present.base},
		limits:   &limiter{&cfg, newRecent[struct{}](4096)},
		renewals: &renewals{&cfg},
		purger:   &purger{&cfg},
		nonces:   newNonces(cfg.NonceKey, cfg.Now),
		keys:     newKeyCache(4096),
		issued:   newRecent[*ca.Certificate](1024),
		again:    make(chan struct{}, 1),
	}

	for _, text := range cfg.EarlierURLs {
		a, err := parseAddress(text)
		if err != nil {
			return nil, fmt.Errorf("acme: EarlierURLs: %q %w", text, err)
		}
		if a != present {
			s.dirs.earlier = append(s.dirs.earlier, a)
		}
	}

	if err := cfg.Names.check(); err != nil {
		return nil, err
	}

	s.prover = &prover{cfg: s.cfg, dirs: s.dirs}
	s.Office = &Office{cfg: s.cfg, dirs: s.dirs, prover: s.prover}
	if s.prover.validator, err = validation.New(cfg.Validation); err != nil {
		return nil, err
	}

	s.work = newDispatcher(s.runValidation, func() { time.AfterFunc(firstPause, s.resumeSoon) })
	s.issuing.m = map[string]chan struct{}{}
	s.left.orders = map[string]string{}
	s.routes = s.endpoints()
	return s, nil
}

// request is a verified request.
type request struct {
	http    *http.Request
	at      directory
	id      string  // of the object in the URL
	account Account // the requester, if signed with kid
	key     *accountKey
	byJWK   bool
	env     *envelope
}

// asGet reports whether this is a POST-as-GET (RFC 8555 §6.3).
func (q *request) asGet() bool { return len(q.env.content) == 0 }

// reply is what a handler returns.
type reply struct {
	status      int // 0: 200
	location    string
	links       []string // values of Link besides the directory's
	retryAfter  time.Duration
	contentType string // "": application/json
	body        any    // []byte is sent unchanged
}

// signer says whose signature an endpoint requires (RFC 8555 §6.2).
type signer int

const (
	byKID signer = iota
	byJWK
	byEither
)

type endpoint struct {
	signer signer
	post   func(context.Context, *request) (*reply, error)
}

func (s *Server) endpoints() map[string]endpoint {
	return map[string]endpoint{
		"directory":           {byKID, s.shownDirectory},
		"new-nonce":           {byKID, s.shownNonce},
		"new-account":         {byJWK, s.newAccount},
		"account/{id}":        {byKID, s.account},
		"account/{id}/orders": {byKID, s.orders},
		"key-change":          {byKID, s.keyChange},
		"new-authz":           {byKID, s.newAuthz},
		"new-order":           {byKID, s.newOrder},
		"order/{id}":          {byKID, s.order},
		"order/{id}/finalize": {byKID, s.finalize},
		"authz/{id}":          {byKID, s.authz},
		"challenge/{id}":      {byKID, s.challenge},
		"certificate/{id}":    {byKID, s.certificate},
		"revoke-cert":         {byEither, s.revokeCert},
	}
}

// route finds the endpoint of a path below /acme/ and the id in it.
func (s *Server) route(path string) (e endpoint, id string, ok bool) {
	parts := strings.Split(path, "/")
	if len(parts) > 1 {
		id = parts[1]
		parts[1] = "{id}"
	}
	e, ok = s.routes[strings.Join(parts, "/")]
	return e, id, ok
}

// Handler serves everything below /acme/.
func (s *Server) Handler() http.Handler { return http.HandlerFunc(s.serve) }

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	path, _ := strings.CutPrefix(r.URL.EscapedPath(), "/acme/")
	at, path, err := s.dirs.fromPath(r.Context(), path)
	if err != nil {
		s.fail(w, r, at, nil, err)
		return
	}

	get := r.Method == http.MethodGet || r.Method == http.MethodHead
	var rep *reply
	var q *request
	switch e, id, ok := s.route(path); {
	case r.Method == http.MethodOptions: // CORS preflight
		w.Header().Set("Access-Control-Allow-Methods", "GET, HEAD, POST")
		w.Header().Set("Access-Control-Allow-Headers", "Content-Type")
		w.Header().Set("Access-Control-Max-Age", "86400")
		rep = &reply{status: http.StatusNoContent}
	case path == "directory" && get: // RFC 8555 §7.1.1
		var object []byte
		object, err = s.dirs.object(at)
		rep = &reply{body: object}
	case path == "new-nonce" && get: // RFC 8555 §7.2
		rep = &reply{status: http.StatusNoContent}
		if r.Method == http.MethodHead {
			rep.status = http.StatusOK
		}
	case strings.HasPrefix(path, "renewal-info/") && get:
		rep, err = s.renewals.renewalInfo(r.Context(), strings.TrimPrefix(path, "renewal-info/"))
	case strings.HasPrefix(path, "renewal-info/"):
		err = notAllowed("GET, HEAD")
	case !ok:
		err = s.dirs.notFound()
	case r.Method != http.MethodPost && (path == "directory" || path == "new-nonce"):
		err = notAllowed("GET, HEAD, POST")
	case r.Method != http.MethodPost:
		err = notAllowed("POST")
	default:
		rep, q, err = s.post(r, at, e, id)
	}

	if err != nil {
		s.fail(w, r, at, q, err)
		return
	}
	s.writeReply(w, at, rep)
}

func notAllowed(allow string) *Problem {
	p := problem(http.StatusMethodNotAllowed, Malformed, "this URL accepts %s only", allow)
	p.allow = allow
	return p
}

// post verifies a request and runs its endpoint.
func (s *Server) post(r *http.Request, at directory, e endpoint, id string) (*reply, *request, error) {
	q, err := s.authenticate(r, at, e.signer)
	if err != nil {
		return nil, nil, err
	}
	q.id = id
	rep, err := e.post(r.Context(), q)
	return rep, q, err
}

// authenticate implements RFC 8555 §6.2 to §6.5. The nonce is spent last, so that only holders of the key can spend one.
func (s *Server) authenticate(r *http.Request, at directory, want signer) (*request, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, err
	}
	env, err := parseJWS(body)
	if err != nil {
		return nil, err
	}
	if !s.dirs.isURL(r, env.header.URL) {
		return nil, problem(http.StatusUnauthorized, Unauthorized,
			"url in the protected header must be exactly the URL of the request, as this server wrote it (RFC 8555 §6.4); "+
				"all its URLs begin with %s/", s.dirs.base)
	}
	if _, err := decode64("nonce", env.header.Nonce); err != nil { // RFC 8555 §6.5.2: not badNonce
		return nil, err
	}
	spend, ok := s.nonces.check(env.header.Nonce)
	if !ok {
		return nil, badNonce()
	}
	q := &request{http: r, at: at, env: env, byJWK: env.header.KID == nil}
	switch {
	case q.byJWK && want == byKID:
		return nil, malformed("this URL needs kid, the account's URL, instead of jwk (RFC 8555 §6.2)")
	case !q.byJWK && want == byJWK:
		return nil, malformed("this URL needs jwk instead of kid (RFC 8555 §6.2)")
	case q.byJWK:
		q.key, err = parseKey(env.header.JWK)
	default:
		err = s.resolveKID(r.Context(), q)
	}
	if err != nil {
		return nil, err
	}
	if err := env.verify(q.key); err != nil {
		return nil, err
	}
	if !s.nonces.spend(spend) {
		return nil, badNonce()
	}
	if !q.byJWK && q.account.Status != Valid { // RFC 8555 §7.3.6: 401
		return nil, problem(http.StatusUnauthorized, Unauthorized, "the account is %s and cannot be used any more; register another key",
			q.account.Status)
	}

	// A blocked key can do one thing: have its own certificates revoked (RFC 8555 §7.6), the only request that takes either form.
	revokesOwnCertificate := q.byJWK && want != byJWK
	if !revokesOwnCertificate {
		if err := s.notBlocked(r.Context(), q.key); err != nil {
			return nil, err
		}
	}
	return q, nil
}

func badNonce() *Problem {
	return problem(http.StatusBadRequest, BadNonce,
		"the nonce was not issued by this server, was already used, or is older than %s; repeat the request with the nonce in this "+
			"response's Replay-Nonce header",
		nonceLife)
}

func (s *Server) resolveKID(ctx context.Context, q *request) error {
	unknown := func() error {
		return problem(http.StatusBadRequest, AccountDoesNotExist,
			"kid must be the URL of an account on this server, as returned by newAccount in Location")
	}
	id, err := q.at.accountID(*q.env.header.KID)
	if err != nil {
		return unknown()
	}

	if q.account, err = s.cfg.Storage.Accounts.ACMEAccount(ctx, id); errors.Is(err, audit.ErrNotFound) ||
		err == nil && q.account.Provisioner != q.at.name {
		return unknown()
	} else if err != nil {
		return fmt.Errorf("reading account: %w", err)
	}

	q.key, err = s.keys.get(q.account)
	return err
}
