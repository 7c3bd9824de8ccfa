package dbstore_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"fmt"
	"math"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/api/rbac"
	"chancery/sshca"
)

func TestSSHCertificatesAreFoundAndSwept(t *testing.T) {
	r := newACMERoom(t)
	signer, _ := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	day := func(n int) time.Time { return now.AddDate(0, 0, n) }
	put := func(serial uint64, certType uint32, principal string, from int) {
		t.Helper()

		c := sshca.Certificate{Role: "default", Issuer: fmt.Sprint("key-", certType), Requester: "officer:Ada", Entry: serial,
			Certificate: &ssh.Certificate{
				Key: signer.PublicKey(), Serial: serial, CertType: certType, ValidPrincipals: []string{principal},
				ValidAfter: uint64(day(from).Unix()), ValidBefore: uint64(day(from + 30).Unix()),
			}}
		if err := c.SignCert(rand.Reader, signer); err != nil {
			t.Fatal(err)
		}
		if err := r.led.Write(t.Context(), sshca.PutCertificate{Certificate: c}); err != nil {
			t.Fatal(err)
		}
	}

	expect := func(q sshca.Query, want string) {
		t.Helper()

		q.Before, q.Limit = math.MaxInt64, 9
		found, err := r.store.SSHCertificates().Find(t.Context(), q)
		var serials []uint64
		for _, c := range found {
			serials = append(serials, c.Serial)
		}
		if fmt.Sprint(serials) != want || err != nil {
			t.Errorf("%+v finds %v, %v; want %s", q, serials, err, want)
		}
	}

	put(1, ssh.UserCert, "gone", -440)
	put(2, ssh.UserCert, "a_b", -25)
	put(3, ssh.HostCert, "renewed", -25)
	put(4, ssh.HostCert, "late", -25)
	put(5, ssh.HostCert, "renewed", -10)

	for text, want := range map[string]string{
		"ADA": "[5 4 3 2 1]", "_": "[2]", "%": "[]", "4": "[4]", "0x4": "[4]", "\x00": "[]",
		ssh.FingerprintSHA256(signer.PublicKey())[7:17]: "[5 4 3 2 1]",
	} {
		expect(sshca.Query{Text: text}, want)
	}

	expect(sshca.Query{EndsAfter: now, EndsBefore: day(7)}, "[4 2]")
	expect(sshca.Query{Type: sshca.Host, OverdueAt: now}, "[4]")
	expect(sshca.Query{Within: []rbac.Resource{{Issuer: "key-1"}, {Issuer: "key-2", Profile: "other"}}}, "[2 1]")

	put(16, ssh.UserCert, "sweeps", 0)
	expect(sshca.Query{Type: sshca.User}, "[16 2]")
	put(32, ssh.UserCert, "a-year-ahead", 366)
	expect(sshca.Query{}, "[32 16 5 4 3 2]")
}
