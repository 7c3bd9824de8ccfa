// Package csr turns the names that a person types into a certificate request (RFC 2986).
package csr

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/mldsa"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"chancery/ca/san"
	"chancery/internal/dn"
	"chancery/internal/refusal"
)

// Words splits a list of names at spaces, commas and line breaks. A device's ID with spaces must have a line of its own.
func Words(text string) (words []string) {
	isSeparator := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(",、", r) }
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); san.IsManagedID(line) {
			words = append(words, line)
		} else {
			words = append(words, strings.FieldsFunc(line, isSeparator)...)
		}
	}
	return words
}

// Names reads the [Words] of a text, each as [san.Typed] does.
func Names(text string) (out []san.Name, err error) {
	for _, word := range Words(text) {
		n, err := san.Typed(word)
		if err != nil {
			return nil, refusal.New(refusal.BadName, "names", "%q is not a valid name: %v", refusal.Clip(word), err)
		}
		if !slices.Contains(out, n) {
			out = append(out, n)
		}
	}
	return out, nil
}

// Template returns the request for names as [Names] reads them. subject may be empty. The CN defaults to the first name, for profiles that
// take a CN.
func Template(names string, subject dn.Name) (*x509.CertificateRequest, error) {
	all, err := Names(names)
	if err != nil {
		return nil, err
	}

	t := &x509.CertificateRequest{}
	for _, n := range all {
		switch n.Kind {
		case san.DNS:
			t.DNSNames = append(t.DNSNames, n.Value)
		case san.IP:
			t.IPAddresses = append(t.IPAddresses, n.Addr().AsSlice())
		case san.Email:
			t.EmailAddresses = append(t.EmailAddresses, n.Value)
		case san.URI:
			u, err := url.Parse(n.Value)
			if err != nil {
				return nil, err // not expected, since san.Parse accepted it
			}
			t.URIs = append(t.URIs, u)
		}
	}

	// A CN has at most 64 characters (ub-common-name, RFC 5280 appendix A.1).
	firstNameFits := len(t.DNSNames) > 0 && len(t.DNSNames[0]) <= 64
	if subject.Values(dn.CN) == nil && firstNameFits {
		subject = subject.WithCommonName(t.DNSNames[0])
	}

	if len(all)+len(subject) == 0 {
		return nil, refusal.New(refusal.BadName, "names", "give at least one name, or a subject")
	}
	if t.RawSubject, err = subject.DER(); err != nil {
		return nil, refusal.New(refusal.BadName, "subject", "%v", err)
	}

	t.ExtraExtensions = san.AccountExtensions(all, len(subject) == 0)
	return t, nil
}

// Sample signs a request with a key that nobody keeps, for previews.
func Sample(t *x509.CertificateRequest) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generating a throwaway key: %w", err)
	}
	return x509.CreateCertificateRequest(rand.Reader, t, key)
}

// Info returns the CertificationRequestInfo (RFC 2986 §4.1) for a public key, SPKI DER, whose holder signs it elsewhere.
func Info(t *x509.CertificateRequest, spki []byte) ([]byte, error) {
	if _, err := x509.ParsePKIXPublicKey(spki); err != nil {
		return nil, refusal.New(refusal.BadPublicKey, "key", "it is not a public key (RFC 5280 §4.1.2.7)")
	}

	// crypto/x509 encodes only what it can sign. So a sample is made with a throwaway key, and the key is then exchanged.
	sample, err := Sample(t)
	if err != nil {
		return nil, err
	}

	var request struct {
		Info                 struct{ Version, Subject, Key, Attributes asn1.RawValue }
		Algorithm, Signature asn1.RawValue
	}
	if _, err := asn1.Unmarshal(sample, &request); err != nil {
		return nil, fmt.Errorf("reading the sample request: %w", err)
	}
	request.Info.Key = asn1.RawValue{FullBytes: spki}
	return asn1.Marshal(request.Info)
}

// KeyTypes are the keys that both [GenerateKey] and browsers can generate, as profiles name them.
var KeyTypes = []string{"P-256", "P-384", "P-521", "RSA-2048", "RSA-3072", "RSA-4096"}

// Ed25519 is a type of key that the console does not generate.
const Ed25519 = "Ed25519"

// EveryKeyType lists all that [GenerateKey] can generate.
var EveryKeyType = slices.Concat(KeyTypes, []string{Ed25519, "ML-DSA-44", "ML-DSA-65", "ML-DSA-87"})

// GenerateKey generates a software key of one of [EveryKeyType], in any letter case.
func GenerateKey(kind string) (crypto.Signer, error) {
	if strings.EqualFold(kind, Ed25519) {
		_, key, err := ed25519.GenerateKey(rand.Reader)
		return key, err
	}

	for _, set := range []mldsa.Parameters{mldsa.MLDSA44(), mldsa.MLDSA65(), mldsa.MLDSA87()} {
		// The ACME client lego writes these names without hyphens.
		if strings.EqualFold(kind, set.String()) || strings.EqualFold(kind, strings.ReplaceAll(set.String(), "-", "")) {
			return mldsa.GenerateKey(set)
		}
	}

	if curve := map[string]elliptic.Curve{
		"P-256": elliptic.P256(),
		"P-384": elliptic.P384(),
		"P-521": elliptic.P521(),
	}[strings.ToUpper(kind)]; curve != nil {
		return ecdsa.GenerateKey(curve, rand.Reader)
	}

	if size := map[string]int{"RSA-2048": 2048, "RSA-3072": 3072, "RSA-4096": 4096}[strings.ToUpper(kind)]; size != 0 {
		return rsa.GenerateKey(rand.Reader, size)
	}

	return nil, fmt.Errorf("key type %q is unknown; allowed: %s", refusal.Clip(kind), strings.Join(EveryKeyType, ", "))
}
