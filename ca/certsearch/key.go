package certsearch

import (
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"slices"

	"chancery/internal/certfile"
	"chancery/internal/refusal"
)

// KeyOf finds the key that a text identifies: the SHA-256 of its SPKI in hex, or a PEM block of the public key, of a
// certificate, or of a request.
func KeyOf(text string) (key [32]byte, err error) {
	const allowed = "give the SHA-256 of the SubjectPublicKeyInfo in hex, or the public key, a certificate or a request, in PEM"
	bad := func(what string) error { return refusal.New(refusal.BadPublicKey, "key", "%s; %s", what, allowed) }
	if b, err := hex.DecodeString(text); err == nil && len(b) == len(key) {
		return [32]byte(b), nil
	}

	all, err := certfile.Objects([]byte(text))
	if err != nil {
		return key, bad(err.Error())
	}

	for _, one := range all {
		if spki := spkiIn(one); spki != nil {
			return sha256.Sum256(spki), nil
		}
	}

	if all[0].Kind == "" {
		return key, bad("it is neither")
	}

	return key, bad("a PEM block " + refusal.Clip(all[0].Kind) + " is not one of these, or cannot be read")
}

// spkiIn returns the SubjectPublicKeyInfo of a public key, certificate or request; nil for anything else. Of several certificates in a file
// the first is the certificate of the end entity (RFC 8446 §4.4.2).
func spkiIn(one certfile.DER) []byte {
	kind := func(names ...string) bool { return one.Kind == "" || slices.Contains(names, one.Kind) }
	if kind(certfile.Certificate) {
		if c, err := certfile.Parse(one.Bytes); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}

	if kind("CERTIFICATE REQUEST", "NEW CERTIFICATE REQUEST") {
		if c, err := certfile.ParseRequest(one.Bytes); err == nil {
			return c.RawSubjectPublicKeyInfo
		}
	}

	if kind("PUBLIC KEY") {
		if _, err := x509.ParsePKIXPublicKey(one.Bytes); err == nil {
			return one.Bytes
		}
	}

	return nil
}
