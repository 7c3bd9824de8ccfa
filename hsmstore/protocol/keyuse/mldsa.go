package keyuse

import (
	"errors"
	"fmt"
	"slices"

	"chancery/hsmstore/protocol/keyalg"
)

// shortestDigests has the least length of messageDigest in bytes, by the AlgorithmIdentifier of each parameter set (RFC 9882 §3.3,
// table 1).
var shortestDigests = func() map[string]int {
	sizes := map[string]int{keyalg.MLDSA44: 32, keyalg.MLDSA65: 48, keyalg.MLDSA87: 64}
	out := map[string]int{}
	for _, a := range keyalg.All {
		if size, ok := sizes[a.Name]; ok {
			out[string(a.Identifier)] = size
		}
	}
	return out
}()

// shortestDigest returns the least length of a messageDigest for the key, or 0 if it is not an ML-DSA key.
func (b *Binding) shortestDigest() int { return shortestDigests[string(b.Identifier)] }

func (b *Binding) isMLDSA() bool { return b.shortestDigest() > 0 }

// protectionStart is the attribute CMSAlgorithmProtection (RFC 6211 §2) up to the last arc of the OID of a SHA-2 function.
var protectionStart = mustHex("302906092a864886f70d010934311c301a300b06096086480165030402")

// sha2Arcs has that arc by the length of a digest (RFC 5754 §2).
var sha2Arcs = map[int]byte{32: 1, 48: 2, 64: 3}

// checkMLDSA checks what RFC 9882 adds to signed attributes whose messageDigest has size bytes.
func (b *Binding) checkMLDSA(attributes []byte, size int) error {
	if least := b.shortestDigest(); size < least {
		return fmt.Errorf("signed attributes: a messageDigest of at least %d bytes expected (RFC 9882 §3.3)", least)
	}
	const signatureAlgorithm = 0xa1 // [1] IMPLICIT, in place of the tag of the AlgorithmIdentifier
	if !hasAttribute(attributes, slices.Concat(protectionStart, []byte{sha2Arcs[size], signatureAlgorithm}, b.Identifier[1:])) {
		return errors.New("signed attributes: CMSAlgorithmProtection must name the digest's algorithm and the key's (RFC 9882 §4)")
	}
	return nil
}
