package ca_test

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"database/sql"
	"encoding/hex"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/crlentry"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

const month = 30 * 24 * time.Hour

// codeKey is a key for code, which the CA certifies and renews like one in its HSMs.
type codeKey struct{ public *ecdsa.PublicKey }

func newCodeKey() codeKey {
	return codeKey{&must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)).PublicKey}
}

func (k codeKey) Name() string             { return fmt.Sprintf("code-%.4x", k.SPKIHash()) }
func (k codeKey) Purpose() audit.Purpose   { return audit.PurposeCode }
func (k codeKey) Algorithm() string        { return "P-256" }
func (k codeKey) Public() crypto.PublicKey { return k.public }
func (k codeKey) SPKI() []byte             { return must(x509.MarshalPKIXPublicKey(k.public)) }
func (k codeKey) SPKIHash() [32]byte       { return sha256.Sum256(k.SPKI()) }

func (k codeKey) certificate(t *testing.T, a *catest.Node) *ca.Certificate {
	t.Helper()
	c, err := a.CertificateOfOwnKey(t.Context(), "parted", k, "code-signing")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// entryOf returns the entry of a certificate on the fresh CRL of its shard, or nil.
func (h *fixture) entryOf(t *testing.T, a *catest.Node, c *ca.Certificate, delta bool) *x509.RevocationListEntry {
	t.Helper()
	h.FreshCRLs(t, a)
	l, _ := list(t, a, shardOf(c), delta)
	if h.Now().After(l.NextUpdate) {
		t.Fatalf("the CRL of shard %d ended at %v; it is %v", shardOf(c), l.NextUpdate, h.Now())
	}

	for _, e := range l.RevokedCertificateEntries {
		if hex.EncodeToString(e.SerialNumber.Bytes()) == c.Serial {
			return &e
		}
	}
	return nil
}

// expectSince checks both dates on the complete and on the delta CRL.
func (h *fixture) expectSince(t *testing.T, a *catest.Node, c *ca.Certificate, want time.Time) {
	t.Helper()
	for _, delta := range []bool{false, true} {
		e := h.entryOf(t, a, c, delta)
		if e == nil {
			t.Fatalf("the CRL (delta: %t) lacks %s", delta, c.Serial)
		}

		invalid := crlentry.InvalidityDate(e.Extensions)
		if ca.Reason(e.ReasonCode) != ca.KeyCompromise || !e.RevocationTime.Equal(want) || !invalid.Equal(want) {
			t.Errorf("the CRL (delta: %t) has reason %d, date %v and invalidity date %v; want keyCompromise and %v for both",
				delta, e.ReasonCode, e.RevocationTime, invalid, want)
		}
	}
}

func compromise(t *testing.T, a *catest.Node, c *ca.Certificate, since time.Time) error {
	t.Helper()
	return a.Revoker.Revoke(t.Context(), revocation.Request{Issuer: c.Issuer, Serial: c.Serial, Reason: ca.KeyCompromise, Since: since})
}

func (h *fixture) ago(d time.Duration) time.Time { return h.Now().Add(-d).UTC().Truncate(time.Second) }

func TestCompromiseDateOnlyMovesBack(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{Delta: true})
	c := newCodeKey().certificate(t, a)

	expect.Outcome(t, "a compromise without a date", compromise(t, a, c, time.Time{}), "")
	if e := h.entryOf(t, a, c, false); e == nil || !crlentry.InvalidityDate(e.Extensions).IsZero() {
		t.Fatalf("the entry of a compromise without a date = %+v, want one without an invalidity date", e)
	}

	first, earlier := h.ago(time.Hour), h.ago(48*time.Hour)
	expect.Outcome(t, "dating it", compromise(t, a, c, first), "")
	h.expectSince(t, a, c, first)
	expect.Outcome(t, "an earlier date", compromise(t, a, c, earlier), "")

	// Another node finds the date in the database.
	other := h.Another(t, "parted", h.Now, h.DB.CA())
	for name, since := range map[string]time.Time{"the same date": earlier, "a later date": first, "no date": {}} {
		h.Refuses(t, name, func() error { return compromise(t, other, c, since) }, refusal.AlreadyRevoked)
	}
	h.expectSince(t, a, c, earlier)
	h.Verify(t)
}

// A date after an earlier revocation would make the signatures between the two valid again.
func TestCompromiseDoesNotPostponeARevocation(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{Delta: true})
	c := newCodeKey().certificate(t, a)
	expect.Outcome(t, "superseding", a.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded}), "")
	superseded := h.entryOf(t, a, c, false).RevocationTime

	h.Advance(time.Hour)
	expect.Outcome(t, "a later compromise", compromise(t, a, c, h.ago(time.Minute)), "")
	h.expectSince(t, a, c, superseded)
	h.Verify(t)
}

func TestDateReachesAnExpiredCertificateOfTheSameCompromise(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{})
	key := newCodeKey()
	c := key.certificate(t, a)
	exposed := func(since time.Time) (n int) {
		for _, err := range a.Revoker.Exposed(t.Context(), key.SPKIHash(), since) {
			expect.Outcome(t, "Exposed", err, "")
			n++
		}
		return n
	}

	h.Advance(c.NotAfter.Sub(h.Now()) + month)
	since := h.ago(time.Hour)
	expect.Equal(t, "the certificates while none is revoked", exposed(since), 0)

	expect.Outcome(t, "a compromise without a date", compromise(t, a, c, time.Time{}), "")
	expect.Equal(t, "the certificates that wait for the date", exposed(since), 1)
	expect.Outcome(t, "dating it", compromise(t, a, c, since), "")

	h.Advance(month)
	expect.Equal(t, "the certificates of a later compromise", exposed(h.ago(time.Hour)), 0)
}

func TestCompromiseDateIsChecked(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{})
	c := newCodeKey().certificate(t, a)

	h.Refuses(t, "a date in the future", func() error { return compromise(t, a, c, h.ago(-time.Minute)) }, refusal.Invalid)
	h.Refuses(t, "a date that no CRL may have", func() error { return compromise(t, a, c, time.Unix(1, 0)) }, refusal.Invalid)
	h.Refuses(t, "a date for another reason", func() error {
		return a.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded, Since: h.ago(time.Hour)})
	}, refusal.Invalid)
}

// The certificate before a renewal is still valid, and must not let the key go on.
func TestCompromisedKeyStopsSigning(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{})
	key := newCodeKey()
	first := key.certificate(t, a)
	h.Advance(9 * month)
	renewed := key.certificate(t, a)
	if renewed.Serial == first.Serial {
		t.Fatal("the certificate was not renewed")
	}

	expect.Outcome(t, "the compromise", compromise(t, a, renewed, time.Time{}), "")
	_, err := a.CertificateOfOwnKey(t.Context(), "parted", key, "code-signing")
	expect.Error(t, "asking for the key's certificate", err, "the key has been blocked")
}

func TestCompromiseReachesEarlierCertificates(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{Delta: true})
	key := newCodeKey()
	var all []*ca.Certificate // from the months 0, 9, 18 and 27, each for twelve
	for range 4 {
		all = append(all, key.certificate(t, a))
		h.Advance(9 * month)
	}
	before, expired, superseded, newest := all[0], all[1], all[2], all[3]
	err := a.Revoker.Revoke(t.Context(), revocation.Request{Serial: superseded.Serial, Reason: ca.Superseded})
	expect.Outcome(t, "superseding", err, "")
	h.FreshCRLs(t, a)

	since := before.NotAfter.Add(month)
	serials := func(yield func(string, error) bool) { yield(newest.Serial, nil) }
	result, err := a.Revoker.RevokeMany(t.Context(), revocation.BulkRequest{Reason: ca.KeyCompromise, Since: since}, serials)
	if err != nil || result.Revoked != 3 || result.Already != 0 {
		t.Fatalf("RevokeMany = %+v, %v; want 3 revoked", result, err)
	}
	for _, c := range []*ca.Certificate{expired, superseded, newest} {
		h.expectSince(t, a, c, since)
	}
	if e := h.entryOf(t, a, before, false); e != nil {
		t.Errorf("the certificate that expired before the compromise is revoked: %+v", e)
	}
	h.Verify(t)
}

func TestSignersStayOnTheCRLForTenYears(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{ShardSize: 3})
	for range 3 { // shard 0 never ends
		h.Issue(t, a, csrtest.Good())
	}
	h.FreshCRLs(t, a)

	revoked, late := newCodeKey().certificate(t, a), newCodeKey().certificate(t, a)
	server := h.Issue(t, a, csrtest.Good())
	for _, c := range []*ca.Certificate{revoked, server} {
		expect.Outcome(t, "revoking", a.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded}), "")
	}
	h.FreshCRLs(t, a)
	expect.Equal(t, "the shard after the full one", shardOf(h.Issue(t, a, csrtest.Good())), shardOf(revoked)+1)

	// A serial leaves with the second CRL after its time, and a closed shard ends with the third.
	travel := func(to time.Time) {
		h.Advance(to.Sub(h.Now()))
		for range 3 {
			h.Advance(48 * time.Hour)
			h.FreshCRLs(t, a)
		}
	}

	travel(revoked.NotAfter.AddDate(9, 11, 0))
	if h.entryOf(t, a, revoked, false) == nil || h.entryOf(t, a, server, false) != nil {
		t.Error("after nearly ten years the CRL must list the certificate for code, and not that of the server")
	}
	expect.Outcome(t, "revoking a certificate long after its end", compromise(t, a, late, late.NotBefore), "")
	if h.entryOf(t, a, late, false) == nil {
		t.Error("the CRL lacks the certificate that was revoked after its end")
	}
	h.Verify(t)

	travel(revoked.NotAfter.AddDate(10, 1, 0))
	if last, _ := list(t, a, shardOf(revoked), false); h.Now().Before(last.NextUpdate) {
		t.Errorf("after ten years the closed shard has a CRL until %v; want it ended", last.NextUpdate)
	}
	h.Verify(t)
}

// A person who can write to the database must not be able to shorten a recall unnoticed.
func TestAttack_CompromiseIsChangedInTheDatabase(t *testing.T) {
	h := &fixture{catest.New(t)}
	a := h.parted(t, ca.CRLSettings{})
	c := newCodeKey().certificate(t, a)
	expect.Outcome(t, "the compromise", compromise(t, a, c, h.ago(time.Hour)), "")
	h.FreshCRLs(t, a)

	db := must(sql.Open("sqlite3", filepath.Join(h.Dir, "chancery.db")))
	defer db.Close()

	for column, by := range map[string]int{"compromised_at": 60, "listed_until": -60} {
		must(db.ExecContext(t.Context(), fmt.Sprintf("UPDATE revocation SET %[1]s = %[1]s + ?", column), by))
		journal := must(os.Open(filepath.Join(h.Dir, "ledger.journal")))
		_, err := integrity.Ledger(t.Context(), h.DB.VerifySource(), journal)
		journal.Close()
		expect.Error(t, "verifying with another "+column, err, "does not match")
		must(db.ExecContext(t.Context(), fmt.Sprintf("UPDATE revocation SET %[1]s = %[1]s - ?", column), by))
	}
	h.Verify(t)
}
