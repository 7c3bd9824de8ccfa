package quorum

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/x509"
	"encoding/binary"
	"fmt"
	"sort"

	"chancery/api/rbac"
	"chancery/audit/logformat"
	"chancery/internal/phrase"
	"chancery/internal/plaintext"
)

// Officer is one person, as the user list knows them.
type Officer struct {
	Name     string            `json:"name"`
	SPKI     []byte            `json:"spki,omitempty"` // of the CLI key: DER of a P-256 public key (RFC 5280 §4.1.2.7); nil: none
	Passkeys []Passkey         `json:"passkeys,omitempty"`
	Roles    []rbac.Assignment `json:"roles,omitempty"` // none on the user list of entry 0, whose officers are crypto officers
}

// Passkey is a WebAuthn credential of an officer (W3C WebAuthn Level 3 §4).
type Passkey struct {
	ID    []byte `json:"id"`              // credential ID, 1 to 1023 bytes
	SPKI  []byte `json:"spki"`            // DER of its public key: P-256, Ed25519 or RSA of 2048 bits or more
	Label string `json:"label,omitempty"` // what its owner calls it
}

// ParseOfficer makes an officer of a name and the DER of a P-256 public key
// (SubjectPublicKeyInfo, RFC 5280 §4.1.2.7).
func ParseOfficer(name string, spki []byte) (Officer, error) {
	if name == "" || plaintext.Normalize(name, 64) != name {
		return Officer{}, phrase.Errorf("officer name %q: must be 1 to 64 bytes of plain text", name)
	}

	pub, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return Officer{}, fmt.Errorf("officer %s: %w", name, err)
	}
	if k, ok := pub.(*ecdsa.PublicKey); !ok || k.Curve != elliptic.P256() {
		return Officer{}, fmt.Errorf("officer %s: the key must be ECDSA P-256", name)
	}

	return Officer{Name: name, SPKI: spki}, nil
}

// UserListDigest returns H("roster", quorum u16 ‖ (name, SPKI)*) with the officers in the order of their SPKI and each text prefixed with
// its u32 length, so that one user list has one digest in whatever order it is given.
func UserListDigest(officers []Officer, quorum int) [32]byte {
	sorted := append([]Officer(nil), officers...)
	sort.Slice(sorted, func(i, j int) bool { return string(sorted[i].SPKI) < string(sorted[j].SPKI) })
	b := binary.BigEndian.AppendUint16(nil, uint16(quorum))
	for _, o := range sorted {
		for _, v := range []string{o.Name, string(o.SPKI)} {
			b = binary.BigEndian.AppendUint32(b, uint32(len(v)))
			b = append(b, v...)
		}
	}
	return logformat.Digest("roster", b)
}
