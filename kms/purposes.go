package kms

import (
	"encoding/json/v2"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// purposes declares the keys on which data depends: the keys that encrypt and decrypt, and RSA keys that only decrypt.
func purposes() []feature.Purpose {
	decryptsAll := func(key string, version int) []phrase.Phrase {
		return []phrase.Phrase{phrase.Of("The recipient can decrypt all that version %d of %s has encrypted or will encrypt", version, key)}
	}
	return []feature.Purpose{
		{
			ID: audit.PurposeEncryption, Listed: 8, InForm: 1, Algorithms: []string{keyalg.HMAC256},
			Retire: retireBefore,
			IfExported: func(key string, version int) []phrase.Phrase {
				return append(decryptsAll(key, version), phrase.Of("The recipient can also make ciphertexts that this server accepts"))
			},
		},
		{
			ID: audit.PurposeDecrypt, Listed: 9, InForm: 6, Algorithms: []string{"RSA-OAEP-3072", "RSA-OAEP-2048", "RSA-OAEP-4096"},
			Retire: retireBefore,
			IfRotated: []phrase.Phrase{
				feature.PublicKeyChanges, phrase.Of("With PKCS #1 v1.5 padding, an earlier version decrypts only if the request names it"),
			},
			IfExported: decryptsAll,
		},
	}
}

// retireBefore never lowers the oldest version, which would bring retired ones back.
func retireBefore(key string, inForce []byte, oldest int) (change policy.Change, err error) {
	var rules Policy
	if inForce != nil {
		if rules, err = ReadPolicy(inForce); err != nil {
			return policy.Change{}, err
		}
	}
	rules.OldestVersion = max(rules.OldestVersion, oldest)

	change = policy.Change{Kind: PolicyKind, Name: key}
	if change.Document, err = json.Marshal(rules); err != nil {
		return policy.Change{}, err
	}
	if err := change.Document.Canonicalize(); err != nil {
		return policy.Change{}, err
	}
	return change, nil
}
