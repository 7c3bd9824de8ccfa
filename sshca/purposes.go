package sshca

import (
	"fmt"
	"strings"

	"chancery/feature"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/phrase"
)

// purposes declares the keys that certify users and hosts.
func purposes() []feature.Purpose {
	users := feature.Purpose{
		ID: User.Purpose(), Listed: 11, InForm: 8, ServesJobs: true,
		Algorithms:     append(feature.UsualAlgorithms(), "P-521", keyalg.Ed25519),
		CheckAlgorithm: func(algorithm string) error { return checkAlgorithm(User, algorithm) },
		IfRotated: []phrase.Phrase{
			phrase.Of("SSH servers and clients must fetch the CA's keys again before a new version takes over"),
		},
		IfRetired: []phrase.Phrase{
			phrase.Of("Their SSH certificates stop working wherever the CA's keys are fetched again, and do not renew"),
		},
		IfExported: func(key string, _ int) []phrase.Phrase {
			return []phrase.Phrase{phrase.Of("The recipient can issue SSH certificates for any name with key %s", key)}
		},
	}

	hosts := users
	hosts.ID = Host.Purpose()
	hosts.Listed++
	hosts.InForm++
	hosts.CheckAlgorithm = func(algorithm string) error { return checkAlgorithm(Host, algorithm) }
	return []feature.Purpose{users, hosts}
}

// algorithms are the algorithms of RFC 5656, RFC 8332 (rsa-sha2-256) and RFC 8709.
var algorithms = []string{"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096", keyalg.Ed25519}

func checkAlgorithm(t Type, algorithm string) error {
	if !keyalg.Among(algorithms, algorithm) {
		return fmt.Errorf("algorithm %s: a key for %s could never sign with it; allowed: %s",
			algorithm, t.Purpose(), strings.Join(algorithms, ", "))
	}
	if keyalg.HasOtherHash(algorithm) {
		return phrase.Errorf("algorithm %s: the hash of an SSH CA follows from its kind; leave the hash out", algorithm)
	}
	return nil
}
