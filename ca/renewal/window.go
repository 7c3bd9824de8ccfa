// Package renewal says when the holders of certificates should renew them. Officers set a [Window] when they replace an issuer or
// expect to revoke, and a protocol of enrolment tells it to its clients.
package renewal

import (
	"crypto/sha256"
	"encoding/binary"
	"time"
)

// Window is when clients should renew (RFC 9773 §4.2).
type Window struct {
	Start, End time.Time
	Why        string // URL of an explanation, or ""
	// Waves splits the window for an issuer's certificates. Each is assigned a wave by its serial, so that clients do not all
	// renew at once. With 0 or 1, all get the whole window.
	Waves int
}

// Wave returns a certificate's part of the window.
func (w Window) Wave(serial string) Window {
	if w.Waves > 1 {
		// A hash of the serial spreads certificates evenly, and gives the same wave on every node without storing anything.
		h := sha256.Sum256([]byte(serial))
		wave := binary.BigEndian.Uint64(h[:8]) % uint64(w.Waves)

		length := w.End.Sub(w.Start) / time.Duration(w.Waves)
		w.Start = w.Start.Add(time.Duration(wave) * length)
		w.End = w.Start.Add(length)
	}
	return w
}
