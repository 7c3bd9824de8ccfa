package keyuse

import (
	"encoding/hex"
	"slices"
	"strconv"

	"chancery/admin/signlimit"
	"chancery/audit/logformat"
	"chancery/hsmstore/journal"
)

// kinds has the name of each kind of message in a journal, and the operations of docs/reference/encodings.md that may announce it. So a
// certificate cannot be recorded as something that an auditor passes over, such as a key proof.
var kinds = map[Kind]struct {
	name string
	ops  []uint16
}{
	KindCertificate: {"certificate", []uint16{2}},
	KindCRL:         {"crl", []uint16{3}},
	KindOCSP:        {"ocsp", []uint16{4, 84}},
	KindAttributes:  {"cms", []uint16{5, 7}},
	KindTimestamp:   {"timestamp", []uint16{6, 83}},
	KindProof:       {"key-proof", []uint16{8}},
	KindSecret:      {"secret", []uint16{39}},
	KindRequest:     {"csr", []uint16{67}},
	KindText:        {"text", []uint16{7, 54}},
	KindOpenPGP:     {"openpgp", []uint16{69}},
	KindDigest:      {"digest", []uint16{68, 82}},
	KindDerivation:  {"encryption", []uint16{80}},
	KindDecrypt:     {"decryption", []uint16{81}},
	KindEnvelope:    {"scep", []uint16{85}},
	KindSSH:         {"ssh", []uint16{86, 87}},
}

// String returns the name of the kind in a journal.
func (k Kind) String() string { return kinds[k].name }

// KindNamed is the inverse of [Kind.String]. It returns 0 for an unknown name.
func KindNamed(name string) Kind {
	for kind, k := range kinds {
		if k.name == name {
			return kind
		}
	}
	return 0
}

// IsAnnouncedBy reports whether the intent of an operation may be for messages of the kind.
func (k Kind) IsAnnouncedBy(op uint16) bool { return slices.Contains(kinds[k].ops, op) }

// Details describes the messages of a request for the journal. p is the result for the last message.
func (p Parsed) Details(messages [][]byte) journal.Details {
	// An encryption key's proof is known by its whole hash, like any other message.
	var purpose logformat.Purpose
	if p.Kind == KindDerivation {
		purpose = logformat.PurposeEncryption
	}

	d := journal.Details{Kind: p.Kind.String(), Names: p.Principals}
	for _, m := range messages {
		d.Digests = append(d.Digests, Subject(purpose, m)...)
	}

	switch p.Kind {
	case KindCertificate:
		d.Serial = hex.EncodeToString(p.Serial)
		d.Names, d.Shard = signlimit.Describe(messages[0])
	case KindAttributes:
		d.Names = []string{"content:" + hex.EncodeToString(signlimit.MessageDigest(messages[0]))}
	case KindDigest:
		for _, m := range messages {
			d.Names = append(d.Names, "content:"+hex.EncodeToString(m[len(digestMagic):]))
		}
	case KindSSH:
		d.Serial = strconv.FormatUint(p.SSHSerial, 10)
	}
	return d
}
