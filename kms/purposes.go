package kms

import (
	"fmt"

	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
)

// purposes declares the keys on which data depends: those that encrypt and decrypt, and RSA keys that only decrypt.
func purposes() []feature.Purpose {
	decryptsAll := func(key string, version int) []string {
		return []string{fmt.Sprintf("The recipient can decrypt all that version %d of %s has encrypted or will encrypt", version, key)}
	}
	return []feature.Purpose{
		{
			ID: audit.PurposeSealing, Listed: 8, InForm: 1, Algorithms: []string{keyalg.HMAC256},
			IfExported: func(key string, version int) []string {
				return append(decryptsAll(key, version), "The recipient can also make ciphertexts that this server accepts")
			},
		},
		{
			ID: audit.PurposeDecrypt, Listed: 9, InForm: 6, Algorithms: []string{"RSA-OAEP-3072", "RSA-OAEP-2048", "RSA-OAEP-4096"},
			IfRotated: []string{
				feature.PublicKeyChanges, "With PKCS #1 v1.5 padding, an earlier version decrypts only if the request names it",
			},
			IfExported: decryptsAll,
		},
	}
}
