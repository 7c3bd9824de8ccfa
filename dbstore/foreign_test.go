package dbstore_test

import (
	"crypto/ed25519"
	"crypto/x509"
	"errors"
	"fmt"
	"math/big"
	"testing"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/certsearch"
	"chancery/test/kit/expect"
)

// Certificates of another CA keep the most complete data known, are counted when they are revoked, and no serial that was
// assigned here is mistaken for one of them.
func TestForeignRows(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	issuer := [32]byte{9}
	end := time.Now().UTC().Truncate(time.Second).AddDate(1, 0, 0)
	event := func(want error, p audit.RowChange) {
		t.Helper()
		if _, err := r.led.Append(ctx, audit.Event(audit.OpConfig, nil), p); !errors.Is(err, want) {
			t.Fatalf("%T: %v, want %v", p, err, want)
		}
	}

	put := func(c ca.ForeignCertificate) {
		r.write(nil, ca.PutForeign{
			Issuer: issuer, Certificates: []ca.ForeignCertificate{c},
			Rows: []ca.InventoryRow{{Issuer: issuer, Serial: c.Serial, NotAfter: c.NotAfter}},
		})
	}

	put(ca.ForeignCertificate{Serial: []byte{1}, NotAfter: end.AddDate(9, 0, 0)})
	put(ca.ForeignCertificate{Serial: []byte{1}, NotAfter: end, DER: []byte{0x30}})
	put(ca.ForeignCertificate{Serial: []byte{1}, NotAfter: end.AddDate(9, 0, 0)})
	put(ca.ForeignCertificate{Serial: []byte{2}, NotAfter: end})
	c, err := r.store.CA().Foreign(ctx, issuer, []byte{1})
	if err != nil {
		t.Fatalf("Foreign: %v", err)
	}
	expect.Equal(t, "Foreign: NotAfter", c.NotAfter, end)
	if len(c.DER) != 1 {
		t.Errorf("Foreign: got %d bytes of DER, want 1: %+v", len(c.DER), c.DER)
	}

	// For the second only the serial is known; both are found.
	for serial, ders := range map[byte]int{1: 1, 2: 0} {
		got, _, err := r.store.Inventory().
			Certificates(ctx, ca.Query{Limit: 5, At: end, Terms: []certsearch.Term{{Key: certsearch.BySerial, Octets: []byte{serial}}}})
		if err != nil {
			t.Fatalf("searching for serial %v: %v", serial, err)
		}
		if len(got) != 1 {
			t.Fatalf("searching for serial %v: got %d certificates, want 1: %+v", serial, len(got), got)
		}
		what := fmt.Sprintf("searching for serial %v", serial)
		expect.Equal(t, what+": Issuer", got[0].Issuer, issuer)
		if len(got[0].DER) != ders {
			t.Errorf("searching for serial %v: got %d bytes of DER, want %d: %+v", serial, len(got[0].DER), ders, got[0].DER)
		}
		expect.Equal(t, what+": Done", got[0].Done, 0)
		expect.Equal(t, what+": NotAfter", got[0].NotAfter, end)
	}

	if _, err := r.store.CA().Foreign(ctx, issuer, []byte{3}); !errors.Is(err, audit.ErrNotFound) {
		t.Errorf("a serial that nobody brought: %v", err)
	}

	revoke := ca.CarryRevocation{
		Issuer: issuer, Serial: []byte{1}, Reason: ca.Superseded, At: end.AddDate(-1, 0, 0), NotAfter: end, Foreign: true,
	}
	event(nil, revoke)
	event(audit.ErrExists, revoke)
	event(nil, ca.ReserveSerial{Issuer: issuer, Serial: []byte{5}, NotAfter: end})
	revoke.Serial = []byte{5}
	event(audit.ErrConflict, revoke)
	if n, err := r.store.CA().ForeignRevocations(ctx, issuer); n != 1 || err != nil {
		t.Errorf("ForeignRevocations = %d, %v; want 1", n, err)
	}

	event(nil, ca.PutRestoredIssuer{
		Name: "corp", SPKI: issuer, KeyName: "corp", Parent: "corp", DER: []byte{1}, CRLNumber: 42, CRLThis: end,
		Until: end, Adoption: &ca.Adoption{Points: []string{"http://a/b", "http://c/d"}},
	})

	all, err := r.store.CA().Issuers(ctx)
	if err != nil {
		t.Fatalf("Issuers: %v", err)
	}
	if len(all) != 1 || all[0].Adoption == nil {
		t.Fatalf("Issuers = %+v, want one that is adopted", all)
	}
	expect.Equal(t, "CRL number", all[0].CRLNumber, 42)
	expect.Equal(t, "number of distribution points", len(all[0].Adoption.Points), 2)
	expect.Equal(t, "number of certificates above it", len(all[0].Adoption.Above), 0)

	if at, err := r.store.CA().LastCertificate(ctx, issuer, 0, ""); err != nil || !at.Equal(end) {
		t.Errorf("nothing was issued here, but the last imported certificate expires at %v, %v; want %v", at, err, end)
	}

	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1)}
	root, err := x509.CreateCertificate(nil, tmpl, tmpl, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	renew := ca.PutRenewedIssuer{
		Issuer: issuer, Parent: "corp", DER: []byte{2}, Above: [][]byte{root},
		Was: ca.CrossCertificate{DER: []byte{1}, Above: [][]byte{root, root}},
	}
	event(nil, renew)
	event(audit.ErrConflict, renew) // another node was faster

	all, err = r.store.CA().Issuers(ctx)
	if err != nil {
		t.Fatalf("Issuers after the renewal: %v", err)
	}
	if len(all) != 1 {
		t.Fatalf("Issuers after the renewal: got %d issuers, want 1: %+v", len(all), all)
	}
	expect.Equal(t, "Issuers after the renewal: first byte of the certificate", all[0].DER[0], 2)
	expect.Equal(t, "Issuers after the renewal: CRLNumber", all[0].CRLNumber, 42)
	if len(all[0].Adoption.Above) != 1 {
		t.Errorf("Issuers after the renewal: got %d certificates above it, want 1: %+v",
			len(all[0].Adoption.Above), all[0].Adoption.Above)
	}
	if len(all[0].Adoption.Points) != 2 {
		t.Errorf("Issuers after the renewal: got %d distribution points, want 2: %+v",
			len(all[0].Adoption.Points), all[0].Adoption.Points)
	}
	if len(all[0].Cross) != 1 {
		t.Fatalf("Issuers after the renewal: got %d cross-certificates, want 1: %+v", len(all[0].Cross), all[0].Cross)
	}
	expect.Equal(t, "Issuers after the renewal: first byte of the cross-certificate", all[0].Cross[0].DER[0], 1)
	if len(all[0].Cross[0].Above) != 2 {
		t.Errorf("Issuers after the renewal: got %d certificates above the cross-certificate, want 2: %+v",
			len(all[0].Cross[0].Above), all[0].Cross[0].Above)
	}

	found := 0
	if err := r.store.CA().SerialsWithoutCertificate(ctx, func(of [32]byte, c ca.ForeignCertificate) error {
		if found++; of != issuer || (c.Revoked != nil) != (c.Serial[0] == 1) {
			t.Errorf("got %+v of issuer %x, want issuer %x and only serial 1 revoked", c, of, issuer)
		}
		return nil
	}); err != nil || found != 2 {
		t.Errorf("SerialsWithoutCertificate found %d, %v; want 2", found, err)
	}

	if err := r.store.ACME().ExportAccounts(ctx, func(acme.AccountExport) error { return nil }); err != nil {
		t.Error(err)
	}
}
