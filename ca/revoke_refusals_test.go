package ca_test

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

func TestBulkRevocationChecksItsReasonFirst(t *testing.T) {
	h := home(t)
	ctx, revoker := t.Context(), h.Authority.Revoker
	r := revocation.BulkRequest{Reason: ca.CACompromise}

	h.Untouched(t, func() {
		for what, err := range map[string]error{
			"RevokeMany":  errorOf(revoker.RevokeMany(ctx, r, listOf())),
			"RevokeFound": errorOf(revoker.RevokeFound(ctx, r, ca.Query{})),
			"RevokeKey":   errorOf(revoker.RevokeKey(ctx, r, [32]byte{1})),
		} {
			expect.Error(t, what, err, "is for CA certificates")
		}
	})
}

func TestRevocationByKeyNamesWhatIsMalformed(t *testing.T) {
	revoker := home(t).Authority.Revoker
	malformed := errorOf(ca.ReadSerial("xyz")).Error()

	expect.Error(t, "an issuer", revoker.Revoke(t.Context(), revocation.Request{Issuer: "nobody", ByKey: true}), "there is no issuer")
	expect.Error(t, "a serial", revoker.Revoke(t.Context(), revocation.Request{Serial: "xyz", ByKey: true}), malformed)
}

// failureOf returns why a bulk revocation refuses its only serial.
func failureOf(t *testing.T, revoker *revocation.Revoker, r revocation.BulkRequest, serial string) error {
	t.Helper()
	result := must(revoker.RevokeMany(t.Context(), r, listOf(serial)))
	if len(result.Failed) != 1 {
		t.Fatalf("RevokeMany = %+v, want one failure", result)
	}
	return result.Failed[0].Err
}

func TestBulkRevocationSkipsWhatItMayNotOrCannotRevoke(t *testing.T) {
	h := home(t)
	row := ca.StoredCertificate{Done: 1, Issuer: h.spki(t, "issuing"), Serial: []byte{0xab}, DER: []byte{1}}
	namesake, bare, unloaded := row, row, row
	namesake.Issuer = h.spki(t, "limited")
	bare.DER = nil
	unloaded.Issuer = [32]byte{1}
	revokerOf := func(rows ...ca.StoredCertificate) *revocation.Revoker {
		return h.nodeWith(t, onlyCertificates(rows...)).Revoker
	}

	uncounted := revocation.BulkRequest{Counted: func(*ca.Certificate) error { return inject.ErrInjected }}
	expect.ErrorIs(t, "a certificate that is not counted", failureOf(t, revokerOf(row), uncounted, "ab"), inject.ErrInjected)
	expect.Error(t, "a serial of two issuers", failureOf(t, revokerOf(row, namesake), revocation.BulkRequest{}, "ab"), "each have")

	hidden := revocation.BulkRequest{May: func(*ca.Certificate) error { return refusal.New(refusal.NotFound, "serial", "only its serial") }}
	expect.Error(t, "a hidden certificate", failureOf(t, revokerOf(row), hidden, "ab"), "no certificate here has the serial")
	expect.Error(t, "a bare serial", failureOf(t, revokerOf(bare), hidden, "ab"), "only its serial")

	withoutDefault := h.nodeWith(t, onlyCertificates(unloaded), unreadableIssuer("issuing")).Revoker
	expect.Error(t, "an issuer that did not load", failureOf(t, withoutDefault, revocation.BulkRequest{}, "ab"), "could not be loaded")

	expect.Error(t, "a damaged row", errorOf(revokerOf(row).RevokeMany(t.Context(), revocation.BulkRequest{}, listOf("ab"))), unreadable)
}

// keptList returns the parameters of a vote on a list, which it stores as it is.
func (h *fixture) keptList(t *testing.T, item string) (*admin.Grant, admin.RevokeManyParameters) {
	list := revocation.ChosenList{Version: 1, Certificates: []string{item}}
	kept := must(h.Authority.Archive.Keep(t.Context(), "", nil, must(json.Marshal(list)), ""))
	digest := list.Digest()

	p := admin.RevokeManyParameters{Cause: "superseded", List: kept.Entry, Number: 1, Digest: hex.EncodeToString(digest[:])}
	return grantOf(quorum.RevokeManyAct(1, digest, p.Cause)), p
}

func TestChosenListMustNameIssuersAndSerials(t *testing.T) {
	h := home(t)
	for item, reason := range map[string]string{"nobody/ab": "there is no issuer", "issuing/xyz": errorOf(ca.ReadSerial("xyz")).Error()} {
		grant, parameters := h.keptList(t, item)
		expect.Error(t, item, errorOf(h.Authority.Revoker.RevokeChosen(t.Context(), grant, parameters)), reason)
	}
}

func TestSubordinateIsNotRevokedWithoutItsIssuer(t *testing.T) {
	h := home(t)
	root := h.madeUp("root", "root")
	root.Subordinates = []ca.PutSubordinate{{Name: "mesh", DER: h.madeUp("spare", "").DER}}
	a := h.nodeWith(t, onlyIssuers(root), issuerChangedBy("root", func(r *ca.IssuerRecord) { r.KeyName = "nothing" }))

	serial := must(a.Registry.Subordinates(t.Context()))[0].Serial()
	r := admin.RevokeIssuerParameters{Name: "mesh", Cause: "unspecified", Serials: []string{serial}}
	expect.Error(t, "RevokeSubordinate", a.Revoker.RevokeSubordinate(t.Context(), grantOf(r.Acts()...), r), "could not be loaded")
}

func TestRevocationsOfALostKeyAreNeverASuccess(t *testing.T) {
	h := home(t)
	lost := nodeWithLostKeys(t, h.CA, unreadableIssuer("root"))
	c := h.Issue(t, h.Authority, serverRequest().CSR)
	const noCRL = "no CRL can show it, because the key of issuing was lost"

	result := must(lost.Revoker.RevokeMany(t.Context(), revocation.BulkRequest{Reason: ca.Superseded}, listOf(c.HexSerial())))
	expect.Equal(t, "the number revoked", result.Revoked, 1)
	expect.Contains(t, "the warning", strings.Join(result.Unpublished, ""), noCRL)

	err := lost.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Superseded})
	expect.Error(t, "a second revocation", err, noCRL)
	expect.Equal(t, "WasRevoked", revocation.WasRevoked(err), true)
}

func TestArchivedCertificateWithoutRenewalsStaysARefusal(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, serverRequest().CSR)
	whileStoring[ca.RevokeSerial](t, h, func() error { return ca.ErrArchived })

	err := h.Authority.Revoker.Revoke(t.Context(), revocation.Request{Serial: c.Serial, Reason: ca.Unspecified})
	expect.ErrorIs(t, "Revoke", err, ca.ErrArchived)
}

// fullPage is a database whose first page of any list is full, and whose second page cannot be read.
type fullPage struct {
	ca.KeyRows
	ca.ChainRows
}

var errSecondPage = errors.New("the second page was asked for")

func (fullPage) CertificatesWithKey(_ context.Context, _ [32]byte, _ time.Time, after int64, limit int) ([]ca.StoredCertificate, error) {
	if after != math.MinInt64 {
		return nil, errSecondPage
	}
	return make([]ca.StoredCertificate, limit), nil
}

func (f fullPage) AllCertificatesWithKeys(ctx context.Context, _ [][32]byte, after int64, limit int) ([]ca.StoredCertificate, error) {
	return f.CertificatesWithKey(ctx, [32]byte{}, time.Time{}, after, limit)
}

func (fullPage) AccessEndings(_ context.Context, _ [32]byte, after []byte, _ time.Time, limit int) ([]ca.RevokedSerial, error) {
	if len(after) > 0 {
		return nil, errSecondPage
	}
	page := make([]ca.RevokedSerial, limit)
	page[limit-1].Serial = []byte{1}
	return page, nil
}

func TestFullPageIsFollowedByAnother(t *testing.T) {
	ctx := t.Context()
	revoker := home(t).nodeWith(t, onlyCertificates(), func(cfg *ca.Config) {
		rows := fullPage{KeyRows: cfg.Storage.Keys}
		cfg.Storage.Keys = rows
		cfg.Storage.Chains = rows
	}).Revoker
	key := [32]byte{1}

	var ofExposed error
	for _, err := range revoker.Exposed(ctx, key, time.Time{}) {
		ofExposed = err
	}
	for what, err := range map[string]error{
		"Exposed":     ofExposed,
		"CoverKey":    errorOf(revoker.CoverKey(ctx, revocation.Scope{Reason: ca.Superseded}, key)),
		"Cover":       errorOf(revoker.Cover(ctx, revocation.Scope{Reason: ca.KeyCompromise}, []*ca.Certificate{{Key: key}})),
		"RevokeOfKey": revoker.RevokeOfKey(ctx, key, func(string) bool { return false }),
		"Escaped":     errorOf(revoker.Escaped(ctx)),
	} {
		expect.ErrorIs(t, what, err, errSecondPage)
	}
}

func TestBulkRevocationReadsNoRowsForABrokenOrEmptyList(t *testing.T) {
	revoker := home(t).nodeWith(t, failing(audit.ErrUnavailable, "BySerials")).Revoker
	broken := func(yield func(string, error) bool) { yield("", inject.ErrInjected) }

	expect.ErrorIs(t, "a broken list", errorOf(revoker.RevokeMany(t.Context(), revocation.BulkRequest{}, broken)), inject.ErrInjected)
	expect.ErrorIs(t, "an empty list", errorOf(revoker.RevokeMany(t.Context(), revocation.BulkRequest{}, listOf())), nil)
}
