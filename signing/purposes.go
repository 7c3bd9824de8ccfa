package signing

import (
	"context"
	"errors"
	"slices"

	"chancery/admin/policy"
	"chancery/audit"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// purposes declares the keys that sign files, digests and timestamps.
func purposes() []feature.Purpose {
	signsAnything := func(key string, _ int) []phrase.Phrase {
		return []phrase.Phrase{phrase.Of("The recipient can sign anything with key %s", key)}
	}
	certificatesEnd := []phrase.Phrase{
		phrase.Of("Its certificates for signing are revoked, so only signatures with a timestamp stay valid"),
	}
	usual := feature.UsualAlgorithms()
	forCode := []string{"RSA-3072", "RSA-4096", "P-256", "P-384"} // every format accepts RSA-3072
	forDigests := []string{"P-521", "RSA-2048", "RSA-PSS-2048", "RSA-PSS-3072", "RSA-PSS-4096", keyalg.Ed25519}

	all := []feature.Purpose{
		{
			ID: audit.PurposeDocument, Listed: 1, InForm: 3, Algorithms: usual, RevokedWithKey: true,
			IfDestroyed: certificatesEnd,
			IfExported:  signsAnything,
		},
		{
			ID: audit.PurposeCode, Listed: 2, InForm: 2, Algorithms: forCode, RevokedWithKey: true,
			IfRotated:   []phrase.Phrase{phrase.Of("If it signs an Android app, devices will refuse that app's updates")},
			IfDestroyed: certificatesEnd,
			IfExported:  signsAnything,
		},
		{
			ID: audit.PurposeOpenPGP, Listed: 3, InForm: 4, Algorithms: usual,
			IfRotated: []phrase.Phrase{feature.PublicKeyChanges},
			IfRetired: []phrase.Phrase{
				phrase.Of("People who import the OpenPGP key from then on cannot verify what those versions signed"),
			},
			IfExported: signsAnything,
		},
		{
			ID: audit.PurposeDigest, Listed: 4, InForm: 5,
			Algorithms:  slices.Concat(usual, forDigests),
			IfRotated:   []phrase.Phrase{feature.PublicKeyChanges},
			IfDestroyed: certificatesEnd,
			IfExported:  signsAnything,
		},
		{
			// Its certificate outlives the key, or verifiers would reject every timestamp that it made.
			ID: audit.PurposeTimestamp, Listed: 6, InForm: 10, Algorithms: usual,
			IfExported: func(key string, _ int) []phrase.Phrase {
				return []phrase.Phrase{phrase.Of("The recipient can sign timestamps for any time with key %s", key)}
			},
		},
	}

	for i, p := range all {
		all[i].CheckNewVersion = checkOwnCertificate
		all[i].Profile = ProfileFor(p.ID)
		all[i].OwnProfile = func(inForce *policy.Set, key string) string { return policyIn(inForce, key).Profile }
		all[i].CheckAlgorithm = func(algorithm string) error { return CanSign(p.ID, algorithm) }
	}
	return all
}

// checkOwnCertificate refuses a new version of a key whose policy supplies its certificate.
func checkOwnCertificate(inForce *policy.Set, key string) error {
	if d, _ := inForce.Find(PolicyKind, key); !SuppliedUntil(d.JSON).IsZero() {
		return phrase.Errorf("the certificate of key %s comes from another CA, and would not fit a new version; generate another key, "+
			"and have that CA certify it", key)
	}
	return nil
}

// Certify issues the certificate of a key's current version, if it is a key that signs and has none.
func (s *Signer) Certify(ctx context.Context, key string) error {
	_, err := s.Show(ctx, key)
	if errors.Is(err, ErrNoKey) {
		return nil
	}
	return err
}
