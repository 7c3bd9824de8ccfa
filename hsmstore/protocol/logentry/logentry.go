// Package logentry reads the little that a signer needs of an audit log entry (docs/reference/encodings.md), because the signer does not
// link package audit. Tests compare it with the audit log's own reader.
package logentry

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"time"

	"golang.org/x/crypto/cryptobyte"

	"chancery/audit/logformat"
)

const (
	magic    = "CHL1"
	ledgerAt = len(magic) + 1 + 2 // after the kind and the operation
)

// The kinds of entries.
const (
	Intent = 1
	Done   = 2
	Failed = 3
	Orphan = 4
	Event  = 5
)

// The operations of events that a signer acts on, and of the intents that it must tell apart.
const (
	OpOCSP        = 4
	OpRevoke      = 13
	OpGrant       = 18
	OpGrantResult = 19
	OpProposalEnd = 20
	OpHSMState    = 32
	OpUserList    = 41
	OpRelease     = 60
	OpSeal        = 80
	OpEnvelope    = 85 // the operations from OpSeal to this one list their uses
)

// Tag names a field.
type Tag uint16

// The fields that a signer reads.
const (
	TagDomain       Tag = 3
	TagUserList     Tag = 6
	TagKey          Tag = 16
	TagTBSHash      Tag = 19
	TagIssuer       Tag = 21
	TagSerial       Tag = 22
	TagMaxAttempts  Tag = 27
	TagAttempts     Tag = 51
	TagReason       Tag = 64
	TagRevokedAt    Tag = 72
	TagProposalHash Tag = 81
	TagOutcome      Tag = 86
	TagState        Tag = 100
	TagShard        Tag = 140
	TagBlocked      Tag = 143
	TagBatch        Tag = 150
	TagUses         Tag = 33001
	TagSSHSerial    Tag = 33030
	TagListedUntil  Tag = 33050
	TagApproval     Tag = 33061
)

// Entry is a decoded entry. It shares the bytes that were read.
type Entry struct {
	Kind   uint8
	Op     uint16
	Ledger logformat.LedgerID
	Time   time.Time
	Closes uint64 // the index of the intent that it closes

	fields []byte
}

// ErrMalformed means that bytes are not an entry.
var ErrMalformed = errors.New("an entry is malformed")

// Read decodes an entry.
func Read(encoded []byte) (e Entry, err error) {
	rest, hasMagic := bytes.CutPrefix(encoded, []byte(magic))
	s := cryptobyte.String(rest)

	const opID = 16 // its length
	var micros uint64
	hasNames := s.ReadUint8(&e.Kind) && s.ReadUint16(&e.Op) && s.CopyBytes(e.Ledger[:]) && s.Skip(opID)
	hasNumbers := s.ReadUint64(&micros) && s.ReadUint64(&e.Closes)
	if !hasMagic || !hasNames || !hasNumbers {
		return Entry{}, ErrMalformed
	}
	e.Time = time.UnixMicro(int64(micros)).UTC()
	e.fields = s

	// Tags must ascend, or an auditor could read one value of a tag and the signer another.
	for last := -1; !s.Empty(); {
		tag, _, ok := readField(&s)
		if !ok || int(tag) <= last {
			return Entry{}, ErrMalformed
		}
		last = int(tag)
	}
	return e, nil
}

func readField(s *cryptobyte.String) (tag Tag, value []byte, ok bool) {
	var length uint32
	ok = s.ReadUint16((*uint16)(&tag)) && s.ReadUint32(&length) && s.ReadBytes(&value, int(length))
	return tag, value, ok
}

// Get returns the value of a field, or nil.
func (e Entry) Get(want Tag) []byte {
	for s := cryptobyte.String(e.fields); !s.Empty(); {
		if tag, value, _ := readField(&s); tag == want {
			return value
		}
	}
	return nil
}

// Hash returns the value of a field of 32 bytes, or zeros.
func (e Entry) Hash(tag Tag) (hash [32]byte) {
	if value := e.Get(tag); len(value) == len(hash) {
		return [32]byte(value)
	}
	return hash
}

// Number returns the value of a field of 8 bytes, or 0.
func (e Entry) Number(tag Tag) (n uint64) {
	s := cryptobyte.String(e.Get(tag))
	s.ReadUint64(&n)
	return n
}

// Attempts returns how many signatures a closing entry says that HSMs were asked for.
func (e Entry) Attempts() (sum int) {
	items, _ := logformat.ParseList(e.Get(TagAttempts))
	for i := 1; i < len(items); i += 2 {
		var n uint32
		count := cryptobyte.String(items[i])
		count.ReadUint32(&n)
		sum += int(n)
	}
	return sum
}

// Origin returns the name under which witnesses know an audit log, given its entry 0. The server's word for it is not enough, because a
// witness may also serve a log of the intruder's.
func Origin(id logformat.LedgerID, genesis []byte) (string, error) {
	e, err := Read(genesis)
	if err != nil {
		return "", err
	}

	withoutID := bytes.Clone(genesis)
	clear(withoutID[ledgerAt:][:len(id)])
	if logformat.Digest("ledger", withoutID) != id {
		return "", errors.New("entry 0 is that of another audit log")
	}
	return logformat.Origin(string(e.Get(TagDomain)), id), nil
}

// Digests identifies the messages that an intent announces, one after the other, each with size bytes: the SHA-256, or for encryption the
// shorter subject. It returns no digests for a malformed list.
func (e Entry) Digests() (digests []byte, size int) {
	switch {
	case e.Op == OpSeal:
		return readUses(e.Get(TagUses), 16), 16
	case e.Op > OpSeal && e.Op <= OpEnvelope:
		return readUses(e.Get(TagUses), sha256.Size), sha256.Size
	}
	return e.Get(TagTBSHash), sha256.Size
}

// readUses reads a list of uses. Each use begins with flags, which say whether its caller and the first bytes of its subject follow, or
// are the same as in the previous use.
func readUses(list cryptobyte.String, size int) (subjects []byte) {
	const newCaller, newPrefix, prefixSize = 1, 2, 4

	subject := make([]byte, size)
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
			present = subject
		}
		if flags&newCaller != 0 && !list.Skip(1) { // The caller's number is one byte.
			return nil
		}
		if !list.CopyBytes(present) {
			return nil
		}
		subjects = append(subjects, subject...)
	}
	return subjects
}

// Announces reports whether the digests of a request's messages are a run of the digests of an intent.
func Announces(announced, digests []byte, size int) bool {
	for at := 0; at+len(digests) <= len(announced); at += size {
		if bytes.HasPrefix(announced[at:], digests) {
			return len(digests) > 0
		}
	}
	return false
}
