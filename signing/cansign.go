package signing

import (
	"crypto"
	"crypto/mldsa"
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/registry"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
)

// algorithms are the algorithms that the signatures of a purpose can be made with, as package hsmstore names them. CMS as package cms
// writes it has no RSASSA-PSS and no Ed25519; OpenPGP keys have no curve for P-521 that all programs know (RFC 9580 §9.2 leaves it
// optional). Purposes that are not here sign with every algorithm that their tokens have.
var algorithms = map[audit.Purpose][]string{
	audit.PurposeDocument:  cmsAlgorithms,
	audit.PurposeCode:      cmsAlgorithms,
	audit.PurposeTimestamp: cmsAlgorithms,
	audit.PurposeOpenPGP:   {"P-256", "P-384", "RSA-2048", "RSA-3072", "RSA-4096"},
	audit.PurposeDigest: {
		"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096", "RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", keyalg.Ed25519,
	},
}

// cmsAlgorithms are the algorithms of RFC 5754 and RFC 9882. [registry.CheckKey] limits the formats of ML-DSA keys.
var cmsAlgorithms = append([]string{"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"}, keyalg.MLDSA...)

// CanSign reports why a key of a purpose could never sign with an algorithm; nil: it can. Officers should not be asked
// for such a key.
func CanSign(purpose audit.Purpose, algorithm string) error {
	if err := keyalg.CheckPurpose(algorithm, purpose.String()); err != nil || algorithm == keyalg.Secp256k1 {
		return err
	}
	if allowed := algorithms[purpose]; allowed != nil && !keyalg.Among(allowed, algorithm) {
		return fmt.Errorf("algorithm %s: a key for %s could never sign with it; allowed: %s",
			algorithm, purpose, strings.Join(allowed, ", "))
	}
	if purpose == audit.PurposeOpenPGP && keyalg.HasOtherHash(algorithm) {
		return fmt.Errorf("algorithm %s: the hash of an OpenPGP key follows from its kind; leave the hash out", algorithm)
	}

	return nil
}

// checkFormat refuses a format that the algorithm of a key cannot sign; field is where the request names the format.
func checkFormat(name string, key *hsmstore.Key, format, field string) error {
	if err := registry.CheckKey(format, key.Public()); err != nil {
		return refusal.New(refusal.AgainstPolicy, field, "key %s: %v", name, err)
	}
	return nil
}

// contentHash returns the function by which files and time-stamps are hashed for a key.
func contentHash(key *hsmstore.Key) crypto.Hash {
	if keyalg.IsMLDSA(key.Algorithm()) {
		return cms.MLDSAHash
	}
	return key.Hash()
}

// checkHash refuses a digest by a hash that a key does not sign with. ML-DSA keys take any that is strong enough.
func checkHash(name string, key *hsmstore.Key, hash crypto.Hash) error {
	if public, ok := key.Public().(*mldsa.PublicKey); ok {
		if err := cms.CheckMLDSAHash(public, hash); err != nil {
			return refusal.New(refusal.BadStatement, "/statement/hash", "key %s: %v", name, err)
		}
	} else if hash != key.Hash() {
		return refusal.New(refusal.BadStatement, "/statement/hash", "key %s signs with %s; hash the file with that",
			name, formats.HashName(key.Hash()))
	}
	return nil
}
