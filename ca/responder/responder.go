package responder

import (
	"bytes"
	"cmp"
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/crlcache"
	"chancery/ca/revocation"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/internal/certfile"
)

// Config holds the dependencies of a [Responder].
type Config struct {
	CA      *ca.Authority
	Keys    ca.Keys
	Ledger  *audit.Ledger
	Storage Storage
	Log     *slog.Logger
	Now     func() time.Time // nil: time.Now
}

// Storage reads committed rows.
type Storage interface {
	// SerialState returns what is committed about a serial of an issuer.
	SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error)
	// OCSPDue finds certificates of an issuer that need a response: first certificates whose response is due for renewal, then certificates
	// issued since the last batch, or above after.
	OCSPDue(ctx context.Context, issuer [32]byte, after uint64, now time.Time, limit int) (Due, error)
	// PresignedOCSP finds the response that was signed in advance, or audit.ErrNotFound.
	PresignedOCSP(ctx context.Context, issuer [32]byte, serial []byte) (Stored, error)
}

// Responder answers OCSP requests for all issuers that have it enabled.
//
// Responses for existing certificates are not rate-limited. An attacker can take serial numbers from a long CRL and keep the responder
// busy: each serial number costs one signature for each form of the request, every half validity period of a response.
type Responder struct {
	cfg     Config
	answers ocspCache
	byName  sync.Map // of *issuerState

	batches batching.Batcher
}

// New returns a responder. It answers at once; pre-signed responses need [Responder.Run].
func New(cfg Config) *Responder {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	return &Responder{cfg: cfg}
}

// recheckInterval is how long a response is served without checking the committed rows. Even with the seconds for which HTTP
// caches may keep it (see package web), no certificate is called good ten seconds after its revocation, whichever node recorded
// that (P4: status is true).
const recheckInterval = 2 * time.Second

// Answer is an OCSPResponse ready to send. Its DER must not be changed.
type Answer struct {
	DER        []byte
	Status     ocsp.ResponseStatus
	Hash       [32]byte  // SHA-256 of the DER
	ThisUpdate time.Time // zero if the response is not signed: then it must not be cached
	NextUpdate time.Time
	Own        bool // the response was signed for this request alone, to repeat its nonce
}

func unsigned(der []byte, status ocsp.ResponseStatus) *Answer {
	return &Answer{DER: der, Hash: sha256.Sum256(der), Status: status}
}

// The unsigned responses (RFC 6960 §2.3, RFC 5019 §2.2.3).
var (
	ocspMalformed    = unsigned(ocsp.MalformedRequestErrorResponse, ocsp.Malformed)
	ocspLater        = unsigned(ocsp.TryLaterErrorResponse, ocsp.TryLater)
	ocspUnauthorized = unsigned(ocsp.UnauthorizedErrorResponse, ocsp.Unauthorized)
)

// OCSP answers the DER of an OCSPRequest that came from an address (RFC 6960). It always returns a response; internal failures
// are logged, and answered with tryLater.
//
// Everybody gets the same responses, from memory. What has to be signed for one request alone (a nonce, several certificates, a
// serial that no certificate has) is rate-limited, see [ca.OCSPSettings].
func (r *Responder) OCSP(ctx context.Context, request []byte, from netip.Addr) *Answer {
	q, err := parseOCSPRequest(request)
	if err != nil {
		return ocspMalformed
	}

	// The settings of issuers may have changed. If the database is unavailable, the settings that were read earlier will do.
	lookup, cancel := context.WithTimeout(ctx, crlcache.LookupTimeout)
	known, err := r.cfg.CA.Registry.Refresh(lookup)
	cancel()
	if err != nil {
		canUseEarlier := known && crlcache.IsUnreachable(err)
		if !canUseEarlier {
			r.warn("OCSP requests cannot be answered", "err", err)
			return ocspLater
		}
	}

	is := r.issuerOf(q.certs)
	if is == nil {
		return ocspUnauthorized
	}

	answer, err := r.currentOCSP(ctx, is, q, from)
	if err == nil {
		return answer
	}

	// Without the database this node cannot know of a new revocation, so it does not repeat an old "good".
	if errors.Is(err, errNoDatabase) {
		r.warn("the database does not answer; serving only cached OCSP responses for revoked certificates", "err", err)
		cached := r.answers.get(cacheKey(q.certs))
		if now := r.cfg.Now(); cached.isFresh(now) || cached.staysTrue(now) {
			return cached.answer
		}
		return ocspLater
	}

	r.warn("OCSP requests cannot be answered", "issuer", is.Name, "err", err)
	return ocspLater
}

// currentOCSP returns a response that agrees with the committed rows, with the request's nonce if the budget allows.
func (r *Responder) currentOCSP(ctx context.Context, is *issuer, q ocspRequest, from netip.Addr) (*Answer, error) {
	takeBudget := func() bool { return is.live.Take(from, r.cfg.Now(), is.Settings.Live) }

	// If the budget or the HSM does not allow a response with the nonce, the client gets the cached response without a nonce, as RFC 5019
	// allows.
	if q.nonce != nil && takeBudget() {
		answer, err := r.liveOCSP(ctx, is, q)
		if err == nil || errors.Is(err, errNoDatabase) {
			return answer, err
		}
		r.warn("OCSP responses with a nonce are unavailable; serving responses without one", "issuer", is.Name, "err", err)
	}
	return r.cachedOCSP(ctx, is, q.certs, takeBudget)
}

// warn logs what keeps responses from being signed. It logs at most once a minute, because every request would repeat it.
func (r *Responder) warn(what string, args ...any) {
	now := r.cfg.Now().UnixNano()
	last := r.answers.lastWarning.Load()
	if now-last >= int64(time.Minute) && r.answers.lastWarning.CompareAndSwap(last, now) {
		r.cfg.Log.Warn(what, args...)
	}
}

// hasRareHash reports whether the CertID uses a hash that so few clients do that a response for it serves hardly anyone but the
// requester.
func (c certID) hasRareHash() bool {
	return c.issuer.hash == crypto.SHA384 || c.issuer.hash == crypto.SHA512
}

// errNotOurs means that nothing authoritative can be said of a serial.
var errNotOurs = errors.New("the serial predates this audit log, or was never issued")

// errNoDatabase means that the status of a certificate could not be read in time.
var errNoDatabase = errors.New("the database is unavailable")

// readStates reads what is committed about certificates. The error is errNotOurs, or wraps errNoDatabase if the database is unavailable.
func (r *Responder) readStates(ctx context.Context, is *issuer, certs []certID) ([]ca.SerialState, error) {
	out := make([]ca.SerialState, len(certs))

	// A database that hangs is treated like one that is unavailable.
	lookup, cancel := context.WithTimeout(ctx, crlcache.LookupTimeout)
	defer cancel()

	for i, c := range certs {
		s, err := r.cfg.Storage.SerialState(lookup, is.SPKI, c.serial)

		// If the caller's own time has run out, the cause may be a slow HSM, and the database is not blamed.
		if crlcache.IsUnreachable(err) && ctx.Err() == nil {
			err = fmt.Errorf("%w: %w", errNoDatabase, err)
		}
		if err != nil {
			return nil, fmt.Errorf("looking for serial %x: %w", c.serial, err)
		}

		// An adopted or restored issuer has certificates that this audit log does not record. It must not call them "unknown".
		if isUnrecorded(s) && is.Inherited {
			return nil, errNotOurs
		}
		out[i] = s
	}

	return out, nil
}

// isUnrecorded reports whether the audit log has neither an issuance nor a revocation of a serial.
func isUnrecorded(s ca.SerialState) bool { return !s.Issued && s.Revoked == nil }

func sameStates(a, b []ca.SerialState) bool {
	for i := range a {
		if !sameState(a[i], b[i]) {
			return false
		}
	}
	return len(a) == len(b)
}

// maxAttempts bounds how often a request reads the rows. It reads them again if signing took longer than recheckInterval.
const maxAttempts = 3

// ocspTime is how long a request waits for a response that has to be signed; clients give up sooner.
const ocspTime = 15 * time.Second

// liveOCSP signs a response for one request.
func (r *Responder) liveOCSP(ctx context.Context, is *issuer, q ocspRequest) (*Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, ocspTime)
	defer cancel()

	for range maxAttempts {
		readAt := r.cfg.Now()
		states, err := r.readStates(ctx, is, q.certs)
		if errors.Is(err, errNotOurs) {
			return ocspUnauthorized, nil
		}
		if err != nil {
			return nil, err
		}

		answer, err := r.signOCSP(ctx, is, ocspData{certs: q.certs, states: states, nonce: q.nonce})
		if err != nil {
			return nil, err
		}

		// If signing was slow, the certificate may have been revoked meanwhile. The response is then dropped, and made again.
		if r.cfg.Now().Sub(readAt) < recheckInterval {
			answer.Own = true
			return answer, nil
		}
	}

	return nil, errors.New("signing took too long for the response to still be current")
}

// cachedOCSP returns the cached response, if committed rows still agree, or makes one. takeBudget reports whether something may be
// signed for this request alone, and counts it.
func (r *Responder) cachedOCSP(ctx context.Context, is *issuer, certs []certID, takeBudget func() bool) (*Answer, error) {
	key := cacheKey(certs)
	if cached := r.answers.get(key); cached.isFresh(r.cfg.Now()) {
		return cached.answer, nil
	}

	// Others may wait for the response too, so it is completed even if the first requester disconnects.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ocspTime)
	defer cancel()

	// One request at a time checks or signs a response. The others wait, unless the cached response cannot have become wrong.
	t, mine := r.answers.takeTurn(key)
	for ; !mine; t, mine = r.answers.takeTurn(key) {
		if cached := r.answers.get(key); cached.staysTrue(r.cfg.Now()) && cached.key == is.Settings.Key {
			return cached.answer, nil
		}

		select {
		case <-t.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		// All that have waited share this failure. Otherwise each would wait for the database in turn.
		if errors.Is(t.err, errNoDatabase) {
			return nil, t.err
		}
	}

	defer r.answers.endTurn(key, t)

	answer, err := r.confirmOCSP(ctx, is, certs, takeBudget)
	t.err = err
	return answer, err
}

// confirmOCSP checks the cached response against the committed rows, and replaces it if needed. The caller has the turn.
func (r *Responder) confirmOCSP(ctx context.Context, is *issuer, certs []certID, takeBudget func() bool) (*Answer, error) {
	key := cacheKey(certs)
	for range maxAttempts {
		// A signed response is returned only from here. Each round below caches a response with the time at which the rows were read, so
		// after a slow signature it is not fresh, and the rows are read again.
		cached := r.answers.get(key)
		if cached.isFresh(r.cfg.Now()) {
			return cached.answer, nil
		}

		readAt := r.cfg.Now()
		states, err := r.readStates(ctx, is, certs)
		if errors.Is(err, errNotOurs) {
			return ocspUnauthorized, nil
		}
		if err != nil {
			return nil, err
		}

		if cached != nil {
			if err := cached.checkNoRollback(states); err != nil {
				return nil, err
			}
		}

		// An accurate response is kept until half of its validity has passed. One from the future, which was signed while the
		// clock ran ahead, is not accurate.
		accurate := cached.isAccurate(is.Settings.Key, states, readAt)
		if accurate && readAt.Before(cached.renew) {
			cached.confirmed.Store(readAt.UnixNano())
			continue
		}

		// Anyone can make up endless serials and combinations of certificates. A new response for these requests must fit the budget, so
		// that they cannot flood the HSMs and the audit log.
		forOneClient := len(certs) > 1 || certs[0].hasRareHash()
		madeUp := forOneClient || isUnrecorded(states[0])
		needsBudget := madeUp && !accurate
		if needsBudget && !takeBudget() {
			if forOneClient {
				return ocspLater, nil
			}
			return ocspUnauthorized, nil // RFC 5019 §2.2.3 specifies this for unknown serials
		}

		answer, err := r.presignedOCSP(ctx, is, certs, states)
		if err != nil {
			answer, err = r.signOCSP(ctx, is, ocspData{certs: certs, states: states})
		}

		switch {
		case err == nil:
			cached = newCachedAnswer(answer, states, is.Settings.Key)
		case !accurate:
			return nil, err
		default: // the previous response is still accurate, which gives the HSM time to recover
			r.warn("OCSP responses cannot be renewed; serving the previous ones",
				"issuer", is.Name, "until", cached.answer.NextUpdate, "err", err)
		}

		cached.confirmed.Store(readAt.UnixNano())
		r.answers.put(key, cached)
	}

	return nil, errors.New("signing took too long for the response to still be current")
}

// signOCSP has a response signed. Responses that are needed at the same time share one intent, see package batching.
func (r *Responder) signOCSP(ctx context.Context, is *issuer, d ocspData) (*Answer, error) {
	key, err := r.completeOCSP(ctx, is, &d)
	if err != nil {
		return nil, err
	}

	tbs, err := d.tbs()
	if err != nil {
		return nil, fmt.Errorf("encoding an OCSP response: %w", err)
	}

	lane := batching.Lane{Key: key, Op: audit.OpOCSPBatch, Issuer: is.SPKI, Class: hsmstore.ClassOCSP}
	result, err := r.batches.Do(ctx, lane, batching.Use{
		Message: tbs, Action: "answer", Requester: "ocsp",
		Alone: &hsmstore.SignRequest{Op: audit.OpOCSP, Issuer: is.SPKI, Requester: "ocsp", Class: hsmstore.ClassOCSP},
		Finish: func(sig []byte) ([]byte, error) {
			answer, err := d.answer(is, key, tbs, sig)
			if err != nil {
				return nil, err
			}
			return answer.DER, nil
		},
	})
	if err != nil {
		return nil, fmt.Errorf("signing an OCSP response: %w", err)
	}

	return signedOCSP(result.Value, d), nil
}

// completeOCSP fills in the responder's certificate and the times of d, and returns the key to sign with. No response is valid
// for longer than the certificate that it is verified with.
func (r *Responder) completeOCSP(ctx context.Context, is *issuer, d *ocspData) (*hsmstore.Key, error) {
	set := is.Settings
	cert, err := r.cfg.CA.ResponderCertificate(ctx, is.Name, set.Key)
	if err != nil {
		return nil, fmt.Errorf("certificate of the responder of %s: %w", is.Name, err)
	}
	if d.responder, err = is.checkResponder(cert.DER); err != nil {
		return nil, fmt.Errorf("certificate of the responder of %s: %w", is.Name, err)
	}

	// producedAt is the time of signing (RFC 6960 §2.4); a thisUpdate ahead of a client's clock makes the response unreliable
	// (§4.2.2.1), and not all clients allow for slow clocks.
	d.produced = r.cfg.Now().UTC().Truncate(time.Second)
	d.cutoff = is.Certificate.NotBefore
	d.this = revocation.Backdated(d.produced, time.Duration(set.Validity))
	d.next = d.this.Add(time.Duration(set.Validity))
	if d.next.After(d.responder.NotAfter) {
		d.next = d.responder.NotAfter
	}

	return r.cfg.Keys.Key(set.Key)
}

// answer assembles the signed response and reads it back.
func (d ocspData) answer(is *issuer, key *hsmstore.Key, tbs, sig []byte) (*Answer, error) {
	der, err := assembleOCSP(tbs, key.AlgorithmIdentifier(), sig, d.responder.Raw)
	if err == nil {
		err = d.checkAssembled(is, key, der, tbs, sig)
	}
	if err != nil {
		return nil, fmt.Errorf("OCSP answer: %w", err)
	}
	return signedOCSP(der, d), nil
}

// checkAssembled reads a response back. Given the responder's certificate, the parser verifies the signature, which package hsmstore has
// already done with the key. So once a whole response with that certificate has passed, later responses are read without it, which saves
// the second verification.
func (d ocspData) checkAssembled(is *issuer, key *hsmstore.Key, der, tbs, sig []byte) error {
	passedBefore := is.proven.Load() == d.responder
	certifiesKey := bytes.Equal(d.responder.RawSubjectPublicKeyInfo, key.SPKI())
	if !passedBefore || !certifiesKey {
		_, err := d.readBack(der, nil) // checkResponder has verified that the issuer signed the certificate
		if err == nil {
			is.proven.Store(d.responder)
		}
		return err
	}

	bare, err := assembleOCSP(tbs, key.AlgorithmIdentifier(), sig, nil)
	if err == nil {
		_, err = d.readContent(bare, nil)
	}

	return err
}

func signedOCSP(der []byte, d ocspData) *Answer {
	return &Answer{DER: der, Hash: sha256.Sum256(der), ThisUpdate: d.this, NextUpdate: d.next}
}

// checkResponder parses a responder's certificate and verifies that the issuer signed it, once for all its responses.
func (i *issuer) checkResponder(der []byte) (*x509.Certificate, error) {
	if c := i.responder.Load(); c != nil && bytes.Equal(c.Raw, der) {
		return c, nil
	}

	c, err := certfile.Parse(der)
	if err == nil {
		err = i.Certificate.CheckSignature(c.SignatureAlgorithm, c.RawTBSCertificate, c.Signature)
	}
	if err != nil {
		return nil, err
	}

	i.responder.Store(c)
	return c, nil
}
