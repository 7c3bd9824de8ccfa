// Package timestamp writes and reads the messages of the time-stamp protocol (RFC 3161, RFC 5816): requests, responses, and
// tokens. It has no key and no clock.
package timestamp

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"math/big"
	"time"
)

// Accuracy is the maximum error in the time of our tokens (RFC 3161 §2.4.2).
const Accuracy = time.Second

// ErrUntrusted means that a token is valid, but not from a trusted authority.
var ErrUntrusted = errors.New("time-stamp is not from a trusted authority")

// ContentType is id-ct-TSTInfo (RFC 3161 §2.4.2).
var ContentType = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 1, 4}

// Imprint is what a time-stamp covers (RFC 3161 §2.4.1).
type Imprint struct {
	Hash   crypto.Hash
	Digest []byte
}

// Request asks for a time-stamp (RFC 3161 §2.4.1).
type Request struct {
	Imprint      Imprint
	Policy       *x509.OID // nil: the authority's default; set by [ReadRequest]
	Nonce        *big.Int  // nil: none
	Certificates bool      // the token must include them
	Signer       KeyChoice // not part of the encoding
}

// KeyChoice says which of an authority's keys may sign a token. Few programs can check a token that ML-DSA signed.
type KeyChoice int

// The choices.
const (
	PreferClassical KeyChoice = iota // ML-DSA only if the authority has no other key
	OnlyClassical
	PreferMLDSA // another key only if the authority has none of ML-DSA
)
