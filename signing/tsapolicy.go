package signing

import (
	"crypto/x509"
	"math/big"
)

// TimestampPolicy returns the configured policy, or else the audit log's UUID below the arc that Microsoft keeps for self-made identifiers
// (learn.microsoft.com, "Obtaining an Object Identifier from Microsoft"). It is cut into small numbers, as readers need not take an arc
// above 2^28 (RFC 5280 appendix B), and Go's take none above 2^31.
func TimestampPolicy(configured string, ledger [32]byte) (x509.OID, error) {
	if configured != "" {
		return x509.ParseOID(configured)
	}
	arcs, rest := []uint64{1, 2, 840, 113556, 1, 8000, 2554}, uuidOf(ledger)
	for _, octets := range []int{2, 2, 2, 2, 2, 3, 3} {
		arcs, rest = append(arcs, new(big.Int).SetBytes(rest[:octets]).Uint64()), rest[octets:]
	}
	return x509.OIDFromInts(arcs)
}

// EarlierTimestampPolicies returns the default of release 0.2.0, for clients that ask for it: the UUID below 2.25 (ITU-T X.667 §7).
func EarlierTimestampPolicies(configured string, ledger [32]byte) []x509.OID {
	policy, err := x509.ParseOID("2.25." + new(big.Int).SetBytes(uuidOf(ledger)).String())
	if err != nil || configured != "" {
		return nil
	}
	return []x509.OID{policy}
}

func uuidOf(id [32]byte) []byte {
	id[6], id[8] = id[6]&0x0f|0x80, id[8]&0x3f|0x80 // version 8, RFC 9562 §5.8
	return id[:16]
}
