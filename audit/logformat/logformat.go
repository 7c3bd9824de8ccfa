// Package logformat has the few types and encodings of the audit log that the HSM processes need too: the purposes of keys, the ledger ID,
// and the hashes, texts and lists of docs/reference/encodings.md. It lies below package audit so that no code for storing entries is linked
// into a program that holds a PIN. All other code uses the same names in package audit.
package logformat

import (
	"crypto/sha256"
	"errors"
	"math"
	"syscall"
)

// NoIndex stands for no entry at all, as in the field Closes of an entry that closes nothing.
const NoIndex = math.MaxUint64

// LedgerID identifies an audit log. It is H("ledger", entry 0 with a zero ID); see [Digest] for H.
type LedgerID [32]byte

// Digest returns the domain-separated hash of docs/reference/encodings.md:
// SHA-256(u8 len(ctx) ‖ ctx ‖ x) with ctx = "chancery/<name>/v1".
func Digest(name string, x []byte) [32]byte {
	ctx := "chancery/" + name + "/v1"
	if len(ctx) > 255 {
		panic("audit: digest name too long")
	}
	h := sha256.New()
	h.Write([]byte{byte(len(ctx))})
	h.Write([]byte(ctx))
	h.Write(x)
	return [32]byte(h.Sum(nil))
}

// ErrDiskFull says why something is unavailable: the disk of a journal or of the database has no free space.
var ErrDiskFull = errors.New("the disk is full")

// IsDiskFull reports whether an error is [ErrDiskFull], or the same from the kernel.
func IsDiskFull(err error) bool {
	return errors.Is(err, ErrDiskFull) || errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}
