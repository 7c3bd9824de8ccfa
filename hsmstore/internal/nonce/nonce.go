// Package nonce finds ECDSA signatures that repeat a nonce.
//
// An ECDSA key that uses one nonce for two messages is exposed to anyone who sees both signatures (SEC 1 §4.1.3). The same nonce gives the
// same r, so every r is compared with the earlier values, twice. [Recent] has the latest values of this process, and is asked as soon as a
// signature arrives. The database has the values of all nodes and all times, and is asked in the transaction of the done entry.
package nonce

import (
	"crypto/sha256"
	"errors"
	"sync"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/hsmstore/record"
)

// ErrReused means that one nonce served two messages.
var ErrReused = errors.New("ECDSA nonce was reused for another message")

// maxRecent is how many are kept here per key.
const maxRecent = 4096

// Recent remembers the last values of r of one key, with their messages, in a ring buffer. The zero value is ready.
type Recent struct {
	mu   sync.Mutex
	seen map[[32]byte][32]byte // hash of r -> SHA-256 of the message
	ring [][32]byte
	next int
}

// Check notes an r. It returns ErrReused if the r was used for another message.
func (n *Recent) Check(r, message [32]byte) error {
	n.mu.Lock()
	defer n.mu.Unlock()

	// The same nonce for the same message gives the same signature again, which reveals nothing.
	if old, ok := n.seen[r]; ok {
		if old != message {
			return ErrReused
		}
		return nil
	}

	if n.seen == nil {
		n.seen = make(map[[32]byte][32]byte)
	}

	if len(n.ring) < maxRecent {
		n.ring = append(n.ring, r)
	} else {
		delete(n.seen, n.ring[n.next])
		n.ring[n.next] = r
		n.next = (n.next + 1) % maxRecent
	}

	n.seen[r] = message
	return nil
}

// Of returns what must be recorded for a signature of a message with that SHA-256; false if it has no nonce.
func Of(alg *keyalg.Algorithm, purpose audit.Purpose, spkiHash [32]byte, sig []byte, message [32]byte) (record.SeenNonce, bool) {
	r, ok := alg.SignatureR(sig)

	// A probe key signs the same text again and again, and protects nothing.
	if !ok || purpose == audit.PurposeProbe {
		return record.SeenNonce{}, false
	}
	return record.SeenNonce{Key: spkiHash, R: sha256.Sum256(r), Message: message}, true
}
