package keys

import (
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// Purposes returns the table of all purposes: the purposes that every CA has, and the purposes of the features.
func Purposes(features feature.List) feature.Purposes {
	ofOneHSM := func(key string) error {
		return refuse("name", "key %s belongs to one HSM, and is replaced with it: chancery hsm add, then chancery hsm remove", key)
	}

	central := feature.Purposes{
		{
			// This purpose is not listed, because such a key is bound to a subject when it is generated.
			ID: audit.PurposeIssuer, ServesJobs: true,
			CannotRotate: func(key string) error {
				return refuse("name", "key %s belongs to a CA, and is replaced with its certificate: chancery ca rotate %s", key, key)
			},
			IfExported: func(key string, _ int) []phrase.Phrase {
				return []phrase.Phrase{
					phrase.Of("The recipient can issue certificates as the CA of key %s, and its clients will accept them", key),
				}
			},
		},
		{
			ID: audit.PurposeOCSP, Listed: 5, InForm: 11, Algorithms: feature.UsualAlgorithms(), Profile: ca.OCSPProfile, ServesJobs: true,
			CannotRotate: func(key string) error {
				return refuse("name",
					"key %s answers OCSP requests; create another key, and name it as ocsp.key in the settings of its CA", key)
			},
			IfExported: func(key string, _ int) []phrase.Phrase {
				return []phrase.Phrase{phrase.Of("The recipient can answer with key %s that a revoked certificate is good", key)}
			},
		},
		{
			ID: audit.PurposeSecret, Listed: 7, InForm: 12, Algorithms: []string{keyalg.HMAC256, keyalg.AES256}, ServesJobs: true,
			CannotRotate: func(key string) error {
				return refuse("name", "the server derives secrets from key %s, which would all change; "+
					"generate another key, and name it where this one is named", key)
			},
		},

		// These keys come with an HSM and with genesis. An HSM that joined before HSMs had their own checkpoint keys may request such a
		// key.
		{ID: audit.PurposeCheckpoint, Listed: 13, CannotRotate: ofOneHSM},
		{ID: audit.PurposeProbe, CannotRotate: ofOneHSM},
	}
	return append(central, features.Purposes()...)
}
