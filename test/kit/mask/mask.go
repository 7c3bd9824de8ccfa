// Package mask lets a fuzz target change an input that was signed with a random key.
//
// Under go test -fuzz, the seeds come from one process and the target runs in another, which builds a fixture of its own. A seed
// that is signed is therefore never valid where it is tried, and nothing behind the check of its signature is reached. A mask says
// what to change, and so fits the input of any process.
package mask

import "crypto/subtle"

// None returns the mask that changes nothing of an input, which is the seed of such a target. It is a little shorter, because
// signatures vary in length from one process to the next.
func None(valid []byte) []byte { return make([]byte, max(0, len(valid)-16)) }

// Apply returns a copy of valid with the bits flipped that the mask has. What the mask has beyond its end is appended.
func Apply(valid, mask []byte) []byte {
	changed := make([]byte, max(len(valid), len(mask)))
	copy(changed, valid)
	subtle.XORBytes(changed, changed, mask)
	return changed
}
