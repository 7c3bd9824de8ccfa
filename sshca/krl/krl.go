// Package krl reads and writes OpenSSH's key revocation lists (PROTOCOL.krl). They have no signature, as OpenSSH checks none.
package krl

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/crypto/cryptobyte"
)

const magic = "SSHKRL\n\x00"

// The types of sections, and of those within a section of certificates.
const (
	sectionCertificates = 1
	sectionSHA256       = 5 // OpenSSH 7.9
	certSerialList      = 0x20
	certKeyID           = 0x23
)

// List is a KRL. The zero value revokes nothing.
type List struct {
	byCA map[string]*certificates // by the CA's public key, in the wire format
	keys [][32]byte
}

type certificates struct {
	serials []uint64
	keyIDs  []string
}

func (l *List) of(ca []byte) *certificates {
	if l.byCA == nil {
		l.byCA = map[string]*certificates{}
	}
	if l.byCA[string(ca)] == nil {
		l.byCA[string(ca)] = &certificates{}
	}
	return l.byCA[string(ca)]
}

// RevokeSerial adds a certificate. Its serial must not be 0.
func (l *List) RevokeSerial(ca []byte, serial uint64) {
	c := l.of(ca)
	c.serials = append(c.serials, serial)
}

// RevokeKeyID adds all certificates of a CA that have a key ID.
func (l *List) RevokeKeyID(ca []byte, id string) {
	c := l.of(ca)
	c.keyIDs = append(c.keyIDs, id)
}

// RevokeKey adds a public key, by the SHA-256 of its wire format.
func (l *List) RevokeKey(digest [32]byte) { l.keys = append(l.keys, digest) }

// Entry is one revocation: of a public key if CA is empty, of a key ID if Serial is 0, and otherwise of a certificate.
type Entry struct {
	CA     string // its public key, in the wire format
	Serial uint64
	KeyID  string
	Key    [32]byte // the SHA-256 of its wire format
}

func (e Entry) String() string {
	switch {
	case e.CA == "":
		return "key SHA256:" + base64.RawStdEncoding.EncodeToString(e.Key[:])
	case e.Serial == 0:
		return fmt.Sprintf("key ID %+q", e.KeyID)
	}
	return fmt.Sprintf("certificate %d", e.Serial)
}

// Of returns a list with some entries.
func Of(entries ...Entry) *List {
	var l List
	for _, e := range entries {
		l.Add(e)
	}
	return &l
}

// Add adds an entry of any kind.
func (l *List) Add(e Entry) {
	switch {
	case e.CA == "":
		l.RevokeKey(e.Key)
	case e.Serial == 0:
		l.RevokeKeyID([]byte(e.CA), e.KeyID)
	default:
		l.RevokeSerial([]byte(e.CA), e.Serial)
	}
}

// Entries returns all that the list revokes.
func (l *List) Entries() (all []Entry) {
	for _, ca := range slices.Sorted(maps.Keys(l.byCA)) {
		for _, serial := range l.byCA[ca].serials {
			all = append(all, Entry{CA: ca, Serial: serial})
		}
		for _, id := range l.byCA[ca].keyIDs {
			all = append(all, Entry{CA: ca, KeyID: id})
		}
	}

	for _, digest := range l.keys {
		all = append(all, Entry{Key: digest})
	}
	return all
}

// Without returns the entries that another list lacks, each once.
func (l *List) Without(other *List) (lacking []Entry) {
	seen := map[Entry]bool{}
	for _, e := range other.Entries() {
		seen[e] = true
	}

	for _, e := range l.Entries() {
		if !seen[e] {
			seen[e] = true
			lacking = append(lacking, e)
		}
	}
	return lacking
}

// Marshal encodes the list. changed is its version and its date, in seconds since 1970.
func (l *List) Marshal(changed uint64) []byte {
	var b cryptobyte.Builder
	b.AddBytes([]byte(magic))
	b.AddUint32(1) // the format
	b.AddUint64(changed)
	b.AddUint64(changed)
	b.AddUint64(0)     // flags
	addString(&b, nil) // reserved
	addString(&b, nil) // comment

	for _, ca := range slices.Sorted(maps.Keys(l.byCA)) {
		addSection(&b, sectionCertificates, func(b *cryptobyte.Builder) {
			addString(b, []byte(ca))
			addString(b, nil) // reserved
			l.byCA[ca].addTo(b)
		})
	}

	if len(l.keys) > 0 {
		slices.SortFunc(l.keys, func(a, b [32]byte) int { return bytes.Compare(a[:], b[:]) }) // as the format demands
		addSection(&b, sectionSHA256, func(b *cryptobyte.Builder) {
			for _, digest := range l.keys {
				addString(b, digest[:])
			}
		})
	}

	return b.BytesOrPanic() // only 4 GiB are too long
}

func (c *certificates) addTo(b *cryptobyte.Builder) {
	if len(c.serials) > 0 {
		addSection(b, certSerialList, func(b *cryptobyte.Builder) {
			for _, serial := range c.serials {
				b.AddUint64(serial)
			}
		})
	}

	if len(c.keyIDs) > 0 {
		addSection(b, certKeyID, func(b *cryptobyte.Builder) {
			for _, id := range c.keyIDs {
				addString(b, []byte(id))
			}
		})
	}
}

func addSection(b *cryptobyte.Builder, kind uint8, content cryptobyte.BuilderContinuation) {
	b.AddUint8(kind)
	b.AddUint32LengthPrefixed(content)
}

func addString(b *cryptobyte.Builder, s []byte) {
	b.AddUint32LengthPrefixed(func(b *cryptobyte.Builder) { b.AddBytes(s) })
}
