package audit_test

import (
	"testing"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/test/kit/expect"
)

// adopt protects the database with a secret. previous may be empty.
func (b *bench) adopt(secret, previous string) {
	b.with = dbstore.Protection{Secret: []byte(secret), AsItIs: true}
	b.restart()
	if previous != "" {
		must(0, b.db.Salvage(b.Context(), []byte(previous), protection.Position{}))
	}
	must(0, b.db.Adopt(b.Context(), b.ledger, "a test"))
	expect.Equal(b, "damaged tables", len(must(b.db.Damaged(b.Context()))), 0)
}

func (b *bench) hasKeyInClear() bool {
	key := must(b.db.History().SegmentAt(b.Context(), 0)).Personal.Key
	return len(must(b.db.DB().Numbers(b.Context(), "SELECT begins FROM archive_key WHERE secret = ?", key[:]))) > 0
}

func (b *bench) eraseAddress(address string) int {
	return must(b.ledger.Erase(b.Context(), audit.OpeningsOf(address), "asked", "test", ""))
}

// withArchivedAddresses returns a ledger that has archived two addresses, and has then got the secret "first".
func withArchivedAddresses(t *testing.T) *bench {
	b := newLedger(t)
	b.withArchive()
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.7"})
	b.appended(audit.Private{Tag: audit.TagAddress, Value: "192.0.2.8"})
	b.fill(130)
	b.archiveAll()

	expect.Equal(t, "in clear without a secret", b.hasKeyInClear(), true)
	b.adopt("first", "")
	expect.Equal(t, "in clear with one", b.hasKeyInClear(), false)
	return b
}

func TestArchiveKeySurvivesAnErasureAndANewSecret(t *testing.T) {
	b := withArchivedAddresses(t)
	expect.Equal(t, "erased", b.eraseAddress("192.0.2.7"), 1)
	b.archiveAll()
	expect.Equal(t, "the next key is in clear", b.hasKeyInClear(), false)

	opened := must(b.verify()).Opened
	b.adopt("second", "first")
	expect.Equal(t, "values after a change of the secret", must(b.verify()).Opened, opened)

	b.with.Secret = nil
	expect.Equal(t, "entries that a verifier without the secret passes over", must(b.verify()).Keyless, 256)
	expect.Equal(t, "erased", b.eraseAddress("192.0.2.8"), 1)
}

func TestLostSecretTakesOnlyArchivedPersonalData(t *testing.T) {
	b := withArchivedAddresses(t)
	expect.Equal(t, "locked under its own secret", must(b.db.HasLockedArchive(t.Context())), false)
	b.with.Secret = []byte("second")
	b.restart()
	expect.Equal(t, "locked under another", must(b.db.HasLockedArchive(t.Context())), true)

	b.adopt("second", "")
	b.adopt("third", "second")

	expect.Equal(t, "erased", b.eraseAddress("192.0.2.7"), 0)
	b.archiveAll()
	expect.Equal(t, "entries without their key", must(b.verify()).Keyless, 256)
}

func TestChangedArchiveKeyIsNamed(t *testing.T) {
	onlySQLite(t)
	b := withArchivedAddresses(t)
	b.exec("UPDATE archive_key SET secret = randomblob(32)")

	expect.Equal(t, "damaged tables", must(b.db.Damaged(t.Context())), []string{"archive_key"})
	_, err := b.ledger.Erase(t.Context(), audit.OpeningsOf("192.0.2.7"), "asked", "test", "")
	expect.ErrorIs(t, "an erasure", err, archive.ErrLocked)
}
