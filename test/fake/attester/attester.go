// Package attester stands in for those who vouch for devices: Apple's attestation service, and a CA for the attestation keys
// of TPMs. It writes its own ASN.1, so that tests do not check package san against itself.
package attester

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"time"

	"github.com/fxamacker/cbor/v2"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// NewKey generates a P-256 key.
func NewKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// Authority is a root with one intermediate, as Apple has it.
type Authority struct {
	Root, Intermediate *x509.Certificate

	key *ecdsa.PrivateKey // of the intermediate
}

// New creates an authority whose root has a name.
func New(name string) *Authority {
	create := func(cn string, parent *x509.Certificate, key, by *ecdsa.PrivateKey) *x509.Certificate {
		t := template()
		t.Subject.CommonName = cn
		t.IsCA = true
		t.KeyUsage = x509.KeyUsageCertSign
		if parent == nil {
			parent = t
		}
		return must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, t, parent, key.Public(), by))))
	}

	rootKey := NewKey()
	a := &Authority{key: NewKey(), Root: create(name, nil, rootKey, rootKey)}
	a.Intermediate = create(name+" Sub CA", a.Root, a.key, rootKey)
	return a
}

func template() *x509.Certificate {
	return &x509.Certificate{NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0), BasicConstraintsValid: true}
}

// PEM returns the root.
func (a *Authority) PEM() string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.Root.Raw}))
}

// Chain certifies a key, and returns x5c.
func (a *Authority) Chain(t *x509.Certificate, key crypto.PublicKey) [][]byte {
	return [][]byte{must(x509.CreateCertificate(rand.Reader, t, a.Intermediate, key, a.key)), a.Intermediate.Raw}
}

// Object encodes an attestation object.
func Object(format string, statement any) []byte {
	return must(cbor.Marshal(map[string]any{"fmt": format, "attStmt": statement}))
}

// AppleDevice is what Apple says about a device. What is empty is left out.
type AppleDevice struct{ Serial, UDID, OS, Token string }

// Apple returns the attestation object of a device's key.
func (a *Authority) Apple(d AppleDevice, key crypto.PublicKey) []byte {
	t := template()
	add := func(value []byte, arcs ...int) {
		if len(value) > 0 {
			id := append(asn1.ObjectIdentifier{1, 2, 840, 113635, 100, 8}, arcs...)
			t.ExtraExtensions = append(t.ExtraExtensions, pkix.Extension{Id: id, Value: value})
		}
	}

	t.Subject.CommonName = "device"
	add([]byte(d.Serial), 9, 1)
	add([]byte(d.UDID), 9, 2)
	add([]byte(d.OS), 10, 1)
	if d.Token != "" {
		code := sha256.Sum256([]byte(d.Token))
		add(code[:], 11, 1)
	}

	return Object("apple", map[string]any{"x5c": a.Chain(t, key)})
}

// AKTemplate returns the certificate of a TPM's attestation key (WebAuthn §8.3.1), with permanent identifiers.
func AKTemplate(ids ...string) *x509.Certificate {
	type identifier struct {
		Value string `asn1:"utf8"`
	}
	type otherName struct {
		Type  asn1.ObjectIdentifier
		Value identifier `asn1:"explicit,tag:0"`
	}

	model := pkix.RDNSequence{{{Type: asn1.ObjectIdentifier{2, 23, 133, 2, 2}, Value: "swtpm"}}}
	names := []asn1.RawValue{{Class: asn1.ClassContextSpecific, Tag: 4, IsCompound: true, Bytes: must(asn1.Marshal(model))}}
	for _, id := range ids {
		name := otherName{asn1.ObjectIdentifier{1, 3, 6, 1, 5, 5, 7, 8, 3}, identifier{id}}
		names = append(names, asn1.RawValue{FullBytes: must(asn1.MarshalWithParams(name, "tag:0"))})
	}

	t := template()
	t.UnknownExtKeyUsage = []asn1.ObjectIdentifier{{2, 23, 133, 8, 3}}
	t.ExtraExtensions = []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 5, 29, 17}, Critical: true, Value: must(asn1.Marshal(names))}}
	return t
}
