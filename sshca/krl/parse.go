package krl

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math"
	"math/big"

	"golang.org/x/crypto/cryptobyte"
)

// The types that only ssh-keygen writes.
const (
	sectionExplicitKeys = 2
	certSerialRange     = 0x21
	certSerialBitmap    = 0x22
)

// maxEntries bounds a list that is read. A range of a few bytes can name every serial.
const maxEntries = 1 << 20

// ErrMalformed means that bytes are not a KRL, so that OpenSSH cannot use them either.
var ErrMalformed = errors.New("it is not a list of revocations in OpenSSH's format")

// Parse reads a KRL, as OpenSSH's PROTOCOL.krl defines it. It refuses what a [List] cannot hold, such as SHA-1 fingerprints.
func Parse(b []byte) (*List, error) {
	rest, isKRL := bytes.CutPrefix(b, []byte(magic))
	s := cryptobyte.String(rest)

	// The format is followed by the version, the date and the flags, a reserved string and the comment.
	var format uint32
	var ignored cryptobyte.String
	hasHeader := isKRL && s.ReadUint32(&format) && format == 1 && s.Skip(3*8) && readString(&s, &ignored) && readString(&s, &ignored)
	if !hasHeader {
		return nil, ErrMalformed
	}

	var p parser
	if err := eachSection(s, p.section); err != nil {
		return nil, err
	}
	return &p.list, nil
}

func readString(s, out *cryptobyte.String) bool {
	var n uint32
	return s.ReadUint32(&n) && uint64(n) <= uint64(len(*s)) && s.ReadBytes((*[]byte)(out), int(n))
}

func eachSection(s cryptobyte.String, fn func(kind uint8, data cryptobyte.String) error) error {
	for !s.Empty() {
		var kind uint8
		var data cryptobyte.String
		if !s.ReadUint8(&kind) || !readString(&s, &data) {
			return ErrMalformed
		}
		if err := fn(kind, data); err != nil {
			return err
		}
	}
	return nil
}

func eachString(s cryptobyte.String, fn func(value []byte) error) error {
	for !s.Empty() {
		var value cryptobyte.String
		if !readString(&s, &value) {
			return ErrMalformed
		}
		if err := fn(value); err != nil {
			return err
		}
	}
	return nil
}

type parser struct {
	list    List
	entries int
}

func (p *parser) add(e Entry) error {
	if p.entries++; p.entries > maxEntries {
		return fmt.Errorf("it has more than %d revocations", maxEntries)
	}
	p.list.Add(e)
	return nil
}

func (p *parser) section(kind uint8, data cryptobyte.String) error {
	switch kind {
	case sectionCertificates:
		return p.certificates(data)

	case sectionExplicitKeys:
		return eachString(data, func(key []byte) error { return p.add(Entry{Key: sha256.Sum256(key)}) })

	case sectionSHA256:
		return eachString(data, func(digest []byte) error {
			if len(digest) != sha256.Size {
				return ErrMalformed
			}
			return p.add(Entry{Key: [sha256.Size]byte(digest)})
		})
	}

	return fmt.Errorf("it has a section of type %d; SHA-1 fingerprints, signatures and extensions are not supported", kind)
}

// maxCAKey is more than the 2 KiB of the largest RSA key that OpenSSH takes. Each entry is compared by its CA's key.
const maxCAKey = 4 << 10

func (p *parser) certificates(s cryptobyte.String) error {
	var key, reserved cryptobyte.String
	if !readString(&s, &key) || !readString(&s, &reserved) || len(key) > maxCAKey {
		return ErrMalformed
	}
	if key.Empty() {
		return errors.New("it revokes certificates of any CA, which is not supported")
	}

	ca := string(key)
	addSerial := func(serial uint64) error {
		if serial == 0 {
			return ErrMalformed
		}
		return p.add(Entry{CA: ca, Serial: serial})
	}

	return eachSection(s, func(kind uint8, data cryptobyte.String) error {
		switch kind {
		case certSerialList:
			return readSerials(data, addSerial)
		case certSerialRange:
			return readRange(data, addSerial)
		case certSerialBitmap:
			return readBitmap(data, addSerial)
		case certKeyID:
			return eachString(data, func(id []byte) error { return p.add(Entry{CA: ca, KeyID: string(id)}) })
		}
		return fmt.Errorf("it has a subsection of type %d, which is not supported", kind)
	})
}

func readSerials(s cryptobyte.String, add func(uint64) error) error {
	for !s.Empty() {
		var serial uint64
		if !s.ReadUint64(&serial) {
			return ErrMalformed
		}
		if err := add(serial); err != nil {
			return err
		}
	}
	return nil
}

func readRange(s cryptobyte.String, add func(uint64) error) error {
	var first, last uint64
	wellFormed := s.ReadUint64(&first) && s.ReadUint64(&last) && s.Empty() && first <= last
	if !wellFormed {
		return ErrMalformed
	}

	// The last serial is handled separately, as it may be the largest number.
	for serial := first; serial < last; serial++ {
		if err := add(serial); err != nil {
			return err
		}
	}
	return add(last)
}

// readBitmap reads an offset and a number, whose bit n stands for the serial offset+n.
func readBitmap(s cryptobyte.String, add func(uint64) error) error {
	var offset uint64
	var number cryptobyte.String
	wellFormed := s.ReadUint64(&offset) && readString(&s, &number) && s.Empty()
	if !wellFormed {
		return ErrMalformed
	}

	bits := new(big.Int).SetBytes(number)
	for n := range bits.BitLen() {
		if bits.Bit(n) == 0 {
			continue
		}
		if uint64(n) > math.MaxUint64-offset {
			return ErrMalformed
		}
		if err := add(offset + uint64(n)); err != nil {
			return err
		}
	}

	return nil
}
