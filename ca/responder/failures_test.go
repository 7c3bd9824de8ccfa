package responder_test

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ocsp"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/responder"
	"chancery/hsmstore"
	"chancery/test/fake/stub"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
	"chancery/test/kit/program"
)

// failingResponder is a responder whose clock stands still, and whose dependencies a test can replace.
type failingResponder struct {
	*responder.Responder
	ca.Keys
	responder.Storage

	issuer  *x509.Certificate
	request []byte // for a good certificate
	log     program.Output
	now     time.Time

	policiesFail error
	beforeRead   func() error                      // of a serial
	key          func(name string) (string, error) // the name of the key to use
	stored       func(*responder.Stored)
	due          []responder.Due // in place of the database's, one for each call
}

func newFailingResponder(t *testing.T, h *catest.CA, presign bool) *failingResponder {
	r := &failingResponder{Keys: h.HSM, Storage: h.DB.CA(), now: h.Now()}
	settings := fmt.Appendf(nil, `{"ocsp": {"enabled": true, "key": "ocsp", "presign": %t}}`, presign)
	set := policy.NewSet(policy.Document{Kind: ca.IssuerPolicy, Name: "issuing", JSON: settings})
	cfg := h.Config("issuing", h.Now, h.DB.CA())
	cfg.Policies = stub.Policies(func(context.Context) (*policy.Set, error) { return set, r.policiesFail })
	node := must(catest.NewNode(t.Context(), cfg))
	must(node.ResponderCertificate(t.Context(), "issuing", "ocsp"))

	r.Responder = responder.New(responder.Config{
		CA: node.Authority, Keys: r, Ledger: h.Ledger, Storage: r, Log: slog.New(slog.NewTextHandler(&r.log, nil)),
		Now: func() time.Time { return r.now },
	})
	r.issuer = must(node.Registry.Issuer("issuing")).Certificate()
	r.request = must(ocsp.CreateRequest(must(x509.ParseCertificate(h.Issue(t, node, csrtest.Good()).DER)), r.issuer, nil))
	return r
}

func (r *failingResponder) Key(name string) (key *hsmstore.Key, err error) {
	if r.key != nil {
		if name, err = r.key(name); err != nil {
			return nil, err
		}
	}
	return r.Keys.Key(name)
}

func (r *failingResponder) SerialState(ctx context.Context, issuer [32]byte, serial []byte) (ca.SerialState, error) {
	if r.beforeRead != nil {
		if err := r.beforeRead(); err != nil {
			return ca.SerialState{}, err
		}
	}
	return r.Storage.SerialState(ctx, issuer, serial)
}

func (r *failingResponder) PresignedOCSP(ctx context.Context, issuer [32]byte, serial []byte) (responder.Stored, error) {
	stored, err := r.Storage.PresignedOCSP(ctx, issuer, serial)
	if r.stored != nil {
		r.stored(&stored)
	}
	return stored, err
}

func (r *failingResponder) OCSPDue(ctx context.Context, issuer [32]byte, after uint64, now time.Time, limit int) (responder.Due, error) {
	if len(r.due) == 0 {
		return r.Storage.OCSPDue(ctx, issuer, after, now, limit)
	}
	next := r.due[0]
	r.due = r.due[1:]
	return next, nil
}

// addNonce gives the request a nonce.
func (r *failingResponder) addNonce() {
	var request []struct {
		List       asn1.RawValue
		Extensions []pkix.Extension `asn1:"explicit,tag:2,optional"`
	}
	must(asn1.Unmarshal(r.request, &request))
	request[0].Extensions = []pkix.Extension{{Id: []int{1, 3, 6, 1, 5, 5, 7, 48, 1, 2}, Value: []byte("\x04\x05nonce")}}
	r.request = must(asn1.Marshal(request))
}

// firstTime returns a function that returns an error at its first call, and nil afterwards.
func firstTime(err error) func() error {
	return func() error {
		defer func() { err = nil }()
		return err
	}
}

func (r *failingResponder) failKeyOnce() {
	fail := firstTime(inject.ErrInjected)
	r.key = func(name string) (string, error) { return name, fail() }
}

func (r *failingResponder) useUncertifiedKey() {
	r.key = func(string) (string, error) { return "ocsp-later", nil }
}

func TestFailures(t *testing.T) {
	h := catest.New(t)

	for name, test := range map[string]func(*testing.T, *catest.CA){
		"on demand":           testFailedResponseIsLogged,
		"a slow signature":    testSlowResponseWithANonceIsMadeAgain,
		"no renewal":          testPreviousResponseIsServedWhileItCannotBeRenewed,
		"nothing is due":      testIdleRoundWritesNothing,
		"in advance":          testFailedBatchIsReported,
		"an unusable presign": testUnusablePresignedResponseIsReplaced,
	} {
		t.Run(name, func(t *testing.T) { test(t, h) })
	}
}

func testFailedResponseIsLogged(t *testing.T, h *catest.CA) {
	type r = failingResponder
	for _, c := range []struct {
		name   string
		damage func(*r)
		want   ocsp.ResponseStatus
		logged string
	}{
		{"unreadable policies", func(r *r) { r.policiesFail = inject.ErrInjected }, ocsp.TryLater, "injected fault"},
		{"an unreadable row", func(r *r) { r.beforeRead = firstTime(inject.ErrInjected) }, ocsp.TryLater, "looking for serial"},
		{"no database for a nonce", func(r *r) {
			r.addNonce()
			r.beforeRead = firstTime(audit.ErrUnavailable)
		}, ocsp.TryLater, "the database does not answer"},
		{"no key for a nonce", func(r *r) {
			r.addNonce()
			r.failKeyOnce()
		}, ocsp.Success, "OCSP responses with a nonce are unavailable"},
		{"a key without a certificate", (*r).useUncertifiedKey, ocsp.TryLater, "OCSP answer: reading it back"},
		{"an issuer with another key", func(r *r) { r.issuer.PublicKey = csrtest.ECKey().Public() }, ocsp.TryLater, "of the responder of"},
		{"a malformed issuer", func(r *r) { r.issuer.RawSubjectPublicKeyInfo = nil }, ocsp.Unauthorized, "no SubjectPublicKeyInfo"},
	} {
		r := newFailingResponder(t, h, false)
		c.damage(r)

		expect.Equal(t, "the status with "+c.name, r.OCSP(t.Context(), r.request, someone).Status, c.want)
		expect.Contains(t, "the log with "+c.name, r.log.String(), c.logged)
	}
}

func testSlowResponseWithANonceIsMadeAgain(t *testing.T, h *catest.CA) {
	for took, want := range map[time.Duration]int{2*time.Second - 1: 1, 2 * time.Second: 2} {
		r := newFailingResponder(t, h, false)
		r.addNonce()
		reads, finished := 0, r.now.Add(took)
		r.beforeRead = func() error {
			reads++
			r.now = finished
			return nil
		}

		expect.Equal(t, "whether the response has the nonce", r.OCSP(t.Context(), r.request, someone).Own, true)
		expect.Equal(t, fmt.Sprint("the reads after ", took), reads, want)
	}
}

func testFailedBatchIsReported(t *testing.T, h *catest.CA) {
	r := newFailingResponder(t, h, true)
	presign := func(ctx context.Context) error {
		h.Advance(2 * time.Minute) // the lease of a failed batch ends
		r.now = h.Now()
		return r.Presign(ctx)
	}

	r.useUncertifiedKey()
	expect.Error(t, "a key without a certificate", presign(t.Context()), "OCSP answer: reading it back")
	r.key = nil

	repair := catest.BreakOn[responder.PutBatch](t, h, inject.ErrInjected)
	expect.Error(t, "a failed commit", presign(t.Context()), "OCSP answers: committing")
	repair()

	var faults inject.Group
	ctx := faults.Context(t.Context())
	err := faults.Each(t, "Presign", func() error {
		r.due = []responder.Due{{Over: [][]byte{{1}}}}
		return presign(ctx)
	})
	expect.ErrorIs(t, "Presign", err, nil)

	r.policiesFail = inject.ErrInjected
	defer catest.Background(r.Run)()
	await.Until(t, "the loop warns", func() bool { return strings.Contains(r.log.String(), `in advance" err="injected fault`) })
}

func testUnusablePresignedResponseIsReplaced(t *testing.T, h *catest.CA) {
	for _, c := range []struct {
		name       string
		damage     func(*failingResponder)
		signatures int
	}{
		{"a good response", func(*failingResponder) {}, 0},
		{"a truncated response", func(r *failingResponder) { r.stored = func(s *responder.Stored) { s.DER = s.DER[:9] } }, 1},
		{"a failed lookup of the key", (*failingResponder).failKeyOnce, 1},
	} {
		r := newFailingResponder(t, h, true)
		expect.ErrorIs(t, "Presign", r.Presign(t.Context()), nil)
		c.damage(r)

		before := h.Signatures(t)
		expect.Equal(t, "the status with "+c.name, r.OCSP(t.Context(), r.request, someone).Status, ocsp.Success)
		expect.Equal(t, "the signatures with "+c.name, h.Signatures(t)-before, c.signatures)
	}
}

func testPreviousResponseIsServedWhileItCannotBeRenewed(t *testing.T, h *catest.CA) {
	r := newFailingResponder(t, h, false)
	first := r.OCSP(t.Context(), r.request, someone)

	r.now = r.now.Add(13 * time.Hour)
	r.failKeyOnce()
	expect.Equal(t, "the response", r.OCSP(t.Context(), r.request, someone).Hash, first.Hash)
	expect.Contains(t, "the log", r.log.String(), "OCSP responses cannot be renewed")
}

func testIdleRoundWritesNothing(t *testing.T, h *catest.CA) {
	r := newFailingResponder(t, h, true)
	r.due = []responder.Due{{}}
	catest.BreakOn[responder.Drop](t, h, inject.ErrInjected)
	expect.ErrorIs(t, "Presign", r.Presign(t.Context()), nil)
}
