package ca_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/internal/refusal"
	"chancery/test/kit/catest"
	"chancery/test/kit/csrtest"
	"chancery/test/kit/expect"
)

// A second restore from one manifest reuses no CRL number of the first restore or of the predecessor.
func TestNumbersBegin(t *testing.T) {
	now := time.Date(2026, 11, 25, 9, 0, 0, 0, time.UTC)
	first := revocation.NumbersBegin(42, now)
	for what, again := range map[string]uint64{
		"the same manifest, a minute later": revocation.NumbersBegin(42, now.Add(time.Minute)),
		"a restore of the restored":         revocation.NumbersBegin(first+1000, now.Add(time.Minute)),
		"with a clock that went back":       revocation.NumbersBegin(first+1000, now.AddDate(-9, 0, 0)),
	} {
		if again < first+1000 {
			t.Errorf("%s: CRL numbers begin at %d, the ones before at %d", what, again, first)
		}
	}

	if first < 1<<40 || first >= 1<<62 {
		t.Errorf("CRL numbers begin at %d", first)
	}
}

// What the predecessor ledger issued is revoked by the certificate itself, under the issuer that signed it and until it
// expires; nothing else is.
//
// Threat (HSMs and officers): Invented serials revoked after a restore. Defence: the certificate must be presented.
func TestRevokePredecessors(t *testing.T) {
	h := home(t)
	c := h.Issue(t, h.Authority, csrtest.Good())
	at := func(now func() time.Time, origin string) *catest.Node {
		a, err := catest.NewNode(t.Context(), ca.Config{
			Keys: h.HSM, Ledger: h.Ledger, Storage: h.Storage(catest.Forgetful{Reader: h.DB.CA()}), Issuer: "root", Now: now,
			Predecessor: origin,
		})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	const origin = "old.example/ledger/00"
	a := at(h.Now, origin)
	issuing, err := h.Authority.Registry.IssuerCertificate("issuing")
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(c.DER)
	if err != nil {
		t.Fatal(err)
	}
	// The name of our issuer, and its serial, signed by another key.
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	foreign, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: cert.SerialNumber, Subject: cert.Issuer, NotAfter: cert.NotAfter,
	}, &x509.Certificate{Subject: cert.Issuer}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	// The row of the certificate is missing in the transaction too; what would be carried is kept.
	stop := errors.New("stop")
	var carried ca.CarryRevocation
	fail := func(p audit.RowChange) error {
		switch p := p.(type) {
		case ca.RevokeSerial:
			return audit.ErrNotFound
		case ca.CarryRevocation:
			carried = p
			return stop
		}
		return nil
	}
	h.DB.Fail.Store(&fail)
	t.Cleanup(func() { h.DB.Fail.Store(nil) })
	ask := func(a *catest.Node, change func(*revocation.Request)) func() error {
		r := revocation.Request{Issuer: "issuing", Serial: c.Serial, Reason: ca.Superseded, Requester: "test", Certificate: c.DER}
		change(&r)
		return func() error { return a.Revoker.Revoke(context.Background(), r) }
	}
	as := func(*revocation.Request) {}
	late := at(func() time.Time { return cert.NotAfter.Add(time.Second) }, origin)
	for what, f := range map[string]func() error{
		"no certificate":       ask(a, func(r *revocation.Request) { r.Certificate = nil }),
		"no DER":               ask(a, func(r *revocation.Request) { r.Certificate = []byte{0x30} }),
		"an invented serial":   ask(a, func(r *revocation.Request) { r.Serial = "1234567890" }),
		"another issuer":       ask(a, func(r *revocation.Request) { r.Issuer = "root" }),
		"another's signature":  ask(a, func(r *revocation.Request) { r.Certificate = foreign }),
		"one that has expired": ask(late, as),
		"the certificate of a CA": ask(a, func(r *revocation.Request) {
			sub, _ := x509.ParseCertificate(issuing)
			r.Issuer, r.Serial, r.Certificate = "root", hex.EncodeToString(sub.SerialNumber.Bytes()), issuing
		}),
	} {
		h.Refuses(t, what, f, refusal.NotFound)
	}
	for what, der := range map[string][]byte{"a CA": issuing, "a stranger": foreign, "nothing": nil} {
		_, err := a.Inventory.CertificateByDER(t.Context(), der)
		expect.Error(t, "CertificateByDER of "+what, err, "this CA did not issue that certificate")
	}
	found, err := a.Inventory.CertificateByDER(t.Context(), c.DER)
	if err != nil {
		t.Fatalf("CertificateByDER of the predecessor's certificate: %v", err)
	}
	expect.Equal(t, "Predecessor", found.Predecessor, true)
	expect.Equal(t, "its issuer", found.Issuer, "issuing")
	expect.Equal(t, "its serial", found.Serial, c.Serial)
	spki := sha256.Sum256(must(x509.ParseCertificate(issuing)).RawSubjectPublicKeyInfo)
	for _, predecessor := range []string{origin, ""} { // "": an older database was rolled back
		carried = ca.CarryRevocation{}
		h.Untouched(t, func() {
			if err := ask(at(h.Now, predecessor), as)(); !errors.Is(err, stop) || carried.Issuer != spki ||
				!carried.NotAfter.Equal(cert.NotAfter) || carried.Reason != ca.Superseded {
				t.Errorf("predecessor %q: %+v %v", predecessor, carried, err)
			}
		})

		if found, err := at(h.Now, predecessor).Inventory.CertificateByDER(t.Context(), c.DER); err != nil ||
			found.Unrecorded != (predecessor == "") {
			t.Errorf("predecessor %q: %+v %v", predecessor, found, err)
		}
	}
}
