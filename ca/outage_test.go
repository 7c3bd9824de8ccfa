package ca_test

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/crlcache"
	"chancery/dbstore"
	"chancery/test/kit/await"
)

// outage is a database in which some reads fail or hang.
type outage struct {
	*dbstore.CAReader
	numbers, bytes, serials atomic.Pointer[func(context.Context) error]
}

func suffer(ctx context.Context, fault *atomic.Pointer[func(context.Context) error]) error {
	if f := fault.Load(); f != nil {
		return (*f)(ctx)
	}
	return nil
}

func (o *outage) CRL(ctx context.Context, k ca.CRLKey, der bool) (*ca.CRLRecord, error) {
	fault := &o.numbers
	if der {
		fault = &o.bytes
	}
	if err := suffer(ctx, fault); err != nil {
		return nil, err
	}
	return o.CAReader.CRL(ctx, k, der)
}

func (o *outage) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	if err := suffer(ctx, &o.serials); err != nil {
		return ca.SerialState{}, err
	}
	return o.CAReader.SerialState(ctx, issuer, serial)
}

var (
	away  = func(context.Context) error { return audit.ErrUnavailable }
	hangs = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }
)

// behind returns a node that holds the CRLs of "issuing" from before a certificate was revoked.
func behind(t *testing.T, h *fixture) (a *ca.Authority, db *outage, revoked *ca.Certificate) {
	t.Helper()
	h.fresh(t)
	db = &outage{CAReader: h.db.CA()}
	a = h.another(t, "issuing", h.now, db)
	if err := a.Publisher.CRLs(t.Context(), "issuing", func(*ca.Published) error { return nil }); err != nil {
		t.Fatal(err)
	}
	revoked = h.issue(t, h.authority, good())
	h.revoke(t, revoked.Serial, ca.Superseded)
	h.fresh(t)
	return a, db, revoked
}

// What goes to a mirror or into a signature stays there, so it never comes from a copy that may be behind.
func TestCopiesOfCRLsAreCurrent(t *testing.T) {
	h := home(t)
	a, db, revoked := behind(t, h)
	certs := []*x509.Certificate{must(x509.ParseCertificate(revoked.DER))}
	db.numbers.Store(&away)
	if _, _, err := a.Validation(t.Context(), certs); !errors.Is(err, audit.ErrUnavailable) {
		t.Errorf("validation data without the database: %v", err)
	}
	if _, err := a.Publisher.CurrentCRL(t.Context(), "issuing", 0, false); !errors.Is(err, audit.ErrUnavailable) {
		t.Errorf("a mirror's CRL without the database: %v", err)
	}
	db.numbers.Store(nil)
	if _, lists, err := a.Validation(t.Context(), certs); err != nil || !bytes.Equal(lists[0], h.served(t, "issuing", 0)) {
		t.Errorf("not the newest CRL: %v", err)
	}
}

// The database stops between listing the CRLs and reading one that has changed.
func TestChainOfCRLsWhileAReadHangs(t *testing.T) {
	h := home(t)
	a, db, _ := behind(t, h)
	db.bytes.Store(&hangs)
	ctx, cancel := context.WithTimeout(t.Context(), await.Scaled(5*crlcache.LookupTimeout))
	defer cancel()
	n := 0
	if err := a.Publisher.CRLs(ctx, "issuing", func(*ca.Published) error { n++; return nil }); err != nil || n != 2 {
		t.Errorf("%d CRLs, %v", n, err)
	}
}

// While the database hangs, "revoked" is still answered and "good" is not, and nobody waits for the others in turn.
func TestOCSPWhileTheDatabaseHangs(t *testing.T) {
	h := home(t)
	r, db := &testResponder{h: h}, &outage{CAReader: h.db.CA()}
	r.open(t, db)
	r.Set("issuing", ca.IssuerSettings{OCSP: ca.OCSPSettings{Enabled: true, Key: "ocsp"}})
	r.issuer = must(x509.ParseCertificate(must(r.Registry.IssuerCertificate("issuing"))))
	valid, held, revoked := h.issue(t, r.Authority, good()), h.issue(t, r.Authority, good()), h.issue(t, r.Authority, good())
	r.revoke(t, held.Serial, ca.CertificateHold)
	r.revoke(t, revoked.Serial, ca.Superseded)
	want := map[string][]byte{valid.Serial: ocsp.TryLaterErrorResponse, held.Serial: ocsp.TryLaterErrorResponse}
	for _, c := range []*ca.Certificate{valid, held, revoked} {
		a := r.OCSP(t.Context(), r.ask(t, nil, c.Serial), someone)
		if r.read(t, a); c == revoked {
			want[c.Serial] = a.DER
		}
	}
	r.ahead.Add(int64(3 * time.Second))
	db.serials.Store(&hangs)
	began := time.Now()
	var clients sync.WaitGroup
	for serial, der := range want {
		for i := range 12 {
			var nonce []byte
			if i == 0 {
				nonce = bytes.Repeat([]byte{7}, 32)
			}
			q := r.ask(t, nonce, serial)
			clients.Go(func() {
				if got := r.OCSP(t.Context(), q, someone).DER; !bytes.Equal(got, der) {
					t.Errorf("serial %s: a response of %d bytes, want %d", serial, len(got), len(der))
				}
			})
		}
	}
	clients.Wait()
	await.Within(t, "the last response", time.Since(began), crlcache.LookupTimeout+time.Second)
	db.serials.Store(nil)
	if got := r.status(t, valid.Serial); got.Status != ocsp.Good {
		t.Errorf("with the database back: %+v", got)
	}
}
