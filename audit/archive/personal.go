package archive

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"time"

	"chancery/audit"
)

// Place says where the openings of a segment are. The database stores the numbers.
type Place uint8

// The places, in the order in which openings move.
const (
	InDatabase Place = 0
	InBoth     Place = 1 // the copy in the archive counts, and the rows are being deleted
	InArchive  Place = 2
)

// Key encrypts the openings of one segment with AES-256-GCM. The zero value means that the segment has none.
type Key [32]byte

// KeyState says whether the [Key] of a segment could be read. The database keeps it encrypted under its secret.
type KeyState uint8

// The states of a key. Unless it is known, it is zero.
const (
	KeyKnown  KeyState = iota
	KeyLocked          // the reader lacks the database secret, or the row was changed
	KeyLost            // the database has continued without the secret, so the openings are gone for good
)

// Personal is the state of the openings of a segment.
type Personal struct {
	Place    Place
	Key      Key // unless the openings are InDatabase
	KeyState KeyState
	Until    time.Time // when the first retention in the copy expires
	Revision int64     // counts the erasures in the segment
}

// file returns the file that the key encrypts. Its name is derived from the key, so a new key never overwrites an older copy.
func (k Key) file(r Record) file {
	name := audit.Digest("archive-personal", k[:])
	return file{fmt.Sprintf("%s/personal-%x.bin", r.Folder, name[:16]), "personal data of " + r.String(), r.From}
}

func (k Key) aead() (cipher.AEAD, error) {
	block, err := aes.NewCipher(k[:])
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

// WritePersonal stores the openings of a segment under a new key, and reads them back.
func (a *Archive) WritePersonal(ctx context.Context, s Segment, all []audit.StoredOpenings) (Personal, error) {
	p := Personal{Place: InBoth, Revision: s.Personal.Revision}
	if len(all) == 0 {
		return p, nil
	}

	values := make([]Indexed, len(all))
	p.Until = all[0].RetainUntil

	for i, o := range all {
		until := binary.BigEndian.AppendUint64(nil, uint64(o.RetainUntil.Unix()))
		values[i] = Indexed{o.Index, append(until, audit.EncodeOpenings(o.Openings)...)}
		if o.RetainUntil.Before(p.Until) {
			p.Until = o.RetainUntil
		}
	}

	rand.Read(p.Key[:])
	aead, err := p.Key.aead()
	if err != nil {
		return Personal{}, err
	}

	// The folder is the associated data, which binds the ciphertext to this segment.
	encrypted := aead.Seal(nil, nil, encodeIndexed(values), []byte(s.Folder))
	return p, a.putVerified(ctx, p.Key.file(s.Record), encrypted)
}

// Personal returns the openings of a segment that are not InDatabase, by entry.
func (a *Archive) Personal(ctx context.Context, s Segment) ([]audit.StoredOpenings, error) {
	if s.Personal.KeyState == KeyLocked {
		return nil, s.file("personal-*.bin").fails(ErrLocked)
	}

	key := s.Personal.Key
	if key == (Key{}) {
		return nil, nil
	}

	aead, err := key.aead()
	if err != nil {
		return nil, err
	}

	plain, err := a.fetchCached(ctx, key.file(s.Record), func(stored []byte) ([]byte, bool) {
		plain, err := aead.Open(nil, nil, stored, []byte(s.Folder))
		return plain, err == nil
	})
	if err != nil {
		return nil, err
	}

	all, err := decodePersonal(plain)
	if err != nil {
		return nil, key.file(s.Record).fails(fmt.Errorf("%w: %w", audit.ErrTampered, err))
	}

	return all, nil
}

func decodePersonal(b []byte) ([]audit.StoredOpenings, error) {
	values, err := decodeIndexed(b)
	if err != nil {
		return nil, err
	}

	all := make([]audit.StoredOpenings, len(values))
	for i, v := range values {
		if len(v.Value) < 8 {
			return nil, errTruncated
		}
		all[i].Index = v.Index
		all[i].RetainUntil = time.Unix(int64(binary.BigEndian.Uint64(v.Value)), 0).UTC()
		if all[i].Openings, err = audit.DecodeOpenings(v.Value[8:]); err != nil {
			return nil, err
		}
	}

	return all, nil
}
