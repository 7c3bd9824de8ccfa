package sshca_test

import (
	"testing"

	"golang.org/x/crypto/ssh"

	"chancery/audit"
	"chancery/test/kit/expect"
)

func TestRevokedKeyIsBlockedForX509(t *testing.T) {
	f := newFixture(t)
	key := newKey().PublicKey()
	public := key.(ssh.CryptoPublicKey).CryptoPublicKey()

	_, err := f.config.Revocations.BlockedKey(t.Context(), public)
	expect.ErrorIs(t, "BlockedKey before the revocation", err, audit.ErrNotFound)

	must(f.RevokeKey(t.Context(), registrar, ssh.FingerprintSHA256(key), "stolen laptop"))

	blocked, err := f.config.Revocations.BlockedKey(t.Context(), public)
	if err != nil {
		t.Fatalf("BlockedKey after the revocation = %v, want the blocked key", err)
	}
	expect.Equal(t, "the reason", blocked.Reason, "revoked for SSH: stolen laptop")
}
