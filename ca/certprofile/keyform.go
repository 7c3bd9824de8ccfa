package certprofile

import (
	"cmp"
	"encoding/asn1"
	"slices"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/internal/refusal"
)

var (
	oidECPublicKey = asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}      // RFC 5480 §2.1.1
	oidRSAPSSKey   = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10} // RFC 4055 §3.1
)

// nistCurves are P-224, P-256, P-384 and P-521 (RFC 5480 §2.1.1.1), which crypto/x509 reads.
var nistCurves = []string{"1.3.132.0.33", "1.2.840.10045.3.1.7", "1.3.132.0.34", "1.3.132.0.35"}

// unsupportedKinds names curves and algorithms that OpenSSL offers, and no profile can allow.
var unsupportedKinds = map[string]string{
	"1.3.36.3.3.2.8.1.1.7":  "brainpoolP256r1", // RFC 5639 §4.1
	"1.3.36.3.3.2.8.1.1.9":  "brainpoolP320r1",
	"1.3.36.3.3.2.8.1.1.11": "brainpoolP384r1",
	"1.3.36.3.3.2.8.1.1.13": "brainpoolP512r1",
	"1.3.132.0.10":          "secp256k1",
	"1.2.840.10045.3.1.1":   "P-192",
	"1.2.156.10197.1.301":   "SM2",
	"1.3.101.113":           "Ed448", // RFC 8410 §3
}

// checkKeyForm refuses, by name, the forms of a SubjectPublicKeyInfo that other software shows as a good key and crypto/x509 does not
// read. It accepts whatever it cannot name, so it does not replace parsing.
func checkKeyForm(spki []byte) error {
	const field = "csr.subjectPublicKeyInfo"
	var info, algorithm cryptobyte.String
	var id, curve asn1.ObjectIdentifier
	var point []byte

	in := cryptobyte.String(spki)
	hasAlgorithm := in.ReadASN1(&info, cbasn1.SEQUENCE) && info.ReadASN1(&algorithm, cbasn1.SEQUENCE)
	if !hasAlgorithm || !algorithm.ReadASN1ObjectIdentifier(&id) || !info.ReadASN1BitStringAsBytes(&point) {
		return nil
	}

	switch {
	case id.Equal(oidRSAPSSKey):
		return refusal.New(refusal.BadPublicKey, field,
			"the key is restricted to RSA-PSS; generate a plain RSA key, which can make PSS signatures too")
	case unsupportedKinds[id.String()] != "":
		return unsupportedKind(field, id)
	case !id.Equal(oidECPublicKey):
		return nil
	case algorithm.PeekASN1Tag(cbasn1.SEQUENCE):
		return refusal.New(refusal.BadPublicKey, field, "the key has explicit curve parameters, which RFC 5480 forbids; encode it with a "+
			"named curve (openssl ec -param_enc named_curve), and create the request again")
	case !algorithm.ReadASN1ObjectIdentifier(&curve):
		return nil
	case !slices.Contains(nistCurves, curve.String()):
		return unsupportedKind(field, curve)
	case len(point) > 0 && (point[0] == 2 || point[0] == 3): // RFC 5480 §2.2
		return refusal.New(refusal.BadPublicKey, field, "the key is a compressed point, which many clients cannot read; encode it "+
			"uncompressed (openssl ec -conv_form uncompressed), and create the request again")
	}

	return nil
}

func unsupportedKind(field string, id asn1.ObjectIdentifier) error {
	return refusal.New(refusal.BadPublicKey, field, "the key is on the curve %s, which is not supported; generate a P-256 or P-384 key",
		cmp.Or(unsupportedKinds[id.String()], refusal.Clip(id.String())))
}
