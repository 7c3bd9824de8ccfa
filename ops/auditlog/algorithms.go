package auditlog

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
)

// algorithmNames are the signature algorithms that Chancery uses (RFC 5758 §3.2, RFC 8017 §A.2, RFC 8410 §3, RFC 9881 §2).
var algorithmNames = map[string]string{
	"1.2.840.10045.4.3.2":     "ecdsa-with-SHA256",
	"1.2.840.10045.4.3.3":     "ecdsa-with-SHA384",
	"1.2.840.10045.4.3.4":     "ecdsa-with-SHA512",
	"1.2.840.113549.1.1.11":   "sha256WithRSAEncryption",
	"1.2.840.113549.1.1.12":   "sha384WithRSAEncryption",
	"1.2.840.113549.1.1.13":   "sha512WithRSAEncryption",
	"1.2.840.113549.1.1.10":   "RSASSA-PSS",
	"1.3.101.112":             "Ed25519",
	"2.16.840.1.101.3.4.3.17": "ML-DSA-44",
	"2.16.840.1.101.3.4.3.18": "ML-DSA-65",
	"2.16.840.1.101.3.4.3.19": "ML-DSA-87",
}

// AlgorithmName returns the name of a field audit.TagAlgorithm, or else its OID, or else the value in hexadecimal.
func AlgorithmName(der []byte) string {
	var id pkix.AlgorithmIdentifier
	if rest, err := asn1.Unmarshal(der, &id); err != nil || len(rest) > 0 {
		return hex.EncodeToString(der)
	}
	oid := id.Algorithm.String()
	if name, ok := algorithmNames[oid]; ok {
		return name
	}
	return oid
}
