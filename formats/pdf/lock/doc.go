// Package lock is the cryptography of encrypted PDF documents: the standard security handler (ISO 32000-1 §7.6, ISO 32000-2
// §7.6 for AES-256). It does not parse PDF: the encryption dictionary is passed as a [Dictionary].
//
// Only documents that open without a password are supported. Banks and public offices send these: their encryption hides
// nothing and only asks programs to disable some features.
package lock

import "errors"

// Method is how strings or streams are encrypted.
type Method int

// The methods.
const (
	Plain  Method = iota // not at all
	RC4                  // §7.6.2, with a separate key for each object
	AES128               // the same with AES in CBC
	AES256               // AES in CBC with the document's key
)

// Dictionary is what the encryption dictionary says (ISO 32000-1 Tables 20 and 21, ISO 32000-2 Table 21).
type Dictionary struct {
	Revision int // R
	Bytes    int // of the key
	Owner    []byte
	User     []byte
	UserKey  []byte // UE, of AES-256
	Allowed  int32  // P
	Metadata bool   // metadata is encrypted too
	ID       []byte // the first of the document's identifiers
}

// Errors.
var (
	ErrPassword = errors.New("it requires a password")
	ErrBroken   = errors.New("it cannot be decrypted")
)
