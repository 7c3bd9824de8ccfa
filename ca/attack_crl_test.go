package ca_test

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/revocation"
	"chancery/dbstore/certificates"
	"chancery/internal/refusal"
	"chancery/test/kit/await"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// crl is the newest CRL of the issuing CA as its readers see it.
func (h *fixture) crl(t testing.TB) (l *x509.RevocationList, entries map[string]int) {
	t.Helper()

	p, err := h.Authority.Publisher.CRL(t.Context(), "issuing", 0, false)
	if err != nil {
		t.Fatal(err)
	}
	if l, err = x509.ParseRevocationList(p.DER); err != nil {
		t.Fatal(err)
	}

	issuing := must(x509.ParseCertificate(must(h.Authority.Registry.IssuerCertificate("issuing"))))
	if err := l.CheckSignatureFrom(issuing); err != nil {
		t.Fatal(err)
	}
	if !l.NextUpdate.Equal(p.NextUpdate) || !l.ThisUpdate.Equal(p.ThisUpdate) || l.Number.Uint64() != p.Number {
		t.Errorf("CRL %v of %v, next %v; recorded %+v", l.Number, l.ThisUpdate, l.NextUpdate, p)
	}

	entries = map[string]int{}
	for _, e := range l.RevokedCertificateEntries {
		entries[hex.EncodeToString(e.SerialNumber.Bytes())] = e.ReasonCode
		if e.ReasonCode == 0 && slices.ContainsFunc(e.Extensions, func(x pkix.Extension) bool { return x.Id.String() == "2.5.29.21" }) {
			t.Errorf("%x has the reason unspecified, which is to be left out (RFC 5280 §5.3.1)", e.SerialNumber)
		}
	}

	return l, entries
}

// fresh makes the CRLs that are due, in a new second.
func (h *fixture) fresh(t testing.TB) {
	t.Helper()
	h.FreshCRLs(t, h.Authority)
}

// Revocations, CRLs of one node and CRLs of another, all at once.
//
// Threat CA-29 (certificates): Revocation races with a CRL. Defence: each CRL records up to which audit log entry it is complete. See
// also TestAttack_CA_29*.
func TestAttack_CA_29_RevocationRacesWithCRL(t *testing.T) {
	h := home(t)
	h.fresh(t)
	var certs []*ca.Certificate
	for range 12 {
		certs = append(certs, h.Issue(t, h.Authority, csrtest.Good()))
	}
	start, _ := h.crl(t)
	other := h.Another(t, "issuing", h.Now, h.DB.CA())

	type revoked struct {
		serial string
		by     time.Time // committed by then
	}
	var mu sync.Mutex
	var revocations []revoked
	lists := map[int64]*x509.RevocationList{}
	for some := range slices.Chunk(certs, 6) { // so that there is a CRL between revocations
		var wg sync.WaitGroup
		for _, c := range some {
			wg.Go(func() {
				if err := h.Authority.Revoker.Revoke(context.Background(),
					revocation.Request{Serial: c.Serial, Reason: ca.Superseded}); err != nil {
					t.Error(err)
				}
				mu.Lock()
				revocations = append(revocations, revoked{c.Serial, h.Now()})
				mu.Unlock()
				h.Advance(time.Second)
			})
		}

		for range 2 {
			for _, a := range []*catest.Node{h.Authority, other} {
				wg.Go(func() {
					for range 4 {
						h.Advance(time.Second)
						// the other node was faster
						if err := a.Publisher.FreshCRLs(context.Background()); err != nil && !errors.Is(err, audit.ErrConflict) {
							t.Errorf("FreshCRLs = %v, want success or ErrConflict", err)
						}
						l, _ := h.crl(t)
						mu.Lock()
						lists[l.Number.Int64()] = l
						mu.Unlock()
					}
				})
			}
		}

		wg.Wait()
		h.fresh(t)
		l, _ := h.crl(t)
		lists[l.Number.Int64()] = l
	}
	last, entries := h.crl(t)
	lists[last.Number.Int64()] = last
	for _, r := range revocations {
		if _, ok := entries[r.serial]; !ok {
			t.Errorf("%s is missing from the last CRL", r.serial)
		}
	}
	before := start
	for n := start.Number.Int64() + 1; n <= last.Number.Int64(); n++ {
		l := lists[n]
		if l == nil {
			continue // nobody examined that moment, or its commit lost against the other node's
		}
		if !l.ThisUpdate.After(before.ThisUpdate) {
			t.Errorf("CRL %d is of %v, its predecessor %d of %v", n, l.ThisUpdate, before.Number, before.ThisUpdate)
		}

		has := map[string]bool{}
		for _, e := range l.RevokedCertificateEntries {
			has[hex.EncodeToString(e.SerialNumber.Bytes())] = true
		}

		for _, r := range revocations {
			if r.by.Before(l.ThisUpdate) && !has[r.serial] {
				t.Errorf("CRL %d of %v lacks %s, revoked by %v", n, l.ThisUpdate, r.serial, r.by)
			}
		}

		before = l
	}
	if len(lists) < 2 {
		t.Errorf("only %d CRLs were seen", len(lists))
	}
	h.Verify(t)
}

// A revocation that commits while a CRL waits for its second is in that CRL.
func TestCRLHoldsWhatCameWhileItWaited(t *testing.T) {
	h := home(t)
	h.fresh(t)
	first, second := h.Issue(t, h.Authority, csrtest.Good()), h.Issue(t, h.Authority, csrtest.Good())
	h.Revoke(t, first.Serial, ca.Superseded)
	h.fresh(t)
	l, _ := h.crl(t)
	third := h.Issue(t, h.Authority, csrtest.Good())
	h.Revoke(t, third.Serial, ca.Superseded)

	// The clock of this node is at the last CRL's second, so it waits; while it asks for the time a second time, another
	// revocation commits.
	asked := 0
	waiting := h.Another(t, "issuing", func() time.Time {
		if asked++; asked <= 3 {
			return l.ThisUpdate.Add(990 * time.Millisecond)
		}
		if asked == 4 {
			h.Revoke(t, second.Serial, ca.Superseded)
		}
		return l.ThisUpdate.Add(2 * time.Second)
	}, onlyIssuer{h.DB.CA(), "issuing"})

	if err := waiting.Publisher.FreshCRLs(t.Context()); err != nil {
		t.Fatal(err)
	}

	next, entries := h.crl(t)
	if asked < 4 || !next.ThisUpdate.After(l.ThisUpdate) {
		t.Fatalf("asked %d times, CRL of %v", asked, next.ThisUpdate)
	}
	if _, ok := entries[second.Serial]; !ok {
		t.Error("a revocation that committed before thisUpdate is not in the CRL")
	}
}

// onlyIssuer is storage that shows one issuer.
type onlyIssuer struct {
	*certificates.Reader
	name string
}

func (o onlyIssuer) Issuers(ctx context.Context) (out []ca.IssuerRecord, err error) {
	recs, err := o.Reader.Issuers(ctx)
	for _, r := range recs {
		if r.Name == o.name {
			r.Parent = r.Name
			out = append(out, r)
		}
	}
	return out, err
}

// An entry stays until a CRL was published whose thisUpdate is after the certificate's expiry; one that was intended and lost
// does not count (RFC 5280 §3.3).
func TestAttack_CA_29_expiry(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	h.Revoke(t, c.Serial, ca.Superseded)
	listed := func() bool { _, entries := h.crl(t); _, ok := entries[c.Serial]; return ok }
	h.fresh(t)
	if !listed() {
		t.Fatal("not listed")
	}

	h.Advance(c.NotAfter.Add(-time.Hour).Sub(h.Now()))
	h.fresh(t)
	if !listed() {
		t.Fatal("vanished before its end")
	}

	h.Advance(24 * time.Hour)
	repair := catest.BreakOn[ca.PutCRL](t, h.CA, audit.ErrConflict)
	if err := h.Authority.Publisher.FreshCRLs(t.Context()); !errors.Is(err, audit.ErrConflict) {
		t.Fatalf("FreshCRLs while no CRL can be stored = %v, want ErrConflict", err)
	}

	repair()
	h.Advance(24 * time.Hour)
	h.fresh(t)

	l, _ := h.crl(t)
	if !l.ThisUpdate.After(c.NotAfter) {
		t.Fatalf("CRL of %v, end %v", l.ThisUpdate, c.NotAfter)
	}
	if !listed() {
		t.Error("the first CRL published after the end lacks the entry")
	}

	h.Advance(24 * time.Hour)
	h.fresh(t)
	if listed() {
		t.Error("listed forever")
	}
}

// TestRevokedAhead: a revocation by a node whose clock is ahead is on the next CRL, not on that of
// an hour later.
func TestRevokedAhead(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	ahead := h.Another(t, "issuing", func() time.Time { return h.Now().Add(time.Hour) }, h.DB.CA())
	if err := ahead.Revoker.Revoke(t.Context(),
		revocation.Request{Serial: c.Serial, Reason: ca.Superseded, Requester: "test"}); err != nil {
		t.Fatal(err)
	}

	h.fresh(t)
	if _, entries := h.crl(t); entries[c.Serial] != int(ca.Superseded) {
		t.Errorf("the CRL lacks it: %v", entries)
	}
}

// Threat CA-30 (certificates): Clock set back before a CRL. Defence: number and thisUpdate only increase.
func TestAttack_CA_30_ClockSetBackBeforeCRL(t *testing.T) {
	h := home(t)

	// Entries show that the last hour has passed. Without them, an earlier test's jump would look like a clock that had run ahead.
	for range 8 {
		h.Advance(10 * time.Minute)
		h.Issue(t, h.Authority, csrtest.GoodWithNewKey("steady.lab.example"))
	}
	h.fresh(t)

	// A node whose clock is slow continues after the last CRL: what it revokes shows at once, and clients keep the CRL with
	// the later thisUpdate.
	for what, back := range map[string]time.Duration{"a year": 365 * 24 * time.Hour, "an hour": time.Hour, "a minute": time.Minute} {
		late := h.Another(t, "issuing", func() time.Time { return h.Now().Add(-back) }, h.DB.CA())
		was, _ := h.crl(t)
		c := h.Issue(t, h.Authority, csrtest.GoodWithNewKey("late.lab.example"))
		h.Revoke(t, c.Serial, ca.Superseded)
		if err := late.Publisher.FreshCRLs(t.Context()); err != nil {
			t.Fatalf("FreshCRLs on a node that is %s behind: %v", what, err)
		}

		l, entries := h.crl(t)
		if _, ok := entries[c.Serial]; !ok || !l.ThisUpdate.After(was.ThisUpdate) || l.ThisUpdate.After(h.Now()) ||
			!l.NextUpdate.After(h.Now()) {
			t.Errorf("%s: CRL of %v to %v after one of %v, listed: %t", what, l.ThisUpdate, l.NextUpdate, was.ThisUpdate, ok)
		}

		if signersLimit := h.Now().Add(ca.IssuingCRLValidity - back); back == time.Hour && l.NextUpdate.After(signersLimit) {
			t.Errorf("%s: nextUpdate is %v, and the node's signer allows only %v", what, l.NextUpdate, signersLimit)
		}
	}

	c := h.Issue(t, h.Authority, csrtest.GoodWithNewKey("lost.lab.example"))
	h.Revoke(t, c.Serial, ca.KeyCompromise) // a CRL is due

	// Storage itself refuses a number or a time that does not increase.
	before, _ := h.crl(t)
	issuing := h.spki(t, "issuing")
	for what, scope := range map[string]audit.CRLScope{
		"same number": {Number: before.Number.Uint64(), ThisUpdate: before.ThisUpdate.Add(time.Hour)},
		"same time":   {Number: before.Number.Uint64() + 9, ThisUpdate: before.ThisUpdate},
		"older":       {Number: before.Number.Uint64() - 1, ThisUpdate: before.ThisUpdate.Add(-time.Hour)},
	} {
		_, err := h.Ledger.Append(t.Context(), audit.Event(audit.OpConfig, nil), ca.BeginCRL{Issuer: issuing, Scope: scope})
		expect.ErrorIs(t, "beginning a CRL: "+what, err, audit.ErrConflict)
	}

	if err := h.Ledger.Write(t.Context(),
		ca.PutCRL{Issuer: issuing, Number: before.Number.Uint64() - 1, DER: []byte("old")}); !errors.Is(err, audit.ErrConflict) {
		t.Errorf("an older CRL over a newer one: %v", err)
	}

	h.fresh(t)
	after, entries := h.crl(t)
	if reason, ok := entries[c.Serial]; !ok || reason != int(ca.KeyCompromise) || after.Number.Cmp(before.Number) <= 0 ||
		!after.ThisUpdate.After(before.ThisUpdate) {
		t.Errorf("CRL %v after %v, entry %v", after.Number, before.Number, entries[c.Serial])
	}

	// Nothing changed: nothing is signed.
	h.Untouched(t, func() { h.fresh(t) })
}

// A host whose clock is up to five minutes slow accepts each CRL, complete or delta, of a root too; what was revoked since
// thisUpdate is listed too.
func TestCRLsAreDatedBack(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	h.Advance(10 * time.Second)
	h.Revoke(t, c.Serial, ca.Superseded)
	hooks(h.Authority).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{Delta: true}})
	defer hooks(h.Authority).Set("issuing", ca.IssuerSettings{})

	h.fresh(t)
	for _, k := range []struct {
		issuer string
		delta  bool
	}{{"root", false}, {"issuing", false}, {"issuing", true}} {
		p, err := h.Authority.Publisher.CRL(t.Context(), k.issuer, 0, k.delta)
		if err != nil {
			t.Fatal(err)
		}
		if back := h.Now().Sub(p.ThisUpdate); back < 5*time.Minute {
			t.Errorf("%+v is dated %v back", k, back)
		}
		if k.issuer == "root" || k.delta { // which has no more than the complete one
			continue
		}

		l := must(x509.ParseRevocationList(p.DER))
		i := slices.IndexFunc(l.RevokedCertificateEntries, func(e x509.RevocationListEntry) bool {
			return hex.EncodeToString(e.SerialNumber.Bytes()) == c.Serial
		})
		if i < 0 {
			t.Fatalf("%+v lacks the revoked certificate", k)
		}
		expect.Equal(t, "the date of the revocation", l.RevokedCertificateEntries[i].RevocationTime, l.ThisUpdate)
	}

	// A short validity keeps most of its time.
	hooks(h.Authority).Set("issuing", ca.IssuerSettings{CRL: ca.CRLSettings{Validity: certprofile.Duration(5 * time.Minute)}})
	h.Advance(24 * time.Hour)
	h.fresh(t)
	l, _ := h.crl(t)
	if left := l.NextUpdate.Sub(h.Now()); left < 3*time.Minute || h.Now().Sub(l.ThisUpdate) < time.Minute {
		t.Errorf("a CRL for five minutes is of %v and has %v left", l.ThisUpdate, left)
	}
	h.Untouched(t, func() { h.fresh(t) })
}

// A clock that had run ahead leaves CRLs from the future, which hosts refuse. They are replaced at once, with what was
// revoked before, even for a shard whose certificates all seemed to have expired.
func TestCRLFromTheFutureIsReplaced(t *testing.T) {
	for what, off := range map[string]time.Duration{"an hour": time.Hour, "a year": 365 * 24 * time.Hour} {
		t.Run(what, func(t *testing.T) {
			h := home(t)
			early, late := h.Issue(t, h.Authority, csrtest.Good()), h.Issue(t, h.Authority, csrtest.Good())
			h.Revoke(t, early.Serial, ca.Superseded)
			h.fresh(t)
			h.Advance(off)
			for range 2 { // the second leaves out what had expired at the first
				h.Revoke(t, h.Issue(t, h.Authority, csrtest.Good()).Serial, ca.Superseded)
				h.fresh(t)
			}

			wrong, _ := h.crl(t)
			h.Advance(-off)
			if wrong.ThisUpdate.Before(h.Now()) {
				t.Fatalf("a CRL of %v at %v", wrong.ThisUpdate, h.Now())
			}

			h.Revoke(t, late.Serial, ca.Superseded)
			repair := catest.BreakOn[ca.PutCRL](t, h.CA, audit.ErrUnavailable)
			expect.ErrorIs(t, "FreshCRLs while no CRL can be stored", h.Authority.Publisher.FreshCRLs(t.Context()), audit.ErrUnavailable)
			_, err := h.Authority.Publisher.FromFuture()
			expect.Error(t, "FromFuture while no CRL can be stored", err, "ahead of the clock, and cannot be replaced")

			repair()
			h.fresh(t)
			l, entries := h.crl(t)
			if l.Number.Cmp(wrong.Number) <= 0 || l.ThisUpdate.After(h.Now()) || l.NextUpdate.Before(h.Now()) {
				t.Errorf("CRL %v of %v after %v of %v, at %v", l.Number, l.ThisUpdate, wrong.Number, wrong.ThisUpdate, h.Now())
			}

			for _, c := range []*ca.Certificate{early, late} {
				if _, ok := entries[c.Serial]; !ok {
					t.Errorf("the CRL lacks %s", c.Serial)
				}
			}

			if notes, err := h.Authority.Publisher.FromFuture(); err != nil || len(notes) == 0 {
				t.Errorf("FromFuture = %q, %v; want a note about the replaced CRL", notes, err)
			}

			h.Untouched(t, func() { h.fresh(t) })
			h.Verify(t)
		})
	}
}

// Requirement (RFC 8555 §7.6, SHOULD): without a reason there is none in the CRL.
func TestKeyCompromiseReplacesReasonOnCRL(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, csrtest.GoodWithNewKey("lost.lab.example"))
	h.Revoke(t, c.Serial, ca.Unspecified)
	h.Advance(10 * time.Minute) // beyond the backdating of thisUpdate, so that the date is the exact one
	h.fresh(t)
	before, entries := h.crl(t)
	if r, ok := entries[c.Serial]; !ok || r != 0 {
		t.Fatalf("the certificate is listed: %t, with the reason %d; want it listed, with none", ok, r)
	}

	h.Revoke(t, c.Serial, ca.KeyCompromise)
	h.fresh(t)
	after, entries := h.crl(t)
	if entries[c.Serial] != int(ca.KeyCompromise) {
		t.Errorf("reason %d", entries[c.Serial])
	}

	at := func(l *x509.RevocationList) (at time.Time) {
		for _, e := range l.RevokedCertificateEntries {
			if hex.EncodeToString(e.SerialNumber.Bytes()) == c.Serial {
				at = e.RevocationTime
			}
		}
		return at
	}

	if !at(before).Equal(at(after)) {
		t.Errorf("its date moved from %v to %v", at(before), at(after))
	}
}

// A certificate whose done entry could not be written exists for nobody: the intent is an orphan and the serial is revoked. A
// certificate that was never signed is not.
func TestAttack_CA_32_OrphanIsRevoked(t *testing.T) {
	h := home(t)
	h.fresh(t)
	from := h.Ledger.Head().Size

	prepare := func() *ca.Prepared {
		p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}

	orphan := prepare()
	repair := catest.BreakOn[ca.PutCertificate](t, h.CA, audit.ErrConflict)
	mine := ca.PutSetting{Name: "done-" + orphan.Serial(), Value: []byte{1}}
	if c, err := h.Authority.Issue(t.Context(), orphan, ca.RowChanges{Done: []audit.RowChange{mine}}); c != nil ||
		!errors.Is(err, audit.ErrConflict) {
		t.Fatalf("Issue while its row cannot be written = %v, %v; want no certificate and ErrConflict", c, err)
	}

	repair()
	if _, err := h.DB.Setting(t.Context(), mine.Name); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("the caller's row is there: %v", err)
	}
	if _, err := h.Authority.Issue(t.Context(), orphan, ca.RowChanges{}); !errors.Is(err, ca.ErrSpent) {
		t.Errorf("issued again: %v", err)
	}

	// An intent that never reached an HSM: its serial is burned, not revoked.
	gone, cancel := context.WithCancel(t.Context())
	unsigned := prepare()
	repair = catest.BreakOn[ca.ReserveSerial](t, h.CA, audit.ErrUnavailable)
	h.Untouched(t, func() {
		if _, err := h.Authority.Issue(gone, unsigned, ca.RowChanges{}); !errors.Is(err, audit.ErrUnavailable) {
			t.Errorf("issued although the intent cannot be written: %v", err)
		}
	})

	repair()
	cancel()
	h.Untouched(t, func() {
		if _, err := h.Authority.Issue(gone, prepare(), ca.RowChanges{}); !errors.Is(err, context.Canceled) {
			t.Errorf("a client that is gone: %v", err)
		}
	})

	h.fresh(t)
	_, entries := h.crl(t)
	if _, ok := entries[orphan.Serial()]; !ok {
		t.Error("the orphan's serial is not on the CRL")
	}
	if _, ok := entries[unsigned.Serial()]; ok {
		t.Error("a serial that nobody signed is on the CRL")
	}

	if _, err := h.Authority.Inventory.Certificate(t.Context(), orphan.Serial()); !refusal.Is(err, refusal.NotFound) {
		t.Errorf("the orphan is a certificate: %v", err)
	}
	for serial, want := range map[string]string{orphan.Serial(): "is revoked", unsigned.Serial(): "revoke it by sending"} {
		_, err := h.Authority.Inventory.Certificate(t.Context(), serial)
		expect.Error(t, "a serial without a certificate", err, want)
	}
	if n := h.Leaves(t, from); n["certificate orphan"] != 1 || n["certificate intent"] != 1 || n["certificate done"] != 0 ||
		n["certificate failed"] != 0 {
		t.Errorf("leaves %v", n)
	}
	h.Verify(t)
}

// Run makes the CRL of a revocation at once, and of an orphan too.
func TestRunMakesCRLs(t *testing.T) {
	h := home(t)
	h.fresh(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	p, err := h.Authority.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
	if err != nil {
		t.Fatal(err)
	}

	made := make(chan string, 16)
	watch := func(pr audit.RowChange) error {
		if _, ok := pr.(ca.PutCRL); ok {
			select {
			case made <- "crl":
			default:
			}
		}
		return nil
	}
	h.DB.Fail.Store(&watch)

	stop := catest.Background(h.Authority.Publisher.Run)
	defer stop()

	listed := func(serial string) {
		t.Helper()
		for {
			await.Receive(t, "a CRL with "+serial, made)
			_ = h.Ledger.Write(t.Context()) // after the commit
			if _, entries := h.crl(t); func() bool { _, ok := entries[serial]; return ok }() {
				return
			}
		}
	}

	h.Advance(2 * time.Second)
	h.Revoke(t, c.Serial, ca.Superseded)
	listed(c.Serial)

	lose := func(pr audit.RowChange) error {
		if _, ok := pr.(ca.PutCertificate); ok {
			return audit.ErrConflict
		}
		return watch(pr)
	}

	h.Advance(2 * time.Second)
	h.DB.Fail.Store(&lose)
	defer h.DB.Fail.Store(nil)

	if _, err := h.Authority.Issue(t.Context(), p, ca.RowChanges{}); !errors.Is(err, audit.ErrConflict) {
		t.Fatalf("Issue while its row cannot be written = %v, want ErrConflict", err)
	}
	listed(p.Serial())
}

// failsOnce fails the first round of CRLs.
type failsOnce struct {
	*certificates.Reader
	hasFailed atomic.Bool
}

func (f *failsOnce) DueCRLs(ctx context.Context, now time.Time) ([]ca.CRLRecord, error) {
	if !f.hasFailed.Swap(true) {
		return nil, audit.ErrUnavailable
	}
	return f.Reader.DueCRLs(ctx, now)
}

// After a recovery the stored CRL lacks revocations that were published, so a server replaces it before it answers.
func TestFirstRoundReplacesTheCRLOfAnEarlierStart(t *testing.T) {
	h := home(t)
	h.fresh(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	h.Revoke(t, c.Serial, ca.Superseded)

	restarted := h.Another(t, "issuing", h.Now, &failsOnce{Reader: h.DB.CA()})
	stop := catest.Background(restarted.Publisher.Run)
	defer stop()
	restarted.Publisher.AwaitFirstRound(t.Context())

	_, entries := h.crl(t)
	_, listed := entries[c.Serial]
	expect.Equal(t, "the revocation is listed", listed, true)
}

// An issuer whose CRL the sweeper found wrong signs no certificates, not even one that was
// prepared before; it makes a new CRL and then continues.
func TestHaltedIssuer(t *testing.T) {
	h := home(t)
	h.fresh(t)
	a := h.Authority
	prepared, err := a.Prepare(t.Context(), ca.Request{Profile: "tls-server", CSR: csrtest.Good()})
	if err != nil {
		t.Fatal(err)
	}

	spki := sha256.Sum256(must(x509.ParseCertificate(must(a.Registry.IssuerCertificate("issuing")))).RawSubjectPublicKeyInfo)
	before, _ := h.crl(t)
	a.Publisher.Halt(spki, 0, "its CRL is wrong")
	defer a.Publisher.Halt(spki, 0, "")

	h.Refuses(t, "halted", func() error { return h.Prepare(csrtest.Good()) }, refusal.IssuerUnavailable)
	h.Refuses(t, "prepared before", func() error {
		_, err := a.Issue(context.Background(), prepared, ca.RowChanges{})
		return err
	}, refusal.IssuerUnavailable)
	h.fresh(t)
	if after, _ := h.crl(t); after.Number.Cmp(before.Number) <= 0 {
		t.Errorf("CRL %v after %v: no new one", after.Number, before.Number)
	}

	a.Publisher.Halt(spki, 0, "")
	h.Issue(t, a, csrtest.Good())
}
