package catest

import (
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"math/big"
	"time"
)

// The algorithms of old roots (RFC 3279 §2.2).
var oldAlgorithms = map[x509.SignatureAlgorithm]struct {
	id   pkix.AlgorithmIdentifier
	hash crypto.Hash
}{
	x509.MD5WithRSA:    {pkix.AlgorithmIdentifier{Algorithm: []int{1, 2, 840, 113549, 1, 1, 4}, Parameters: asn1.NullRawValue}, crypto.MD5},
	x509.ECDSAWithSHA1: {pkix.AlgorithmIdentifier{Algorithm: []int{1, 2, 840, 10045, 4, 1}}, crypto.SHA1},
}

// Version1Root returns a root as crypto/x509 makes none: without extensions, signed with MD5 or SHA-1, with any serial, and with a
// common name that is a PrintableString whatever its characters.
func Version1Root(key crypto.Signer, algorithm x509.SignatureAlgorithm, serial int64, commonName string) []byte {
	old := oldAlgorithms[algorithm]
	name := pkix.RDNSequence{{{Type: []int{2, 5, 4, 3}, Value: asn1.RawValue{Tag: asn1.TagPrintableString, Bytes: []byte(commonName)}}}}
	now := time.Now().UTC()
	tbs := must(asn1.Marshal(struct {
		Serial    *big.Int
		Algorithm pkix.AlgorithmIdentifier
		Issuer    pkix.RDNSequence
		Validity  []time.Time
		Subject   pkix.RDNSequence
		Key       asn1.RawValue
	}{
		big.NewInt(serial), old.id, name, []time.Time{now.AddDate(-15, 0, 0), now.AddDate(10, 0, 0)}, name,
		asn1.RawValue{FullBytes: must(x509.MarshalPKIXPublicKey(key.Public()))},
	}))

	digest := old.hash.New()
	digest.Write(tbs)
	signature := must(key.Sign(rand.Reader, digest.Sum(nil), old.hash))
	return must(asn1.Marshal([]any{asn1.RawValue{FullBytes: tbs}, old.id, asn1.BitString{Bytes: signature, BitLength: 8 * len(signature)}}))
}
