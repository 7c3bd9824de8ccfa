package dbstore_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"math"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/sshca"
	"chancery/test/kit/expect"
)

func TestSSHRevocationsCannotBeHidden(t *testing.T) {
	r := newForgeryRoom(t, false)
	revocation := func(letter string) sshca.Revocation {
		return sshca.Revocation{Key: "SHA256:" + strings.Repeat(letter, 43), At: r.now, By: "officer:ada"}
	}
	wantRevoked := func(want ...sshca.Revocation) {
		t.Helper()
		got, err := sshca.RevocationsIn(r.store.SSHCertificates().Revocations).All(t.Context(), r.now)
		r.succeed(err)
		expect.Equal(t, "the revocations", got, want)
	}

	// An earlier release writes only the entry.
	_, err := r.led.Append(t.Context(), revocation("A").Entry())
	r.succeed(err)
	wantRevoked(revocation("A"))

	r.upgrade()
	r.succeed(sshca.NewRevocations(r.led, r.store.SSHCertificates().Revocations).Add(t.Context(), revocation("E")))
	r.wantDamaged()

	const hide = "UPDATE ledger_leaf SET kind = 1 WHERE idx IN (SELECT entry FROM ssh_revocation)"
	if r.store.DB().Postgres() {
		r.sql("ALTER TABLE ledger_leaf DISABLE TRIGGER USER", "GRANT UPDATE ON ledger_leaf TO CURRENT_USER", hide,
			"ALTER TABLE ledger_leaf ENABLE TRIGGER USER", "REVOKE UPDATE ON ledger_leaf FROM CURRENT_USER")
	} else {
		r.sql("DROP TRIGGER ledger_leaf_keep_u", hide)
	}

	for _, change := range []string{
		"INSERT INTO ssh_revocation VALUES (99, 'x')", "UPDATE ssh_revocation SET leaf = 'x'", "DELETE FROM ssh_revocation",
	} {
		r.sql(change)
		r.restart()
		wantRevoked(revocation("A"), revocation("E"))
		r.wantDamaged("ssh_revocation")
	}
}

func TestSSHChangedCertificatesAreRefused(t *testing.T) {
	r := newForgeryRoom(t, false)
	signer, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	r.succeed(err)
	put := func(serial uint64) {
		cert := &ssh.Certificate{Key: signer.PublicKey(), Serial: serial, CertType: ssh.HostCert, ValidPrincipals: []string{"www"}}
		r.succeed(cert.SignCert(rand.Reader, signer))
		r.write(nil, sshca.PutCertificate{Certificate: sshca.Certificate{Certificate: cert, Entry: serial}})
	}

	put(1)
	r.upgrade()
	put(2)
	r.wantDamaged()

	putBack := r.keep("ssh_certificate")
	for _, change := range []string{
		"ca = 'x'", "role = 'x'", "issuer = 'x'", "requester = 'x'", "evidence = 'x'", "entry = 9", "ends = 1", "certificate = 'x'",
		"tag = NULL", "tag = (SELECT tag FROM ssh_certificate WHERE serial = 1)",
	} {
		r.sql("UPDATE ssh_certificate SET " + change + " WHERE serial = 2")
		_, err := r.store.SSHCertificates().BySerial(t.Context(), 2)
		expect.Error(t, "BySerial after "+change, err, "ssh_certificate")

		found, err := r.store.SSHCertificates().Find(t.Context(), sshca.Query{Before: math.MaxInt64, Limit: 1})
		r.succeed(err)
		if len(found) != 1 || found[0].Serial != 1 {
			t.Errorf("Find after %s = %v, want the other certificate", change, found)
		}

		r.wantDamaged("ssh_certificate")
		putBack()
	}
}
