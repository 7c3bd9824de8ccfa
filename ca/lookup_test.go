package ca_test

import (
	"context"
	"crypto/x509"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
	"chancery/test/kit/inject"
)

// someCertificates is a database that has only these certificates.
type someCertificates struct {
	ca.CertificateRows
	rows []ca.StoredCertificate
}

func (s someCertificates) Certificate(_ context.Context, issuer [32]byte, serial []byte) (*ca.StoredCertificate, error) {
	for _, row := range s.rows {
		if row.Issuer == issuer && slices.Equal(row.Serial, serial) {
			return &row, nil
		}
	}
	return nil, audit.ErrNotFound
}

func (s someCertificates) BySerials(context.Context, [][32]byte, [][]byte) ([]ca.StoredCertificate, map[string]bool, error) {
	return s.rows, map[string]bool{}, nil
}

func onlyCertificates(rows ...ca.StoredCertificate) view {
	return func(cfg *ca.Config) { cfg.Storage.Certificates = someCertificates{cfg.Storage.Certificates, rows} }
}

func TestDigitsAreReadAsHexadecimalOrDecimalButNotBoth(t *testing.T) {
	h := home(t)
	hexadecimal := ca.StoredCertificate{Done: 1, Issuer: h.spki(t, "issuing"), Serial: []byte{0x77, 0x77}}
	decimal := ca.StoredCertificate{Done: 2, Issuer: h.spki(t, "issuing"), Serial: big.NewInt(7777).Bytes()}
	find := func(rows ...ca.StoredCertificate) (*ca.Certificate, error) {
		return h.nodeWith(t, onlyCertificates(rows...)).Inventory.Certificate(t.Context(), "7777")
	}

	expect.Equal(t, "the hexadecimal serial", must(find(hexadecimal)).Serial, "7777")
	expect.Equal(t, "the decimal serial", must(find(decimal)).Serial, "1e61")
	expect.Error(t, "both", errorOf(find(hexadecimal, decimal)), "two certificates match")
}

func TestMalformedInputOfALookupIsNamed(t *testing.T) {
	h := home(t)
	ctx, inventory := t.Context(), h.Authority.Inventory
	malformed := errorOf(ca.ReadSerial("xyz")).Error()

	expect.Error(t, "Missing", inventory.Missing("xyz"), malformed)
	expect.Error(t, "Evidence", errorOf(inventory.Evidence(ctx, &ca.Certificate{Issuer: "issuing", Serial: "xyz"})), malformed)
	expect.Error(t, "Issued", errorOf(inventory.Issued(ctx, []string{"xyz"})), `reading the serial "xyz"`)
	expect.Error(t, "SameKey", errorOf(inventory.SameKey(ctx, &ca.Certificate{DER: []byte{1}})), unreadable)
}

func TestSerialZeroIsNotLookedUp(t *testing.T) {
	h := home(t)
	request := must(x509.ParseCertificateRequest(csrtest.Good()))
	der := csrtest.NewExternalCA(h.Now()).Sign(request, func(c *x509.Certificate) { c.SerialNumber = big.NewInt(0) })

	_, err := h.nodeWith(t, failing(inject.ErrInjected, "Certificate")).Inventory.CertificateByDER(t.Context(), der)
	expect.Error(t, "CertificateByDER", err, "this CA did not issue that certificate")
}

func TestCertificatesWithoutRowsReportEachFault(t *testing.T) {
	h := home(t)
	var faults inject.Group
	a := h.nodeWith(t, withoutCertificates, pointsOf(&faults))
	endEntity := h.Issue(t, h.Authority, serverRequest().CSR).DER
	ofCA := must(a.Registry.IssuerCertificate("limited"))

	eachFault(t, &faults, "an end entity", func() error { return errorOf(a.Inventory.CertificateByDER(t.Context(), endEntity)) })
	err := faults.Each(t, "a CA", func() error { return errorOf(a.Inventory.CertificateByDER(t.Context(), ofCA)) })
	expect.Error(t, "a CA that is not revoked", err, "this CA did not issue that certificate")
}

func TestKeyIsCertifiedOnlyWithACertificate(t *testing.T) {
	h := home(t)
	c := must(x509.ParseCertificate(h.Issue(t, h.Authority, serverRequest().CSR).DER))
	expect.Equal(t, "the key of a certificate", must(h.Authority.Inventory.Certified(t.Context(), c.PublicKey)), true)
	expect.Equal(t, "a new key", must(h.Authority.Inventory.Certified(t.Context(), newCodeKey().Public())), false)

	withoutDatabase := h.nodeWith(t, failing(inject.ErrInjected, "CertificatesWithKey"))
	expect.Equal(t, "something that is no key", must(withoutDatabase.Inventory.Certified(t.Context(), "text")), false)
}

func TestIssuedListsTheOldestCertificateFirst(t *testing.T) {
	h := home(t)
	issuer := h.spki(t, "issuing")
	a := h.nodeWith(t, onlyCertificates(
		ca.StoredCertificate{Done: 9, Issuer: issuer, Serial: []byte{1}},
		ca.StoredCertificate{Done: 8, Issuer: issuer, Serial: []byte{2}},
	))

	expect.Equal(t, "the serials", serialsOf(must(a.Inventory.Issued(t.Context(), []string{"01", "02"}))), []string{"02", "01"})
}

// revokedChains is a database in which every chain has the same revocations.
type revokedChains struct {
	ca.ChainRows
	revoked []ca.RevokedSerial
}

func (r revokedChains) ChainRevocations(context.Context, string, time.Time) ([]ca.RevokedSerial, error) {
	return r.revoked, nil
}

func TestChainIsNotJudgedWithoutTheEntryOfItsRevocation(t *testing.T) {
	a := home(t).nodeWith(t, func(cfg *ca.Config) {
		cfg.Storage.Chains = revokedChains{revoked: []ca.RevokedSerial{{Serial: []byte{1}, Leaf: 1 << 40}}}
	})
	expect.Error(t, "RevokedInChain", errorOf(a.Inventory.RevokedInChain(t.Context(), "01")), "reading the revocation of 01")
}

func TestCertificateWithoutItsEntryIsTamperedWith(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, serverRequest().CSR)
	a := h.nodeWith(t, h.withUnreadableEntries(t, audit.ErrNotFound))
	expect.ErrorIs(t, "Evidence", errorOf(a.Inventory.Evidence(t.Context(), c)), audit.ErrTampered)
}

// archivedEvidence is a database whose first ten entries are archived. Each read of evidence takes the next of some outcomes.
type archivedEvidence struct {
	ca.CertificateRows
	outcomes chan func(context.Context) error
}

var storedFacts = audit.Evidence{{Name: "request", Value: "stored"}}

func (archivedEvidence) ArchivedEntries(context.Context) (uint64, error) { return 10, nil }

func (a *archivedEvidence) Evidence(ctx context.Context, _ [32]byte, _ []byte) ([]byte, error) {
	return storedFacts.Record(), (<-a.outcomes)(ctx)
}

func (a *archivedEvidence) next(outcomes ...func(context.Context) error) {
	a.outcomes = make(chan func(context.Context) error, len(outcomes))
	for _, outcome := range outcomes {
		a.outcomes <- outcome
	}
}

func returns(err error) func(context.Context) error {
	return func(context.Context) error { return err }
}

func TestLiveEvidenceIsTakenAsStoredOnlyIfItsEntryIsArchived(t *testing.T) {
	var rows archivedEvidence
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.Storage.Certificates = &rows })

	for _, c := range []struct {
		done         uint64
		second, want error
	}{{9, nil, nil}, {10, nil, archive.ErrUnreadable}, {9, inject.ErrInjected, inject.ErrInjected}} {
		rows.next(returns(archive.ErrUnreadable), returns(c.second))
		_, err := a.Inventory.LiveEvidence(t.Context(), &ca.Certificate{Issuer: "issuing", Serial: "01", Done: c.done})
		expect.ErrorIs(t, fmt.Sprint("LiveEvidence of entry ", c.done), err, c.want)
	}
}

func TestArchiveThatHangsIsNotAskedForAMinute(t *testing.T) {
	var rows archivedEvidence
	a := home(t).nodeWith(t, func(cfg *ca.Config) { cfg.Storage.Certificates = &rows })

	synctest.Test(t, func(t *testing.T) {
		var waits []string
		for _, step := range []struct {
			after    time.Duration
			outcomes []func(context.Context) error
		}{
			{0, []func(context.Context) error{catest.Hangs, returns(nil)}},
			{time.Minute - time.Second, []func(context.Context) error{returns(nil)}},
			{time.Second, []func(context.Context) error{catest.Hangs, returns(nil)}},
		} {
			time.Sleep(step.after)
			rows.next(step.outcomes...)
			begin := time.Now()

			evidence, err := a.Inventory.LiveEvidence(t.Context(), &ca.Certificate{Issuer: "issuing", Serial: "01", Done: 9})
			expect.ErrorIs(t, "LiveEvidence", err, nil)
			expect.Equal(t, "the evidence", evidence, storedFacts)
			waits = append(waits, time.Since(begin).String())
			synctest.Wait()
		}
		expect.Equal(t, "the waits", strings.Join(waits, " "), "3s 0s 3s")
	})
}

func TestImportedCertificateIsDescribedByItsBytes(t *testing.T) {
	h := home(t)
	cert := csrtest.NewExternalCA(h.Now()).Cert

	described := h.Authority.Registry.Describe(&ca.StoredCertificate{DER: cert.Raw})
	expect.Equal(t, "its key", described.Key, ca.KeyOf(cert))
	expect.Equal(t, "its start", described.NotBefore, cert.NotBefore)
}
