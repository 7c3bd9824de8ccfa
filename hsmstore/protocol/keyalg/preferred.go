package keyalg

import "slices"

// preference orders the algorithms for new issuers and generated leaf keys. After P-384 come those that every client accepts, by speed,
// then the stronger ones that some clients refuse, and last the weakest.
var preference = []string{"P-384", "P-256", "RSA-3072", "RSA-4096", "P-521", MLDSA65, "ML-DSA-87", "ML-DSA-44", Ed25519, "RSA-2048"}

// Preferred returns the default algorithm of a new issuer or a generated leaf key: P-384, or else the best that allowed accepts. If it
// accepts none, the result is P-384, and the check of the request says what is wrong with that.
func Preferred(allowed func(algorithm string) bool) string {
	return preference[max(0, slices.IndexFunc(preference, allowed))]
}

// Best is [Preferred] where nothing limits the choice.
func Best() string { return preference[0] }
