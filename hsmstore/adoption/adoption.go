// Package adoption judges a key that another tool has left on a token: what it could sign with, and where it is weaker than ours.
package adoption

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/keyalg"
)

// Report describes a key that is a candidate for adoption.
type Report struct {
	Member     string               `json:"member"`
	Object     protocol.TokenObject `json:"object"`
	Algorithms []string             `json:"algorithms"`      // that the key fits; RSA keys fit two
	Weak       []string             `json:"weak,omitempty"`  // weaker than our own keys; officers may accept each by name
	Never      []string             `json:"never,omitempty"` // why the key cannot be adopted at all
	Act        string               `json:"act,omitempty"`   // that a grant must list for the adoption; with a spec only
}

// Assess fills in the report from the object.
func (r *Report) Assess() {
	o := r.Object
	if strings.HasPrefix(o.Label, "chancery:") {
		r.Never = append(r.Never, fmt.Sprintf("the label %q is one of ours: a key that was generated here cannot be adopted", o.Label))
	}

	pub, err := keyalg.ParsePublic(o.SPKI)
	switch {
	case len(o.SPKI) == 0 && o.Class == "secret-key":
		r.Never = append(r.Never, "a secret key must have at least 256 bits, compute HMAC-SHA-256, and neither encrypt nor wrap")
	case len(o.SPKI) == 0:
		r.Never = append(r.Never,
			"the token has no public key for it: neither a public key object nor a certificate with its CKA_ID; "+
				"put one of them on the token")
	case err != nil:
		r.Never = append(r.Never, fmt.Sprintf("its public key is not readable: %v", err))
	default:
		for _, a := range slices.Concat(keyalg.All, keyalg.Special, keyalg.Variants) {
			if a.Scheme == keyalg.SchemeRawRSA && !slices.Contains(o.Mechanisms, a.MechanismID()) {
				continue // bare RSA could forge what the key used to sign
			}
			if a.Matches(pub) && a.Hash == a.Common().Hash && (len(o.Mechanisms) == 0 || slices.Contains(o.Mechanisms, a.MechanismID())) {
				r.Algorithms = append(r.Algorithms, a.Name)
			}
		}
		if len(r.Algorithms) == 0 {
			r.Never = append(r.Never, fmt.Sprintf("%s of %d bits is not a supported kind of key; allowed: %s",
				o.KeyType, o.Bits, keyalg.Choices()))
		}
	}

	for _, w := range protocol.Weaknesses(o.Attributes, nil) {
		if slices.Contains(protocol.AcceptableWeaknesses, w) {
			r.Weak = append(r.Weak, w)
		} else {
			r.Never = append(r.Never, w)
		}
	}

	if o.Wrap && slices.Contains(o.Attributes, "DECRYPT=true") {
		r.Weak = append(r.Weak, wrapAndDecrypt)
	}
	if o.Trusted {
		r.Never = append(r.Never, "its public key is a TRUSTED wrapping key: anyone with the PIN could extract other keys with it")
	}
	slices.Sort(r.Weak)
}

// wrapAndDecrypt describes a key pair in which the public half wraps what the private half decrypts, so that anyone with the
// PIN can extract any key that is extractable and not bound to trusted keys, which ours are (Clulow 2003). JCA tools generate
// RSA keys this way.
const wrapAndDecrypt = "WRAP=true"

// Locator is how the key is found again: by its CKA_ID, which tools change less than
// labels, and by its label if it has no CKA_ID or it was named by both.
func (r Report) Locator(byBoth bool) *protocol.Adopted {
	id, err := hex.DecodeString(r.Object.CKAID)
	if err != nil || len(id) == 0 {
		return &protocol.Adopted{Label: r.Object.Label}
	}
	if byBoth {
		return &protocol.Adopted{CKAID: id, Label: r.Object.Label}
	}
	return &protocol.Adopted{CKAID: id}
}
