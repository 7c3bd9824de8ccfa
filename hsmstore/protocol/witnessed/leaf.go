package witnessed

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"chancery/audit/base"
)

// The signer does not link package audit, so this file reads the little that it needs of a leaf (docs/reference/encodings.md). Tests
// compare it with the audit log's own reader.

const (
	leafMagic  = "CHL1"
	ledgerAt   = len(leafMagic) + 1 + 2 // after the kind and the operation
	kindIntent = 1

	tagDomain  = 3
	tagKey     = 16
	tagTBSHash = 19
	tagUses    = 33001
)

type leaf struct {
	kind   uint8
	op     uint16
	ledger base.LedgerID
	time   time.Time
	fields map[uint16][]byte
}

var errMalformed = errors.New("an entry is malformed")

func readLeaf(encoded []byte) (leaf, error) {
	l := leaf{fields: map[uint16][]byte{}}
	rest, hasMagic := bytes.CutPrefix(encoded, []byte(leafMagic))
	s := cryptobyte.String(rest)

	const opID, closes = 16, 8 // the lengths of what is skipped
	var micros uint64
	hasNames := s.ReadUint8(&l.kind) && s.ReadUint16(&l.op) && s.CopyBytes(l.ledger[:]) && s.Skip(opID)
	hasTime := s.ReadUint64(&micros) && s.Skip(closes)
	if !hasMagic || !hasNames || !hasTime {
		return leaf{}, errMalformed
	}
	l.time = time.UnixMicro(int64(micros)).UTC()

	// Tags must ascend, or an auditor could read one value of a tag and the signer another.
	for last := -1; !s.Empty(); {
		var tag uint16
		var length uint32
		var value []byte
		isWhole := s.ReadUint16(&tag) && s.ReadUint32(&length) && s.ReadBytes(&value, int(length))
		if !isWhole || int(tag) <= last {
			return leaf{}, errMalformed
		}

		last = int(tag)
		l.fields[tag] = value
	}
	return l, nil
}

// originOf returns the name under which witnesses know an audit log. The server's word for it is not enough, because a witness may also
// serve a log of the intruder's.
func originOf(id base.LedgerID, genesis []byte) (string, error) {
	l, err := readLeaf(genesis)
	if err != nil {
		return "", err
	}

	withoutID := bytes.Clone(genesis)
	clear(withoutID[ledgerAt:][:len(id)])
	if base.Digest("ledger", withoutID) != id {
		return "", errors.New("entry 0 is that of another audit log")
	}
	return base.Origin(string(l.fields[tagDomain]), id), nil
}

// messageHashes returns the SHA-256 of each message that an intent announces, or nil if it is malformed.
func (l leaf) messageHashes() [][32]byte {
	if l.op == opDigestBatch {
		return subjectsOf(l.fields[tagUses])
	}

	hash := l.fields[tagTBSHash]
	if len(hash) != sha256.Size {
		return nil
	}
	return [][32]byte{[32]byte(hash)}
}

// subjectsOf reads a list of uses. Each use begins with flags, which say whether its caller and the first bytes of its subject follow, or
// are the same as in the previous use.
func subjectsOf(list cryptobyte.String) (subjects [][32]byte) {
	const newCaller, newPrefix, prefixSize = 1, 2, 4

	var subject [32]byte
	for !list.Empty() {
		var flags uint8
		list.ReadUint8(&flags)
		unknownFlags := flags > newCaller|newPrefix
		firstIsPartial := subjects == nil && flags != newCaller|newPrefix
		if unknownFlags || firstIsPartial {
			return nil
		}

		present := subject[prefixSize:]
		if flags&newPrefix != 0 {
			present = subject[:]
		}
		if flags&newCaller != 0 && !list.Skip(1) { // The caller's number is one byte.
			return nil
		}
		if !list.CopyBytes(present) {
			return nil
		}
		subjects = append(subjects, subject)
	}
	return subjects
}
