package protocol

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/audit/logformat"
)

// KeyID is the CKA_ID of a key: 16 bytes, the same on every HSM.
type KeyID = [16]byte

// Adopted describes a key that another program generated on the token: how it is found, and which of its weaknesses the officers
// have accepted.
type Adopted struct {
	CKAID []byte   `json:"cka_id,omitempty"` // CKA_ID; empty: found by label
	Label string   `json:"label,omitempty"`  // CKA_LABEL
	Weak  []string `json:"weak,omitempty"`   // attributes that are weaker than ours and were accepted by name
}

// PinnedKey identifies a key and its public half, as the database has them. The signing worker uses Purpose and Subject only where the
// token cannot bind the key to them, and then checks them against the token's state log.
type PinnedKey struct {
	ID        KeyID             `json:"id"`
	Name      string            `json:"name,omitempty"`
	SPKI      []byte            `json:"spki"`
	Algorithm string            `json:"algorithm"`
	Adopted   *Adopted          `json:"adopted,omitempty"`
	Purpose   logformat.Purpose `json:"purpose,omitempty"`
	Subject   []byte            `json:"subject,omitempty"`
}

// AcceptedWeaknesses lists the attributes in which this key may be weaker than our own. The officers accept them for an adopted key, and
// the operator for a module without protections (weak). A vendor's cluster (native) may insist on keys whose label can be changed; the
// token's state log then records what they are for.
func (p PinnedKey) AcceptedWeaknesses(weak, native bool) []string {
	switch {
	case p.Adopted != nil:
		return p.Adopted.Weak
	case weak:
		return AcceptableWeaknesses
	case native:
		return []string{Modifiable}
	}
	return nil
}

// BindingDigest returns the hash of a key's purpose, subject and accepted weaknesses. The token's state log records it once for a key whose
// object does not bind it, so that a later change in the database is noticed.
func (p PinnedKey) BindingDigest() [32]byte {
	b := []byte{byte(p.Purpose)}
	bound := []string{string(p.Subject)}
	if p.Adopted != nil {
		bound = append(bound, p.Adopted.Weak...)
	}

	// Each item has a length prefix, so that no two bindings have the same encoding.
	for _, v := range bound {
		b = binary.BigEndian.AppendUint32(b, uint32(len(v)))
		b = append(b, v...)
	}
	return sha256.Sum256(b)
}

// Modifiable is how an attribute snapshot shows a key whose label could be changed.
const Modifiable = "MODIFIABLE=true"

// ImportedMaterial is how an attribute snapshot shows a key that the device knows to be from elsewhere. Somebody may have a copy.
const ImportedMaterial = "IMPORTED=true"

// AcceptableWeaknesses are the weaknesses of an adopted key that officers may accept. Apart from [ImportedMaterial], each lets the
// holder of the user PIN misuse the key, but none exposes it on its own.
var AcceptableWeaknesses = []string{Modifiable, "DECRYPT=true", "UNWRAP=true", "DERIVE=true", ImportedMaterial}

// Weaknesses lists the attributes in which a key is weaker than our own keys, except attributes that were accepted by name. snapshot has
// the key's attributes in the form SENSITIVE=true.
func Weaknesses(snapshot, accepted []string) (out []string) {
	has := func(s string) bool { return slices.Contains(snapshot, s) }

	// These can never be accepted. The first two would let the holder of the user PIN read the key, or wrap it with a key of
	// their own.
	if !has("SENSITIVE=true") {
		out = append(out, "SENSITIVE=false")
	}
	if has("EXTRACTABLE=true") && !has("WRAP_WITH_TRUSTED=true") {
		out = append(out, "EXTRACTABLE=true without WRAP_WITH_TRUSTED")
	}
	if !has("SIGN=true") {
		out = append(out, "SIGN=false")
	}

	for _, w := range AcceptableWeaknesses {
		if has(w) && !slices.Contains(accepted, w) {
			out = append(out, w)
		}
	}

	return out
}

// KeyLabel binds purpose and name to a key: chancery:<purpose>:<name> in CKA_LABEL.
func KeyLabel(purpose logformat.Purpose, name string) string {
	return "chancery:" + purpose.String() + ":" + name
}

// IsIssuerLabel reports whether a label is that of a CA's key.
func IsIssuerLabel(label string) bool {
	purpose, err := LabelPurpose(label)
	return err == nil && purpose == logformat.PurposeIssuer
}

// LabelPurpose returns the purpose that a [KeyLabel] binds.
func LabelPurpose(label string) (logformat.Purpose, error) {
	purpose, _, ours := ParseLabel(label)
	if !ours {
		return 0, fmt.Errorf("label %q does not bind a purpose", label)
	}
	return logformat.ParsePurpose(purpose)
}

// ParseLabel parses the label of a key that was generated here.
func ParseLabel(label string) (purpose, name string, ours bool) {
	parts := strings.SplitN(label, ":", 3)
	if len(parts) != 3 || parts[0] != "chancery" {
		return "", "", false
	}
	return parts[1], parts[2], true
}

// NewKeyID returns a CKA_ID for a new key. Its first half is random, and its second follows from that and the key's name. So a
// signer can tell that it is not the ID of another key, which a second object would make unusable.
func NewKeyID(name string) (id KeyID) {
	rand.Read(id[:8])
	copy(id[8:], nameMark(id[:8], name))
	return id
}

// HasOwnID reports whether a key's CKA_ID is one that [NewKeyID] makes for its name.
func (o KeyObject) HasOwnID() bool { return bytes.Equal(o.ID[8:], nameMark(o.ID[:8], o.Name)) }

func nameMark(random []byte, name string) []byte {
	sum := logformat.Digest("key-id", slices.Concat(random, []byte(name)))
	return sum[:8]
}

// NewCandidateID returns a CKA_ID for a checkpoint or probe key that is generated before officers decide whether its token joins.
// Its second half follows from the first, so that the keys of a request that was never used can be told from unknown ones.
func NewCandidateID() (id KeyID) {
	rand.Read(id[:8])
	copy(id[8:], candidateMark(id[:8]))
	return id
}

// IsCandidate reports whether an object has an ID of [NewCandidateID] and the label of a key that protects no data.
func (o TokenObject) IsCandidate() bool {
	id, err := hex.DecodeString(o.CKAID)
	if err != nil {
		return false
	}
	purpose, _ := LabelPurpose(o.Label) // zero if it has none
	checkpointOrProbe := purpose == logformat.PurposeCheckpoint || purpose == logformat.PurposeProbe
	if !checkpointOrProbe || o.Class == "secret-key" {
		return false
	}

	return len(id) == len(KeyID{}) && bytes.Equal(id[8:], candidateMark(id[:8]))
}

func candidateMark(random []byte) []byte {
	sum := logformat.Digest("candidate", random)
	return sum[:8]
}
