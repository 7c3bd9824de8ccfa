package sshca_test

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api/rbac"
	"chancery/audit"
	"chancery/sshca"
	"chancery/sshca/krl"
	"chancery/test/kit/expect"
)

func TestRevocationRefusesCallersOutOfScope(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	cert := f.signUser().Certificate
	serial := sshca.Serial(cert.Serial)

	for _, role := range []rbac.Assignment{
		{Role: rbac.Auditor}, {Role: rbac.RegistrationOfficer, Issuer: "ssh-host"}, {Role: rbac.RegistrationOfficer, Profile: "other"},
	} {
		by := officer(role)
		f.refuses("is listed for you", func() error { return errOf(f.RevokeSerial(ctx, by, serial, "")) })
		f.refuses("without limits", func() error { return errOf(f.RevokeCertificate(ctx, by, cert, "")) })
	}

	// A limited role covers only the certificates that are listed for it.
	by := officer(rbac.Assignment{Role: rbac.RegistrationOfficer, Issuer: "ssh-user"})
	sameSerial := *cert
	sameSerial.KeyId = "another"
	f.refuses("without limits", func() error { return errOf(f.RevokeCertificate(ctx, by, &sameSerial, "")) })
	f.refuses("without limits", func() error { return errOf(f.RevokeKey(ctx, by, ssh.FingerprintSHA256(cert.Key), "")) })
	f.refuses("without limits", func() error { return errOf(f.Import(ctx, by, listOf(cert.Key), "")) })

	must(f.RevokeCertificate(ctx, by, cert, ""))
	expect.Equal(t, "the state", must(f.Get(ctx, by, rbac.ReadCertificates, serial)).State(f.now), sshca.Revoked)
}

func TestListRefusesCallersOutOfScope(t *testing.T) {
	f := newFixture(t)
	query := sshca.Query{Serials: []sshca.Serial{sshca.Serial(f.signUser().Serial)}, Limit: 10}

	for role, want := range map[rbac.Assignment]int{
		{Role: rbac.RegistrationOfficer, Issuer: "ssh-user"}: 1,
		{Role: rbac.RegistrationOfficer, Issuer: "ssh-host"}: 0,
		{Role: rbac.Enroller}:                                0,
	} {
		list, _, err := f.List(t.Context(), officer(role), query)
		expect.ErrorIs(t, "List", err, nil)
		expect.Equal(t, fmt.Sprint("the number of certificates for ", role), len(list), want)
	}
}

func listOf(keys ...ssh.PublicKey) *krl.List {
	list := new(krl.List)
	for _, key := range keys {
		list.RevokeKey(sha256.Sum256(key.Marshal()))
	}
	return list
}

func TestRevocationRefusesCAKeyInUse(t *testing.T) {
	h := enrolledHost(t)
	caKey := h.cert.SignatureKey
	revoke := func() error { return errOf(h.RevokeKey(t.Context(), registrar, ssh.FingerprintSHA256(caKey), "")) }
	importList := func() error { return errOf(h.Import(t.Context(), registrar, listOf(h.cert.Key, caKey), "")) }

	h.refuses("disable or retire it first", revoke)
	h.refuses("disable or retire it first", importList)

	h.retireFirstHostKey()
	expect.ErrorIs(t, "importing a retired key", importList(), nil)
	expect.ErrorIs(t, "revoking a retired key", revoke(), nil)
}

// fixedRow is a storage that returns the same certificate for every serial.
type fixedRow struct {
	sshca.Storage
	row sshca.Certificate
}

func (s fixedRow) BySerial(context.Context, sshca.Serial) (sshca.Certificate, error) {
	return s.row, nil
}

func TestRevocationRefusesForgedCertificates(t *testing.T) {
	for name, forge := range map[string]func(*ssh.Certificate){
		"altered":    func(c *ssh.Certificate) { c.Key = newKey().PublicKey() },
		"another CA": func(c *ssh.Certificate) { check(c.SignCert(rand.Reader, newKey())) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			issued := f.signUser()
			forge(issued.Certificate)
			f.refuses("its signature is not", func() error {
				return errOf(f.RevokeCertificate(t.Context(), registrar, issued.Certificate, ""))
			})

			f.config.Storage = fixedRow{row: issued}
			_, err := sshca.New(f.config).Get(t.Context(), registrar, rbac.ReadCertificates, sshca.Serial(issued.Serial))
			expect.ErrorIs(t, "reading it from the database", err, audit.ErrTampered)
		})
	}
}

func TestKRLRefusesDamagedEntry(t *testing.T) {
	damaged := func(_ context.Context, _ uint64, _ int) ([]audit.StoredLeaf, error) {
		return []audit.StoredLeaf{{Bytes: []byte("damaged")}}, nil
	}
	expect.ErrorIs(t, "KRL", errOf(sshca.RevocationsIn(damaged).KRL(t.Context(), time.Now())), audit.ErrTampered)
}
