package quorum

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"chancery/audit/logformat"
	"chancery/internal/plaintext"
)

// Proposal is the request for a sensitive operation, exactly as officers sign it. The zero value is not valid.
type Proposal struct {
	Ledger     logformat.LedgerID
	Action     string   // what is to be done, one word: "generate-key"
	Parameters [32]byte // digest of all parameters, see [ParametersDigest]
	Acts       []string // the targets: what the grant will allow, each once per line
	Policy     [32]byte // digest of the rule by which the officers decide, see [UserList.Policy]
	UserList   [32]byte // digest of the user list in force when it is made, see [UserListDigest]
	Requester  string   // [AdminToken] or [OfficerRequester]
	Nonce      [32]byte
	NotBefore  time.Time // whole seconds
	Expires    time.Time // whole seconds; exclusive
}

// AdminToken is the requester that holds the admin token and is not an officer.
const AdminToken = "admin-token"

// OfficerRequester is how the officer of a name appears in Proposal.Requester.
func OfficerRequester(name string) string { return "officer:" + name }

// The tags of a proposal (docs/reference/encodings.md, proposal): u16 tag ‖ u32 length ‖ value, all
// of them, in this order. They never change.
const (
	pLedger     = 1  // 32 bytes
	pAction     = 2  // text
	pParameters = 3  // 32 bytes
	pTargets    = 4  // list of text, each prefixed with its u16 length
	pPolicy     = 5  // 32 bytes
	pUserList   = 6  // 32 bytes
	pRequester  = 7  // text
	pNonce      = 8  // 32 bytes
	pNotBefore  = 9  // u64: seconds since 1970
	pExpires    = 10 // u64: seconds since 1970
	pEnd        = 11
)

// Limits of a proposal.
const (
	maxProposal = 16 << 10 // bytes; it appears in an entry
	maxActs     = 64
	MaxAct      = 1024 // bytes
	maxText     = 128  // bytes of action and requester

	// latestSecond is some 68,000 years after 1970, far below what would overflow a time.
	latestSecond = math.MaxInt32 * 1000

	// MaxParameters bounds the JSON of a request's parameters, in bytes. Only their digest is signed and in the audit log.
	MaxParameters = 256 << 10
)

// ErrProposal is wrapped by every refusal of a proposal's bytes.
var ErrProposal = errors.New("invalid proposal")

// Encode returns the canonical encoding of p, or an error that wraps [ErrProposal].
func (p Proposal) Encode() ([]byte, error) {
	if err := p.check(); err != nil {
		return nil, err
	}

	items := make([][]byte, len(p.Acts))
	for i, a := range p.Acts {
		items[i] = []byte(a)
	}

	targets := logformat.EncodeList(items...)

	// The values are listed in the order of their tags, which are consecutive.
	seconds := func(t time.Time) []byte { return binary.BigEndian.AppendUint64(nil, uint64(t.Unix())) }
	var b []byte
	for i, v := range [][]byte{p.Ledger[:], []byte(p.Action), p.Parameters[:], targets, p.Policy[:], p.UserList[:],
		[]byte(p.Requester), p.Nonce[:], seconds(p.NotBefore), seconds(p.Expires)} {
		b = binary.BigEndian.AppendUint16(b, uint16(pLedger+i))
		b = binary.BigEndian.AppendUint32(b, uint32(len(v)))
		b = append(b, v...)
	}

	if len(b) > maxProposal {
		return nil, fmt.Errorf("%w: %d bytes, at most %d allowed; ask for fewer acts at once", ErrProposal, len(b), maxProposal)
	}

	return b, nil
}

// DecodeProposal reads the bytes of a proposal. Exactly the output of
// [Proposal.Encode] is accepted; anything else gives an error that wraps [ErrProposal].
func DecodeProposal(b []byte) (Proposal, error) {
	var p Proposal
	values, err := splitProposal(b)
	if err != nil {
		return p, err
	}

	for tag, into := range map[int]*[32]byte{
		pLedger:     (*[32]byte)(&p.Ledger),
		pParameters: &p.Parameters,
		pPolicy:     &p.Policy,
		pUserList:   &p.UserList,
		pNonce:      &p.Nonce,
	} {
		if len(values[tag]) != 32 {
			return p, fmt.Errorf("%w: tag %d has %d bytes, must have 32", ErrProposal, tag, len(values[tag]))
		}
		copy(into[:], values[tag])
	}

	for tag, into := range map[int]*time.Time{pNotBefore: &p.NotBefore, pExpires: &p.Expires} {
		v := values[tag]
		if len(v) != 8 || binary.BigEndian.Uint64(v) > latestSecond {
			return p, fmt.Errorf("%w: tag %d is not a time in seconds since 1970", ErrProposal, tag)
		}
		*into = time.Unix(int64(binary.BigEndian.Uint64(v)), 0).UTC()
	}

	p.Action = string(values[pAction])
	p.Requester = string(values[pRequester])
	acts, err := logformat.ParseList(values[pTargets])
	if err != nil {
		return p, fmt.Errorf("%w: targets: %v", ErrProposal, err)
	}

	for _, a := range acts {
		p.Acts = append(p.Acts, string(a))
	}

	// Encoding the result again proves that these bytes are the only encoding of the proposal, so its hash is unique too.
	again, err := p.Encode()
	if err != nil {
		return p, err
	}
	if !bytes.Equal(again, b) {
		return p, fmt.Errorf("%w: not in canonical encoding", ErrProposal)
	}

	return p, nil
}

// splitProposal parses the TLV: every tag once, in order, with no trailing data.
func splitProposal(b []byte) (values [pEnd][]byte, err error) {
	if len(b) > maxProposal {
		return values, fmt.Errorf("%w: %d bytes, at most %d allowed", ErrProposal, len(b), maxProposal)
	}

	for tag := pLedger; tag < pEnd; tag++ {
		if len(b) < 6 {
			return values, fmt.Errorf("%w: it ends before tag %d", ErrProposal, tag)
		}

		got := int(binary.BigEndian.Uint16(b))
		n := binary.BigEndian.Uint32(b[2:])
		b = b[6:]
		if got != tag {
			return values, fmt.Errorf("%w: tag %d appears where tag %d must be", ErrProposal, got, tag)
		}
		if uint64(n) > uint64(len(b)) {
			return values, fmt.Errorf("%w: tag %d claims %d bytes, %d are left", ErrProposal, tag, n, len(b))
		}
		values[tag], b = b[:n], b[n:]
	}

	if len(b) > 0 {
		return values, fmt.Errorf("%w: %d trailing bytes", ErrProposal, len(b))
	}

	return values, nil
}

// check enforces the rules that the byte layout alone does not.
func (p Proposal) check() error {
	for name, s := range map[string]string{"action": p.Action, "requester": p.Requester} {
		if s == "" || plaintext.Normalize(s, maxText) != s {
			return fmt.Errorf("%w: %s %q is not plain text of 1 to %d bytes", ErrProposal, name, s, maxText)
		}
	}

	if len(p.Acts) == 0 || len(p.Acts) > maxActs {
		return fmt.Errorf("%w: %d acts, must be 1 to %d", ErrProposal, len(p.Acts), maxActs)
	}

	for _, a := range p.Acts {
		if a == "" || plaintext.Normalize(a, MaxAct) != a {
			return fmt.Errorf("%w: act %q is not plain text of 1 to %d bytes", ErrProposal, a, MaxAct)
		}
	}

	inRange := p.NotBefore.Unix() > 0 && p.Expires.Unix() <= latestSecond
	wholeSeconds := p.NotBefore.Nanosecond() == 0 && p.Expires.Nanosecond() == 0
	if !inRange || !wholeSeconds {
		return fmt.Errorf("%w: its times must be whole seconds after 1970", ErrProposal)
	}
	if lifetime := p.Expires.Sub(p.NotBefore); lifetime <= 0 || lifetime > MaxLifetime {
		return fmt.Errorf("%w: its lifetime is %s, must be positive and at most %s", ErrProposal, lifetime, MaxLifetime)
	}

	return nil
}

// ProposalHash names a proposal: H("proposal", bytes).
func ProposalHash(proposal []byte) [32]byte { return logformat.Digest("proposal", proposal) }

// ProposalID returns the short name of a proposal in URLs: the first 16 hex digits of its hash.
func ProposalID(hash [32]byte) string { return hex.EncodeToString(hash[:8]) }

// CanonicalParameters writes JSON in the one form that is hashed and stored
// (RFC 8785). A member that is listed twice is refused.
func CanonicalParameters(j []byte) ([]byte, error) {
	if len(j) > MaxParameters {
		return nil, fmt.Errorf("parameters: %d bytes, at most %d allowed; ask for fewer changes at once", len(j), MaxParameters)
	}
	v := jsontext.Value(bytes.Clone(j))
	if err := v.Canonicalize(); err != nil {
		return nil, fmt.Errorf("parameters: not valid JSON: %w", err)
	}
	return v, nil
}

// ParametersDigest returns H("parameters", canonical JSON), see [CanonicalParameters].
func ParametersDigest(canonical []byte) [32]byte { return logformat.Digest("parameters", canonical) }

// IsOwnRequest reports whether a requester, as a proposal names it, is this officer or a service account that this officer owns.
// It enforces the separation of duties: nobody votes on their own request.
func IsOwnRequest(requester, officer string) bool {
	if serviceAccount, ok := strings.CutPrefix(requester, "machine:"); ok {
		_, owner, _ := strings.Cut(serviceAccount, "/")
		requester = owner
	}
	return requester == OfficerRequester(officer)
}

// ActionField returns the bytes with which an encoded proposal names an action, and their offset, so that a database can select
// proposals by it.
func ActionField(action string) (offset int, field []byte) {
	const tagAndLength = 2 + 4
	field = binary.BigEndian.AppendUint32(nil, uint32(len(action)))
	return tagAndLength + len(Proposal{}.Ledger) + 2, append(field, action...)
}
