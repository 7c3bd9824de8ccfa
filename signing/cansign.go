package signing

import (
	"fmt"
	"strings"

	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
)

// algorithms are those that the signatures of a purpose can be made with, as package hsmstore names them. CMS as
// package cms writes it has no RSASSA-PSS and no Ed25519; OpenPGP keys have no curve for P-521 that all programs know
// (RFC 9580 §9.2 leaves it optional). Purposes that are not here sign with every algorithm that their tokens have.
var algorithms = map[audit.Purpose][]string{
	audit.PurposeDocument:  {"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"},
	audit.PurposeCode:      {"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"},
	audit.PurposeTimestamp: {"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"},
	audit.PurposeOpenPGP:   {"P-256", "P-384", "RSA-2048", "RSA-3072", "RSA-4096"},
	audit.PurposeSSHUser:   sshAlgorithms,
	audit.PurposeSSHHost:   sshAlgorithms,
	audit.PurposeDigest: {
		"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096", "RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", keyalg.Ed25519,
	},
}

// sshAlgorithms are those of RFC 5656, RFC 8332 (rsa-sha2-256) and RFC 8709.
var sshAlgorithms = []string{"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096", keyalg.Ed25519}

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
	if (purpose == audit.PurposeSSHUser || purpose == audit.PurposeSSHHost) && keyalg.HasOtherHash(algorithm) {
		return fmt.Errorf("algorithm %s: the hash of an SSH CA follows from its kind; leave the hash out", algorithm)
	}
	return nil
}

// KeyProfile returns the profile of the certificates that keys of a purpose get; "": they get none automatically.
func KeyProfile(purpose audit.Purpose) string { return keyProfiles[purpose] }
