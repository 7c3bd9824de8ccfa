package certprofile_test

import (
	"crypto/x509/pkix"
	"encoding/asn1"
	"testing"

	"chancery/ca/certprofile"
	"chancery/test/kit/expect"
)

// requestWithKey returns an unsigned request. The form of its key is checked before its signature.
func requestWithKey(t testing.TB, algorithm asn1.ObjectIdentifier, parameters any, key ...byte) []byte {
	t.Helper()

	type keyInfo struct {
		Algorithm pkix.AlgorithmIdentifier
		Key       asn1.BitString
	}
	type body struct {
		Version int
		Subject pkix.RDNSequence
		Key     keyInfo
	}
	type request struct {
		Body      body
		Algorithm pkix.AlgorithmIdentifier
		Signature asn1.BitString
	}

	encoded, err := asn1.Marshal(parameters)
	expect.Outcome(t, "encoding the parameters", err, "")
	id := pkix.AlgorithmIdentifier{Algorithm: algorithm, Parameters: asn1.RawValue{FullBytes: encoded}}
	der, err := asn1.Marshal(request{Body: body{Key: keyInfo{id, asn1.BitString{Bytes: key, BitLength: 8 * len(key)}}}, Algorithm: id})
	expect.Outcome(t, "encoding the request", err, "")
	return der
}

// unreadableKeys returns requests by what their refusal must say.
func unreadableKeys(t testing.TB) map[string][]byte {
	ec := asn1.ObjectIdentifier{1, 2, 840, 10045, 2, 1}
	p384 := asn1.ObjectIdentifier{1, 3, 132, 0, 34}
	return map[string][]byte{
		"explicit curve parameters": requestWithKey(t, ec, []int{1}, 4),
		"a compressed point":        requestWithKey(t, ec, p384, 2),
		"the curve brainpoolP256r1": requestWithKey(t, ec, asn1.ObjectIdentifier{1, 3, 36, 3, 3, 2, 8, 1, 1, 7}, 4),
		"the curve 1.2.3":           requestWithKey(t, ec, asn1.ObjectIdentifier{1, 2, 3}, 4),
		"restricted to RSA-PSS":     requestWithKey(t, asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 10}, []int{}, 1),
		"the key is malformed":      requestWithKey(t, ec, p384, 4),
	}
}

func TestRefusalNamesTheFormOfTheKey(t *testing.T) {
	for reason, der := range unreadableKeys(t) {
		_, err := certprofile.ReadCSR(der)
		expect.Error(t, "ReadCSR", err, reason)
	}
}

func FuzzReadCSR(f *testing.F) {
	for _, der := range unreadableKeys(f) {
		f.Add(der)
	}
	f.Fuzz(func(t *testing.T, der []byte) {
		if r, err := certprofile.ReadCSR(der); (r == nil) == (err == nil) {
			t.Errorf("ReadCSR = %v, %v; want either a request or a refusal", r, err)
		}
	})
}
