// Package csrtest builds certification requests that may be wrong in every way, and answers them as another CA would.
package csrtest

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/hex"
	"math/big"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"golang.org/x/crypto/cryptobyte"
	cbasn1 "golang.org/x/crypto/cryptobyte/asn1"
)

// Extensions and attributes.
var (
	OIDSAN        = asn1.ObjectIdentifier{2, 5, 29, 17}
	OIDBasic      = asn1.ObjectIdentifier{2, 5, 29, 19}
	OIDKeyUsage   = asn1.ObjectIdentifier{2, 5, 29, 15}
	OIDEKU        = asn1.ObjectIdentifier{2, 5, 29, 37}
	OIDExtRequest = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 14}
	OIDChallenge  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 7}
)

// ECKey returns the P-256 key that signs requests by default.
var ECKey = sync.OnceValue(func() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) })

// RSAKey returns an RSA-2048 key, the same every time.
var RSAKey = sync.OnceValue(func() *rsa.PrivateKey { return must(rsa.GenerateKey(rand.Reader, 2048)) })

// Request is a certification request that may be wrong in every way.
type Request struct {
	Signer  crypto.Signer
	SPKI    []byte // nil: the signer's
	Subject []byte // Name DER; nil: empty
	Attrs   [][]byte
	More    []byte // after the attributes
	SHA1    bool   // signed with SHA-1
	Tail    []byte // after the signature, in the outer SEQUENCE
}

// Builder writes DER.
type Builder = cryptobyte.Builder

// Seq adds a SEQUENCE.
func Seq(b *Builder, f func(*Builder)) { b.AddASN1(cbasn1.SEQUENCE, f) }

// DER encodes and signs the request.
func (r Request) DER() []byte {
	if r.Signer == nil {
		r.Signer = ECKey()
	}
	if r.SPKI == nil {
		r.SPKI = must(x509.MarshalPKIXPublicKey(r.Signer.Public()))
	}
	if r.Subject == nil {
		r.Subject = []byte{0x30, 0}
	}

	var info Builder
	Seq(&info, func(b *Builder) {
		b.AddASN1Int64(0)
		b.AddBytes(r.Subject)
		b.AddBytes(r.SPKI)
		b.AddASN1(cbasn1.Tag(0).ContextSpecific().Constructed(), func(b *Builder) {
			for _, a := range r.Attrs {
				b.AddBytes(a)
			}
		})
		b.AddBytes(r.More)
	})

	return r.Sign(info.BytesOrPanic())
}

// Sign makes the request of a CertificationRequestInfo, whatever that is.
func (r Request) Sign(info []byte) []byte {
	if r.Signer == nil {
		r.Signer = ECKey()
	}

	alg := asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 3, 2}
	if _, ok := r.Signer.(*rsa.PrivateKey); ok {
		alg = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 11}
	}

	hash := crypto.SHA256
	if r.SHA1 {
		hash = crypto.SHA1
		alg = asn1.ObjectIdentifier{1, 2, 840, 10045, 4, 1}
	}

	sig := must(crypto.SignMessage(r.Signer, rand.Reader, info, hash))
	var out Builder
	Seq(&out, func(b *Builder) {
		b.AddBytes(info)
		Seq(b, func(b *Builder) {
			b.AddASN1ObjectIdentifier(alg)
			if _, ok := r.Signer.(*rsa.PrivateKey); ok {
				b.AddASN1NULL()
			}
		})
		b.AddASN1BitString(sig)
		b.AddBytes(r.Tail)
	})

	return out.BytesOrPanic()
}

// Attribute is one attribute with one value.
func Attribute(id asn1.ObjectIdentifier, value []byte) []byte {
	var out Builder
	Seq(&out, func(b *Builder) {
		b.AddASN1ObjectIdentifier(id)
		b.AddASN1(cbasn1.SET, func(b *Builder) { b.AddBytes(value) })
	})
	return out.BytesOrPanic()
}

// Extensions is the attribute that asks for extensions.
func Extensions(exts ...pkix.Extension) []byte {
	return Attribute(OIDExtRequest, must(asn1.Marshal(exts)))
}

// Ext is an extension that is not critical.
func Ext(id asn1.ObjectIdentifier, value []byte) pkix.Extension {
	return pkix.Extension{Id: id, Value: value}
}

// GeneralName is one GeneralName of a primitive kind: 1 e-mail, 2 DNS, 6 URI, 7 IP.
type GeneralName struct {
	Tag   int
	Value string
}

// DNS returns dNSNames.
func DNS(names ...string) (out []GeneralName) {
	for _, n := range names {
		out = append(out, GeneralName{2, n})
	}
	return out
}

// IP returns iPAddresses.
func IP(addrs ...string) (out []GeneralName) {
	for _, a := range addrs {
		out = append(out, GeneralName{7, string(netip.MustParseAddr(a).AsSlice())})
	}
	return out
}

// SANValue is the value of a subjectAltName extension.
func SANValue(names ...GeneralName) []byte {
	var out Builder
	Seq(&out, func(b *Builder) {
		for _, n := range names {
			b.AddASN1(cbasn1.Tag(n.Tag).ContextSpecific(), func(b *Builder) { b.AddBytes([]byte(n.Value)) })
		}
	})
	return out.BytesOrPanic()
}

// Asking is a request for names, with more extensions.
func Asking(names []GeneralName, more ...pkix.Extension) Request {
	return Request{Attrs: [][]byte{Extensions(append([]pkix.Extension{Ext(OIDSAN, SANValue(names...))}, more...)...)}}
}

// Good is a request without fault.
func Good(names ...string) []byte {
	if len(names) == 0 {
		names = []string{"www.lab.example"}
	}
	return Asking(DNS(names...)).DER()
}

// Subject is a Name with common names.
func Subject(cns ...string) []byte {
	var out Builder
	Seq(&out, func(b *Builder) {
		for _, cn := range cns {
			b.AddASN1(cbasn1.SET, func(b *Builder) {
				Seq(b, func(b *Builder) {
					b.AddASN1ObjectIdentifier(asn1.ObjectIdentifier{2, 5, 4, 3})
					b.AddASN1(cbasn1.UTF8String, func(b *Builder) { b.AddBytes([]byte(cn)) })
				})
			})
		}
	})

	return out.BytesOrPanic()
}

// WithKey is a request for www.lab.example with the public key spki, signed by another key.
func WithKey(spki []byte) []byte {
	r := Asking(DNS("www.lab.example"))
	r.SPKI = spki
	return r.DER()
}

// RSASPKI encodes any numbers as an RSA key.
func RSASPKI(n *big.Int, e int64) []byte {
	var key, out Builder
	Seq(&key, func(b *Builder) { b.AddASN1BigInt(n); b.AddASN1Int64(e) })
	Seq(&out, func(b *Builder) {
		Seq(b, func(b *Builder) {
			b.AddASN1ObjectIdentifier(asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 1, 1})
			b.AddASN1NULL()
		})
		b.AddASN1BitString(key.BytesOrPanic())
	})
	return out.BytesOrPanic()
}

// OtherSPKI encodes any bits as a key of an algorithm.
func OtherSPKI(bits []byte, ids ...asn1.ObjectIdentifier) []byte {
	var out Builder
	Seq(&out, func(b *Builder) {
		Seq(b, func(b *Builder) {
			for _, id := range ids {
				b.AddASN1ObjectIdentifier(id)
			}
		})
		b.AddASN1BitString(bits)
	})
	return out.BytesOrPanic()
}

// LongForm writes the length of the outer SEQUENCE of der with n bytes.
func LongForm(der []byte, n int) []byte {
	var v asn1.RawValue
	must(asn1.Unmarshal(der, &v))
	out := []byte{der[0], 0x80 | byte(n)}
	for i := n - 1; i >= 0; i-- {
		out = append(out, byte(len(v.Bytes)>>(8*i)))
	}
	return append(out, v.Bytes...)
}

// Nested is n SEQUENCEs, one inside the other, whose lengths are right.
func Nested(n int) []byte {
	var heads [][]byte
	size := 0
	for range n {
		var head []byte
		switch {
		case size < 0x80:
			head = []byte{0x30, byte(size)}
		case size < 0x100:
			head = []byte{0x30, 0x81, byte(size)}
		default:
			head = []byte{0x30, 0x82, byte(size >> 8), byte(size)}
		}

		heads = append(heads, head)
		size += len(head)
	}

	var out []byte
	for _, head := range slices.Backward(heads) {
		out = append(out, head...)
	}

	return out
}

// WithSubject returns a request with a subject.
func WithSubject(subject pkix.Name, r x509.CertificateRequest) []byte {
	r.Subject = subject
	return must(x509.CreateCertificateRequest(rand.Reader, &r, ECKey()))
}

// GoodWithNewKey returns a request without fault that has a subject and a key of its own.
func GoodWithNewKey(names ...string) []byte {
	k, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		panic(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader,
		&x509.CertificateRequest{Subject: pkix.Name{Organization: []string{"Roe Farms"}}, DNSNames: names}, k)
	if err != nil {
		panic(err)
	}
	return der
}

// Unhex decodes a serial.
func Unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// must is for what cannot fail in a test's own setup.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
