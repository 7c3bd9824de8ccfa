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
	"chancery/internal/sharedread"
)

// Config is the configuration of a [Server].
type Config struct {
	// PublicURL is like https://ca.example, without a path. Every URL that the server gives out begins with it.
	PublicURL string
	// EarlierURLs are previous values of PublicURL. Clients keep the account URLs that began with them.
	EarlierURLs []string
	Profile     string // ca profile of every certificate; "": tls-server
	Authority   Authority
	Ledger      Ledger
	Storage     Storage
	NonceKey    []byte // 32 random bytes, the same on all nodes and after restarts

	// Admission refuses accounts and orders before there is a CSR. They cost storage and connections, so a provisioner that can issue
	// nothing must not let strangers start them. If it is nil, a profile refuses only when an order is finalized.
	Admission *ca.Authority
	// CheckKey is [credential.Checker.CheckKey].
	CheckKey func(ctx context.Context, spki [32]byte, key crypto.PublicKey) error
	Creators admin.Creators

	// Names limits the default provisioner until officers define it.
	Names Names
	// Provisioner returns a provisioner that officers have put into force, or nil. If they define the default one, it replaces
	// Names, and Profile if it names one.
	Provisioner func(ctx context.Context, name string) (*Provisioner, error)
	// Reservations lists the exclusive provisioners; nil: there are none.
	Reservations func(ctx context.Context) ([]Reservation, error)
	Validation   validation.Config

	OrderLifetime time.Duration // to prove the names and finalize; 0: 7 days
	AuthzLifetime time.Duration // of a valid authorization; 0: 30 days

	MaxOpenOrders int // pending and ready ones per account; 0: 1000, negative: unlimited

	TermsOfService string // URL; if set, new accounts must agree to it
	Website        string // URL of a human-readable page

	Log *slog.Logger
	Now func() time.Time // nil: time.Now
}

// Server is an ACME server. Its handler works at once; validations need [Server.Run].
type Server struct {
	Office *Office

	cfg         *Config
	dirs        *directories
	limits      *limiter
	prover      *prover
	renewals    *renewals
	purger      *purger
	routes      map[string]endpoint
	nonces      *nonces
	keys        *keyCache
	issued      *lru.Cache[string, *ca.Certificate] // by serial, until it is downloaded
	validations *dispatcher
	issuing     issuanceLocks
	leftovers   leftovers
	wake        chan struct{} // wakes Run when something was left in processing
}

// New checks cfg and makes a server.
func New(cfg Config) (*Server, error) {
	present, err := parseAddress(cfg.PublicURL)
	if err != nil {
		return nil, fmt.Errorf("acme: PublicURL %w", err)
	}

	switch {
	case cfg.Authority == nil, cfg.Ledger == nil, cfg.Storage == (Storage{}):
		return nil, errors.New("acme: Config.Authority, Config.Ledger and Config.Storage must be set")
	case len(cfg.NonceKey) != 32:
		return nil, errors.New("acme: NonceKey must have 32 bytes")
	}

	if cfg.Profile == "" {
		cfg.Profile = defaultProfile
	}
	if cfg.OrderLifetime == 0 {
		cfg.OrderLifetime = 7 * 24 * time.Hour
	}
	if cfg.AuthzLifetime == 0 {
		cfg.AuthzLifetime = 30 * 24 * time.Hour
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
		limits:   &limiter{&cfg, newLRU[struct{}](4096)},
		renewals: &renewals{&cfg},
		purger:   &purger{&cfg},
		nonces:   newNonces(cfg.NonceKey, cfg.Now),
		keys:     newKeyCache(4096),
		issued:   newLRU[*ca.Certificate](1024),
		wake:     make(chan struct{}, 1),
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

	if err := cfg.Names.Check(); err != nil {
		return nil, err
	}

	s.prover = &prover{cfg: s.cfg, dirs: s.dirs}
	s.Office = &Office{cfg: s.cfg, dirs: s.dirs, prover: s.prover}
	if s.prover.validator, err = validation.New(cfg.Validation); err != nil {
		return nil, err
	}

	s.validations = newDispatcher(s.runValidation, func() { time.AfterFunc(firstPause, s.resumeSoon) })
	s.issuing.m = map[string]chan struct{}{}
	s.leftovers.orders = map[string]string{}
	s.routes = s.endpoints()
	return s, nil
}

// request is a POST. A handler gets it only after Server.authenticate has verified its signature and spent its nonce.
type request struct {
	http    *http.Request
	dir     directory   // of the provisioner in the URL
	id      string      // of the object in the URL
	account Account     // the requester, if signed with kid; see [AccountRows.ACMESigner]
	key     *accountKey // the key that signed the request
	byJWK   bool        // the request carries its key instead of an account's URL, so account is empty
	env     *envelope

	reads      *earlyReads
	earlyOrder func() (Order, error) // nil once it has been used; see earlyOr
	earlyAuthz func() (Authz, error) // the same
}

// isPostAsGet reports whether this is a POST-as-GET (RFC 8555 §6.3), an authenticated read.
func (req *request) isPostAsGet() bool { return len(req.env.content) == 0 }

// reply is a handler's response.
type reply struct {
	status      int // 0: 200
	location    string
	links       []string // values of Link besides the directory's
	retryAfter  time.Duration
	contentType string // "": application/json
	body        any    // []byte is sent unchanged

	// withoutNonce is for a GET of the directory. Ruby's acme-client before 2.0.16 crashes on a nonce there (see its changelog).
	withoutNonce bool
}

// signer says how a request to an endpoint must name its key (RFC 8555 §6.2).
type signer int

const (
	byKID signer = iota // by the URL of an account
	byJWK               // by the public key itself
	byEither
)

// endpoint is a resource that takes a signed POST.
type endpoint struct {
	signer signer
	object objectKind
	post   func(context.Context, *request) (*reply, error)
}

func (s *Server) endpoints() map[string]endpoint {
	return map[string]endpoint{
		"directory":           {byKID, noObject, s.postAsGetDirectory},
		"new-nonce":           {byKID, noObject, s.postAsGetNonce},
		"new-account":         {byJWK, noObject, s.newAccount},
		"account/{id}":        {byKID, noObject, s.account},
		"account/{id}/orders": {byKID, noObject, s.orders},
		"key-change":          {byKID, noObject, s.keyChange},
		"new-authz":           {byKID, noObject, s.newAuthz},
		"new-order":           {byKID, noObject, s.newOrder},
		"order/{id}":          {byKID, anOrder, s.order},
		"order/{id}/finalize": {byKID, anOrder, s.finalize},
		"authz/{id}":          {byKID, anAuthz, s.authz},
		"challenge/{id}":      {byKID, aChallenge, s.challenge},
		"certificate/{id}":    {byKID, anOrder, s.certificate},
		"revoke-cert":         {byEither, noObject, s.revokeCert},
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

// serve answers the few requests that need no signature, and passes all others to Server.post.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	// Only browsers need this header. getssl 2.51 searches all headers for the word "location", and would take it for the order's URL.
	if r.Header.Get("Origin") != "" {
		w.Header().Set("Access-Control-Expose-Headers", "Link, Location, Replay-Nonce, Retry-After")
	}

	path, _ := strings.CutPrefix(r.URL.EscapedPath(), "/acme/")
	dir, path, err := s.dirs.fromPath(r.Context(), path)
	if err != nil {
		s.writeProblem(w, r, dir, nil, err)
		return
	}

	get := r.Method == http.MethodGet || r.Method == http.MethodHead
	getOrPost := path == "directory" || path == "new-nonce"
	var rep *reply
	var req *request
	switch e, id, ok := s.route(path); {
	case r.Method == http.MethodOptions: // CORS preflight
		w.Header().Set("Access-Control-Allow-Methods", "GET, HEAD, POST")
		w.Header().Set("Access-Control-Allow-Headers", "Content-Type")
		w.Header().Set("Access-Control-Max-Age", "86400")
		rep = &reply{status: http.StatusNoContent}
	case path == "directory" && get: // RFC 8555 §7.1.1
		var object []byte
		object, err = s.dirs.encodeDirectory(dir)
		rep = &reply{body: object, withoutNonce: true}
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
	case r.Method != http.MethodPost && getOrPost:
		err = notAllowed("GET, HEAD, POST")
	case r.Method != http.MethodPost:
		err = notAllowed("POST")
	default:
		rep, req, err = s.post(r, dir, e, id)
	}

	if err != nil {
		s.writeProblem(w, r, dir, req, err)
		return
	}
	s.writeReply(w, dir, rep)
}

func notAllowed(allow string) *Problem {
	p := problem(http.StatusMethodNotAllowed, Malformed, "this URL accepts %s only", allow)
	p.allow = allow
	return p
}

// post verifies a request and runs its endpoint.
func (s *Server) post(r *http.Request, dir directory, e endpoint, id string) (*reply, *request, error) {
	body, err := readBody(r)
	if err != nil {
		return nil, nil, err
	}

	// The request has arrived only now. A client could otherwise hold back its body, and act after the deactivation of its account.
	ctx := sharedread.AsOfNow(r.Context())
	req := &request{http: r, dir: dir, id: id, reads: s.newEarlyReads()}
	defer req.reads.wait()

	if err := s.authenticate(ctx, req, e, body); err != nil {
		return nil, nil, err
	}
	rep, err := e.post(ctx, req)
	return rep, req, err
}

// authenticate implements RFC 8555 §6.2 to §6.5. It checks the form of the JWS, its URL, its nonce and its signature, and then
// that the account and the key may still be used.
func (s *Server) authenticate(ctx context.Context, req *request, e endpoint, body []byte) error {
	env, err := parseJWS(body)
	if err != nil {
		return err
	}

	// The signed URL keeps a request for one resource or server from being sent to another.
	if !s.dirs.isRequestURL(req.http, env.header.URL) {
		return problem(http.StatusUnauthorized, Unauthorized,
			"url in the protected header must be exactly the URL of the request, as this server wrote it (RFC 8555 §6.4); "+
				"all its URLs begin with %s/", s.dirs.base)
	}

	// A nonce that is not base64url is malformed, and not a badNonce (RFC 8555 §6.5.2).
	if _, err := decode64("nonce", env.header.Nonce); err != nil {
		return err
	}
	requestNonce, ok := s.nonces.check(env.header.Nonce)
	if !ok {
		return badNonce()
	}

	req.env = env
	req.byJWK = env.header.KID == nil
	switch {
	case req.byJWK && e.signer == byKID:
		return malformed("this URL needs kid, the account's URL, instead of jwk (RFC 8555 §6.2)")
	case !req.byJWK && e.signer == byJWK:
		return malformed("this URL needs jwk instead of kid (RFC 8555 §6.2)")
	case req.byJWK:
		req.key, err = parseKey(env.header.JWK)
	default:
		s.beginReads(ctx, req, e.object)
		err = s.resolveKID(ctx, req)
	}
	if err != nil {
		return err
	}
	if err := env.verify(req.key); err != nil {
		return err
	}

	// The nonce is spent only after the signature has verified, so that a forged request neither uses one up nor costs memory.
	if !s.nonces.spend(requestNonce) {
		return badNonce()
	}

	// A deactivated account gets 401, whatever it asks for (RFC 8555 §7.3.6).
	if !req.byJWK && req.account.Status != Valid {
		return problem(http.StatusUnauthorized, Unauthorized, "the account is %s and cannot be used any more; register another key",
			req.account.Status)
	}

	// A blocked key can do one thing: have its own certificates revoked (RFC 8555 §7.6), the only request that takes either form.
	revokesOwnCertificate := req.byJWK && e.signer != byJWK
	if !revokesOwnCertificate {
		if err := s.refuseBlockedKey(ctx, req.key); err != nil {
			return err
		}
	}
	return nil
}

func badNonce() *Problem {
	return problem(http.StatusBadRequest, BadNonce,
		"the nonce was not issued by this server, was already used, or is older than %s; repeat the request with the nonce in this "+
			"response's Replay-Nonce header",
		nonceLifetime)
}

// resolveKID sets the account and the key of a request from its kid. The signature is not verified yet.
func (s *Server) resolveKID(ctx context.Context, req *request) error {
	unknown := func() error {
		return problem(http.StatusBadRequest, AccountDoesNotExist,
			"kid must be the URL of an account on this server, as returned by newAccount in Location; "+
				"an account works only in the directory where it was registered, so register again after changing directories")
	}
	id, err := req.dir.accountID(*req.env.header.KID)
	if err != nil {
		return unknown()
	}

	req.account, err = s.cfg.Storage.Accounts.ACMESigner(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return unknown()
	}
	if err != nil {
		return fmt.Errorf("reading account: %w", err)
	}

	// An account exists only for its own provisioner. Otherwise a client could register with a lenient one and order from a strict one.
	if req.account.Provisioner != req.dir.name {
		return unknown()
	}

	req.key, err = s.keys.get(req.account)
	return err
}
