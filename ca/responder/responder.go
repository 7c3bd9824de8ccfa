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
	"chancery/hsmstore/gather"
	"chancery/internal/certfile"
)

// Config is what a [Responder] works with.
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
	// OCSPDue finds certificates of an issuer that need a response: first those whose response is due for renewal, then those
	// issued since the last batch, or above after.
	OCSPDue(ctx context.Context, issuer [32]byte, after uint64, now time.Time, limit int) (Due, error)
	// PresignedOCSP finds the response that was signed in advance, or audit.ErrNotFound.
	PresignedOCSP(ctx context.Context, issuer [32]byte, serial []byte) (Stored, error)
}

// Responder answers OCSP requests for all issuers that have it enabled.
type Responder struct {
	cfg     Config
	answers ocspCache
	byName  sync.Map // of *issuerState

	batches gather.Gatherer
}

// New returns a responder. It answers at once; pre-signed responses need [Responder.Run].
func New(cfg Config) *Responder {
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	cfg.Log = cmp.Or(cfg.Log, slog.Default())
	return &Responder{cfg: cfg}
}

// recheckInterval is how long a response is served without checking the committed rows. Even with the seconds that caches may keep
// it (see package web) no certificate is called good ten seconds after its revocation (P4), whichever node recorded that.
const recheckInterval = 2 * time.Second

// Answer is an OCSPResponse ready to send. Its DER must not be changed.
type Answer struct {
	DER        []byte
	Status     ocsp.ResponseStatus
	Hash       [32]byte  // SHA-256 of the DER
	ThisUpdate time.Time // zero if the response is not signed: then it must not be cached
	NextUpdate time.Time
	Own        bool // it has a nonce, or is of another kind that is made for one request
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

// OCSP responses the DER of an OCSPRequest that came from an address (RFC 6960). It always returns a response; internal
// failures are logged.
//
// Everybody gets the same responses, from memory. What has to be signed for one request alone (a nonce, several certificates,
// a serial that no certificate has) has a budget, see [ca.OCSPSettings].
func (r *Responder) OCSP(ctx context.Context, request []byte, from netip.Addr) *Answer {
	q, err := parseOCSPRequest(request)
	if err != nil {
		return ocspMalformed
	}

	look, cancel := context.WithTimeout(ctx, crlcache.LookupTimeout)
	known, err := r.cfg.CA.Registry.Refresh(look) // settings may have changed
	cancel()
	if err != nil && (!crlcache.IsUnreachable(err) || !known) {
		r.warn("OCSP requests cannot be answered", "err", err)
		return ocspLater
	}

	is := r.issuerOf(q.certs)
	if is == nil {
		return ocspUnauthorized
	}

	answer, err := r.currentOCSP(ctx, is, q, from)
	if err == nil {
		return answer
	}
	if errors.Is(err, errNoDatabase) {
		r.warn("the database does not answer; serving only cached OCSP responses for revoked certificates", "err", err)
		if k, now := r.answers.get(cacheKey(q.certs)), r.cfg.Now(); k.isFresh(now) || k.staysTrue(now) {
			return k.answer
		}
		return ocspLater
	}

	r.warn("OCSP requests cannot be answered", "issuer", is.Name, "err", err)
	return ocspLater
}

// currentOCSP returns a response that agrees with the committed rows, with the request's nonce if the budget allows.
func (r *Responder) currentOCSP(ctx context.Context, is *issuer, q ocspRequest, from netip.Addr) (*Answer, error) {
	live := func() bool { return is.live.Take(from, r.cfg.Now(), is.Settings.Live) }
	if q.nonce != nil && live() {
		answer, err := r.liveOCSP(ctx, is, q)
		if err == nil || errors.Is(err, errNoDatabase) {
			return answer, err
		}
		r.warn("OCSP responses with a nonce are unavailable; serving responses without one", "issuer", is.Name, "err", err)
	}
	return r.keptOCSP(ctx, is, q.certs, live)
}

// warn logs what keeps responses from being signed, once a minute: there are many requests.
func (r *Responder) warn(what string, args ...any) {
	now, last := r.cfg.Now().UnixNano(), r.answers.told.Load()
	if now-last >= int64(time.Minute) && r.answers.told.CompareAndSwap(last, now) {
		r.cfg.Log.Warn(what, args...)
	}
}

// rare reports whether a response for this certID serves hardly anyone but the requester.
func (c certID) rare() bool { return c.issuer.hash == crypto.SHA384 || c.issuer.hash == crypto.SHA512 }

// errNotOurs means that nothing authoritative can be said of a serial.
var errNotOurs = errors.New("the serial predates this ledger, or was never issued")

// errNoDatabase means that the status of a certificate could not be read in time.
var errNoDatabase = errors.New("the database is away")

// states reads what is committed about certificates.
func (r *Responder) states(ctx context.Context, is *issuer, certs []certID) ([]ca.SerialState, error) {
	out := make([]ca.SerialState, len(certs))
	lookup, cancel := context.WithTimeout(ctx, crlcache.LookupTimeout) // a database that hangs is "try later"
	defer cancel()

	for i, c := range certs {
		s, err := r.cfg.Storage.SerialState(lookup, is.SPKI, c.serial)
		if crlcache.IsUnreachable(err) && ctx.Err() == nil { // a slow HSM may have used up the time
			err = fmt.Errorf("%w: %w", errNoDatabase, err)
		}
		if err != nil {
			return nil, fmt.Errorf("looking for serial %x: %w", c.serial, err)
		}
		if !s.Issued && s.Revoked == nil && is.Inherited {
			return nil, errNotOurs // for certificates issued elsewhere, only revocations are known for certain
		}
		out[i] = s
	}

	return out, nil
}

func sameStates(a, b []ca.SerialState) bool {
	for i := range a {
		if !sameState(a[i], b[i]) {
			return false
		}
	}
	return len(a) == len(b)
}

// maxAttempts is how often a response is rebuilt because its certificates changed while it was signed.
const maxAttempts = 3

// ocspTime is how long a request waits for a response that has to be signed; clients give up sooner.
const ocspTime = 15 * time.Second

// liveOCSP signs a response for one request.
func (r *Responder) liveOCSP(ctx context.Context, is *issuer, q ocspRequest) (*Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, ocspTime)
	defer cancel()

	for range maxAttempts {
		looked := r.cfg.Now()
		states, err := r.states(ctx, is, q.certs)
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
		if r.cfg.Now().Sub(looked) < recheckInterval {
			answer.Own = true
			return answer, nil
		}
	}

	return nil, errors.New("signing took too long for the response to still be current")
}

// keptOCSP returns the cached response, if committed rows still agree, or makes one. may reports whether something may be
// signed for this request alone.
func (r *Responder) keptOCSP(ctx context.Context, is *issuer, certs []certID, may func() bool) (*Answer, error) {
	key := cacheKey(certs)
	if k := r.answers.get(key); k.isFresh(r.cfg.Now()) {
		return k.answer, nil
	}

	// Others may wait for the response too, so it is completed even if the first requester disconnects.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), ocspTime)
	defer cancel()

	t, mine := r.answers.takeTurn(key)
	for ; !mine; t, mine = r.answers.takeTurn(key) {
		if k := r.answers.get(key); k.staysTrue(r.cfg.Now()) && k.key == is.Settings.Key {
			return k.answer, nil
		}

		select {
		case <-t.done:
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		if errors.Is(t.err, errNoDatabase) { // or each request would wait for the database in turn
			return nil, t.err
		}
	}

	defer r.answers.endTurn(key, t)

	answer, err := r.confirmOCSP(ctx, is, certs, may)
	t.err = err
	return answer, err
}

// confirmOCSP checks the cached response against the committed rows, and replaces it if needed. The caller has the turn.
func (r *Responder) confirmOCSP(ctx context.Context, is *issuer, certs []certID, may func() bool) (*Answer, error) {
	key := cacheKey(certs)
	for range maxAttempts {
		k := r.answers.get(key)
		if k.isFresh(r.cfg.Now()) {
			return k.answer, nil
		}

		looked := r.cfg.Now()
		states, err := r.states(ctx, is, certs)
		if errors.Is(err, errNotOurs) {
			return ocspUnauthorized, nil
		}
		if err != nil {
			return nil, err
		}

		if k != nil {
			if err := k.wentBack(states); err != nil {
				return nil, err
			}
		}

		// by a clock that had run ahead
		still := k != nil && k.key == is.Settings.Key && sameStates(k.states, states) && looked.Before(k.answer.NextUpdate) &&
			!k.answer.ThisUpdate.After(looked)
		if still && looked.Before(k.renew) {
			k.looked.Store(looked.UnixNano())
			continue
		}

		own := len(certs) > 1 || certs[0].rare()
		if !still && (own || !states[0].Issued && states[0].Revoked == nil) && !may() {
			if own {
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
			k = newKept(answer, states, is.Settings.Key)
		case !still:
			return nil, err
		default: // the previous one is still accurate, which gives the HSM time to recover
			r.warn("OCSP responses cannot be renewed; serving the previous ones",
				"issuer", is.Name, "until", k.answer.NextUpdate, "err", err)
		}

		k.looked.Store(looked.UnixNano())
		r.answers.put(key, k)
	}

	return nil, errors.New("signing took too long for the response to still be current")
}

// signOCSP has a response signed, under an intent that it shares with those needed at the same time.
func (r *Responder) signOCSP(ctx context.Context, is *issuer, d ocspData) (*Answer, error) {
	key, err := r.completeOCSP(ctx, is, &d)
	if err != nil {
		return nil, err
	}

	tbs, err := d.tbs()
	if err != nil {
		return nil, fmt.Errorf("encoding an OCSP response: %w", err)
	}

	lane := gather.Lane{Key: key, Op: audit.OpOCSPBatch, Issuer: is.SPKI, Class: hsmstore.ClassOCSP}
	result, err := r.batches.Do(ctx, lane, gather.Use{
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

// completeOCSP finds key and certificate of the responder, and the times. No response is valid for longer than the
// certificate that it is verified with.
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
	d.produced, d.cutoff = r.cfg.Now().UTC().Truncate(time.Second), is.Certificate.NotBefore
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

// checkAssembled reads a response back. The parser would verify its signature with the enclosed certificate, which the door has
// done with the key. So once one whole response of a responder has passed, later ones are read without the certificate.
func (d ocspData) checkAssembled(is *issuer, key *hsmstore.Key, der, tbs, sig []byte) error {
	if is.proven.Load() != d.responder || !bytes.Equal(d.responder.RawSubjectPublicKeyInfo, key.SPKI()) {
		_, err := d.readBack(der, nil) // checkResponder has verified its certificate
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
