package keyalg

import (
	"crypto/mldsa"
	"fmt"
	"slices"
	"strings"
)

// The names of the parameter sets of FIPS 204.
const (
	MLDSA44 = "ML-DSA-44"
	MLDSA65 = "ML-DSA-65"
	MLDSA87 = "ML-DSA-87"
)

// MLDSA lists the ML-DSA algorithms, weakest first. It must not be changed.
//
// Their public keys have 1,312, 1,952 and 2,592 bytes, and their signatures 2,420, 3,309 and 4,627 bytes (FIPS 204, Table 2).
var MLDSA = []string{MLDSA44, MLDSA65, MLDSA87}

// mldsaSets has their parameters, in the same order.
var mldsaSets = []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()}

// The numbers of PKCS#11 v3.2 §6.67, which miekg/pkcs11 does not name.
const (
	MechMLDSAKeyPairGen = 0x1C
	MechMLDSA           = 0x1D // without a parameter it signs the message itself, with an empty context, as RFC 9881 §3 requires
	KeyTypeMLDSA        = 0x4A
	AttrParameterSet    = 0x61D
)

// AlgorithmIdentifiers: RFC 9881 §2, parameters absent.
var (
	identMLDSA44 = mustHex("300b0609608648016503040311")
	identMLDSA65 = mustHex("300b0609608648016503040312")
	identMLDSA87 = mustHex("300b0609608648016503040313")
)

// IsMLDSA reports whether a name is one of [MLDSA].
func IsMLDSA(name string) bool { return slices.Contains(MLDSA, name) }

// ParseMLDSA reads the CKA_VALUE of a public key. Its length determines the parameter set.
func ParseMLDSA(value []byte) (*mldsa.PublicKey, error) {
	for _, set := range mldsaSets {
		if set.PublicKeySize() == len(value) {
			return mldsa.NewPublicKey(set, value)
		}
	}
	return nil, fmt.Errorf("an ML-DSA public key of %d bytes fits no parameter set", len(value))
}

// mldsaPurposes are the purposes whose formats have a final standard for ML-DSA: RFC 9881 for X.509, RFC 9882 for CMS.
var mldsaPurposes = []string{"issuer", "ocsp", "code", "document", "timestamp"}

func checkMLDSAPurpose(name, purpose string) error {
	if IsMLDSA(name) && !slices.Contains(mldsaPurposes, purpose) {
		return fmt.Errorf("algorithm %s is only for the purposes %s, whose formats have a final standard for it",
			name, strings.Join(mldsaPurposes, ", "))
	}
	return nil
}
