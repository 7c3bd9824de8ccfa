package dbstore

import (
	"context"
	"database/sql"
	"errors"
	"slices"

	"chancery/audit"
	"chancery/audit/archive"
	"chancery/dbstore/dbkey"
	"chancery/dbstore/protection"
)

var noKey archive.Key

// UnlockArchive lets a snapshot read archived personal data, whose keys are encrypted under the database secret. It must be called
// before anything is read. [Store.Protect] includes it.
func (s *Store) UnlockArchive(secret []byte) {
	s.db.wrappingKey = protection.NewSecret(secret).WrappingKey()
}

// storedKey is the key of an archive segment's personal data, as the database has it. Encrypted, it is as long as in clear. So SQLite never
// moves its row, and an erasure overwrites the only copy.
//
// Zeros are no key, whatever the tag. Encrypted zeros record that the key was lost with an earlier secret.
type storedKey struct {
	begins int64
	secret []byte // nil: the row is missing
	tag    []byte // empty: secret is in clear
}

const selectStoredKeys = "SELECT s.begins, k.secret, s.key_tag FROM archive_stretch s LEFT JOIN archive_key k ON k.begins = s.begins"

func wrapKey(wrapping *dbkey.Key, begins int64, key archive.Key) storedKey {
	wrapped, tag := wrapping.Wrap("archive_key", begins, key)
	return storedKey{begins: begins, secret: wrapped[:], tag: tag}
}

func (k storedKey) unwrap(wrapping *dbkey.Key) (archive.Key, archive.KeyState) {
	var stored archive.Key
	copy(stored[:], k.secret)
	if stored == noKey || len(k.tag) == 0 {
		return stored, archive.KeyKnown
	}

	key, ok := wrapping.Unwrap("archive_key", k.begins, stored, k.tag)
	switch {
	case !ok:
		return noKey, archive.KeyLocked
	case key == noKey:
		return noKey, archive.KeyLost
	}
	return key, archive.KeyKnown
}

// isForeign reports whether the result of unwrap shows a row that no node of a protected database has written.
func (k storedKey) isForeign(key archive.Key, state archive.KeyState) bool {
	inClear := key != noKey && len(k.tag) == 0
	return inClear || state == archive.KeyLocked
}

func (k storedKey) store(t *Tx) error {
	if err := t.CAS("UPDATE archive_stretch SET key_tag = ? WHERE begins = ?", k.tag, k.begins); err != nil {
		return err
	}
	return t.Put("INSERT INTO archive_key (begins, secret) VALUES (?, ?) ON CONFLICT (begins) DO UPDATE SET secret = excluded.secret",
		k.begins, k.secret)
}

// putArchiveKey stores a key in clear while the database is not protected, because other nodes may lack the secret.
func putArchiveKey(t *Tx, begins int64, key archive.Key) error {
	if key == noKey || !t.protected.head.Protected() {
		return storedKey{begins: begins, secret: key[:]}.store(t)
	}
	return wrapKey(t.s.db.wrappingKey, begins, key).store(t)
}

// hasArchiveKey reports whether a key still belongs to an archive segment. A statement cannot compare the keys, as it would show the key to
// the database.
func hasArchiveKey(t *Tx, begins int64, want archive.Key) (bool, error) {
	var k storedKey
	err := t.Row([]any{&k.begins, &k.secret, &k.tag}, selectStoredKeys+" WHERE s.begins = ?", begins)
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	key, state := k.unwrap(t.s.db.wrappingKey)
	return key == want && state != archive.KeyLocked, nil
}

func storedKeys(ctx context.Context, each eachRow) (all []storedKey, err error) {
	err = each(ctx, func(rows *sql.Rows) error {
		var k storedKey
		err := rows.Scan(&k.begins, &k.secret, &k.tag)
		all = append(all, k)
		return err
	}, selectStoredKeys)
	return all, err
}

// archiveKeysIntact reports whether each key is encrypted under the database secret. The verifier notices a key that is gone.
func archiveKeysIntact(ctx context.Context, snap *DB) (bool, error) {
	all, err := storedKeys(ctx, snap.Each)
	if err != nil {
		return false, err
	}

	for _, k := range all {
		if k.isForeign(k.unwrap(snap.wrappingKey)) {
			return false, nil
		}
	}
	return true, nil
}

// HasLockedArchive reports whether this node's secret fails to decrypt the key of some archived personal data.
func (s *Store) HasLockedArchive(ctx context.Context) (bool, error) {
	if s.db.unprotectable {
		return false, nil
	}
	all, err := storedKeys(ctx, s.db.Each)
	if err != nil {
		return false, err
	}

	return slices.ContainsFunc(all, func(k storedKey) bool {
		_, state := k.unwrap(s.db.wrappingKey)
		return state == archive.KeyLocked
	}), nil
}

// wrapArchiveKeys encrypts all keys under this node's secret. A key that it cannot read is overwritten as lost, because no erasure could
// reach its data any more.
func wrapArchiveKeys(t *Tx) error {
	all, err := storedKeys(t.ctx, t.eachStored)
	if err != nil {
		return err
	}

	wrapping := t.s.db.wrappingKey
	previous := t.s.db.protector.salvaged.secret.WrappingKey()
	for _, k := range all {
		key, state := k.unwrap(wrapping)
		if state == archive.KeyLocked {
			key, state = k.unwrap(previous)
		}
		if k.isForeign(key, state) && t.s.db.protector.salvaged.checks == checkTags {
			return NotAdopted("archive_key")
		}
		if key == noKey && state == archive.KeyKnown {
			continue
		}

		if err := wrapKey(wrapping, k.begins, key).store(t); err != nil {
			return err
		}
	}
	return nil
}
