package dbstore_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"testing"
	"time"

	"chancery/audit"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/test/kit/expect"
)

// authority is a root with a CRL, as a predecessor would have it.
func authority(t *testing.T, revoked ...int64) (adopt.RestoredIssuer, [32]byte) {
	t.Helper()

	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	now := time.Now().UTC().Truncate(time.Second)
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Root"}, NotBefore: now, NotAfter: now.Add(time.Hour), IsCA: true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign, SubjectKeyId: []byte{1},
	}

	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, k.Public(), k)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}

	list := &x509.RevocationList{Number: big.NewInt(41), ThisUpdate: now, NextUpdate: now.Add(time.Hour)}
	for _, serial := range revoked {
		list.RevokedCertificateEntries = append(list.RevokedCertificateEntries,
			x509.RevocationListEntry{SerialNumber: big.NewInt(serial), RevocationTime: now, ReasonCode: int(ca.Superseded)})
	}

	crl, err := x509.CreateRevocationList(rand.Reader, list, cert, k)
	if err != nil {
		t.Fatal(err)
	}

	return adopt.RestoredIssuer{
		Name: "root", KeyName: "root", Parent: "root", DER: der, CRL: crl, CRLNumber: 42,
	}, sha256.Sum256(cert.RawSubjectPublicKeyInfo)
}

// An issuer comes over with the next range of CRL numbers and all that its last CRL holds.
func TestRestoreRows(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{
		Random: [32]byte{1}, Dev: true, Domain: "d.example", Previous: "old.example/ledger/00\n1\n\n", Acts: []string{"x"},
	}); err != nil {
		t.Fatal(err)
	}

	from := adopt.Predecessor{Origin: "old.example/ledger/00", Manifest: [32]byte{3}, Grant: [32]byte{4}}
	root, spki := authority(t, 7001, 7002)
	other, _ := authority(t)
	for what, c := range map[string]struct {
		change func(*adopt.RestoredIssuer)
		reason string
	}{
		"the CRL of another issuer":     {func(i *adopt.RestoredIssuer) { i.CRL = other.CRL }, "issuer root: its CRL: "},
		"a CRL beyond the last number":  {func(i *adopt.RestoredIssuer) { i.CRLNumber = 40 }, "the last one assigned is 40"},
		"a number without a next range": {func(i *adopt.RestoredIssuer) { i.CRLNumber = 1 << 62 }, "no room for another range"},
		"no parent":                     {func(i *adopt.RestoredIssuer) { i.Parent = "nobody" }, "is not listed before it"},
		"no certificate":                {func(i *adopt.RestoredIssuer) { i.DER = []byte{0x30} }, "issuer root: x509: "},
	} {
		t.Run(what, func(t *testing.T) {
			bad := root
			c.change(&bad)
			_, err := adopt.RestoreIssuers(ctx, r.led, from, []adopt.RestoredIssuer{bad})
			expect.Error(t, "RestoreIssuers", err, c.reason)
		})
	}

	if n, err := adopt.RestoreIssuers(ctx, r.led, from, []adopt.RestoredIssuer{root}); err != nil || n != 2 {
		t.Fatalf("RestoreIssuers carried %d revocations over, %v; want 2", n, err)
	}

	recs, err := r.store.CA().Issuers(ctx)
	if err != nil {
		t.Fatalf("Issuers: %v", err)
	}
	if len(recs) != 1 {
		t.Fatalf("Issuers: got %d issuers, want 1: %+v", len(recs), recs)
	}
	if recs[0].CRLNumber < uint64(time.Now().Add(-time.Hour).Unix())<<24 {
		t.Errorf("Issuers: CRLNumber is %v, want at least %v", recs[0].CRLNumber, uint64(time.Now().Add(-time.Hour).Unix())<<24)
	}
	expect.Equal(t, "Issuers: SPKI", recs[0].SPKI, spki)

	_, revoked, err := r.store.CA().Revocations(ctx, spki, 0, time.Now())
	if err != nil {
		t.Fatalf("Revocations: %v", err)
	}
	if len(revoked) != 2 {
		t.Fatalf("Revocations: got %d revocations, want 2: %+v", len(revoked), revoked)
	}
	expect.Equal(t, "Revocations: Reason", revoked[0].Reason, ca.Superseded)
}
