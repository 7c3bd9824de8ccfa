package certificates_test

import (
	"bytes"
	"crypto/x509"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/certificates"
	"chancery/dbstore/tables"
	"chancery/test/kit/expect"
)

func TestCertificateIsGoodUntilTheSecondOfItsExpiry(t *testing.T) {
	f := newProtected(t)
	ctx := t.Context()
	expect.Equal(t, "the last expiry without a certificate", must(f.CA().LastCertificate(ctx, issuer, 0, "")), time.Time{})

	c := f.issue(1)
	expect.Equal(t, "the last expiry", must(f.CA().LastCertificate(ctx, issuer, 0, "")), c.NotAfter)

	due := func(now time.Time) [][]byte { return must(f.CA().OCSPDue(ctx, issuer, 0, now, 9)).Serials }
	expect.Equal(t, "the OCSP responses that are due a second before", due(c.NotAfter.Add(-time.Second)), [][]byte{c.Serial})
	expect.Equal(t, "those that are due then", due(c.NotAfter), nil)
}

func TestRequestIsRememberedFromItsOwnSecondOn(t *testing.T) {
	f := newProtected(t)
	key := [32]byte{1}
	f.commit(ca.PutOnce{Key: key, Issuer: issuer, Serial: []byte{1}, At: f.now})

	expect.Equal(t, "the request", must(f.CA().Repeated(t.Context(), key, f.now)), &ca.Repeated{Issuer: issuer, Serial: []byte{1}})
	expect.ErrorIs(t, "a second later", errorOf(f.CA().Repeated(t.Context(), key, f.now.Add(time.Second))), audit.ErrNotFound)
}

func TestVerifierGetsTheIssuersOfRowsAndTheTableThatIsAhead(t *testing.T) {
	f := newProtected(t)
	ctx := t.Context()
	f.issue(1)
	below := ca.PutSubordinate{Issuer: issuer, Name: "below", DER: []byte{2}}
	f.commit(below)
	expect.Equal(t, "the subordinate CAs", must(f.CA().Issuers(ctx))[0].Subordinates, []ca.PutSubordinate{below})

	var issuers [][32]byte
	must(0, f.CA().Artefacts(ctx, 0, math.MaxInt64, func(a integrity.Artefact) error {
		issuers = append(issuers, a.Issuer)
		return nil
	}))
	expect.Equal(t, "the issuers of the certificates", issuers, [][32]byte{issuer})

	f.commit(ca.BlockKey{At: f.now})
	f.sql("UPDATE blocked_key SET leaf = 99")
	_, table, err := f.CA().Beyond(ctx, f.ledger.Head().Size)
	expect.ErrorIs(t, "Beyond", err, nil)
	expect.Equal(t, "the table with a row beyond the head", table, "blocked_key")
}

func TestImportedCertificateKeepsItsPlaceAndOnlyAForgedOneRaisesTheAlarm(t *testing.T) {
	f := newProtected(t)
	ctx, since := t.Context(), time.Now()
	c := f.reserve(1, x509.ExtKeyUsageClientAuth)
	put := must(ca.NewPutForeign(issuer,
		ca.ForeignCertificate{Serial: []byte{2}, NotAfter: c.NotAfter, DER: c.DER},
		ca.ForeignCertificate{Serial: []byte{3}, NotAfter: c.NotAfter}))

	f.commit(put)
	place := must(f.CA().Foreign(ctx, issuer, []byte{2})).Place
	f.commit(put)
	expect.Equal(t, "its place after a second import", must(f.CA().Foreign(ctx, issuer, []byte{2})).Place, place)
	expect.Equal(t, "the alarms", f.ForgedSince(since), nil)

	f.sql("UPDATE foreign_certificate SET not_after = 1")
	expect.ErrorIs(t, "a forged certificate", errorOf(f.CA().Foreign(ctx, issuer, []byte{2})), audit.ErrNotFound)
	expect.Equal(t, "the alarms after that", f.ForgedSince(since), []string{"foreign_certificate"})
}

func TestSerialIsRestoredOnlyWithItsIntentOrCertificate(t *testing.T) {
	f := newProtected(t)
	serials := certificates.TableSet(certificates.Cache{}).Restorable[1]

	for intent, want := range map[int64]bool{1: true, 99: false} {
		expect.Equal(t, "whether a serial belongs", must(serials.Belongs(t.Context(), f.DB(), dbstore.Row{"intent": intent})), want)
	}
}

// The next CRL may have been committed a moment ago.
func TestCRLCountsAsForgedOnlyAfterASecond(t *testing.T) {
	f := newProtected(t)
	f.sql("UPDATE crl SET der = 'x'")

	// The running audit log must share nothing with the bubble.
	store := must(tables.Open(t.Context(), f.url))
	defer store.Close()
	must(0, store.Protect(t.Context(), dbstore.Protection{Secret: bytes.Repeat([]byte{1}, 32)}))

	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		expect.ErrorIs(t, "CRLBytes", errorOf(store.CA().CRLBytes(t.Context(), issuer, 0, false)), audit.ErrTampered)
		expect.Equal(t, "the time that it has waited", time.Since(start).Round(time.Second), time.Second)
	})
}
