package leaftbs_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"io"
	"math/big"
	mathrand "math/rand/v2"
	"net"
	"net/url"
	"strings"
	"testing"
	"time"

	"chancery/ca/internal/leaftbs"
)

// keeper is a signer that keeps the message.
type keeper struct {
	pub crypto.PublicKey
	tbs []byte
}

var errKept = errors.New("kept")

func (k *keeper) Public() crypto.PublicKey                                { return k.pub }
func (*keeper) Sign(io.Reader, []byte, crypto.SignerOpts) ([]byte, error) { return nil, errKept }

func (k *keeper) SignMessage(_ io.Reader, tbs []byte, _ crypto.SignerOpts) ([]byte, error) {
	k.tbs = tbs
	return nil, errKept
}

func oneOf[T any](r *mathrand.Rand, all ...T) T { return all[r.IntN(len(all))] }

func someOf[T any](r *mathrand.Rand, all ...T) (out []T) {
	for range r.IntN(3) {
		out = append(out, oneOf(r, all...))
	}
	return out
}

func template(r *mathrand.Rand, name string, seconds int64) *x509.Certificate {
	id := func(arcs ...int) asn1.ObjectIdentifier { return arcs }
	extra := func(arcs ...int) pkix.Extension {
		return pkix.Extension{Id: arcs, Critical: oneOf(r, true, false), Value: []byte(name)}
	}
	return &x509.Certificate{
		SerialNumber: new(big.Int).Lsh(big.NewInt(r.Int64()), r.UintN(90)),
		SignatureAlgorithm: oneOf(r, x509.ECDSAWithSHA256, x509.ECDSAWithSHA384, x509.ECDSAWithSHA512, x509.SHA256WithRSA,
			x509.SHA384WithRSA, x509.SHA512WithRSA),
		NotBefore:             time.Unix(seconds, r.Int64N(1e9)).In(time.FixedZone("", 9*3600)),
		NotAfter:              time.Unix(seconds+oneOf[int64](r, 1, 86400, 1<<31), 0),
		RawSubject:            oneOf(r, nil, []byte{0x30, 0}, []byte("\x30\x0c\x31\x0a\x30\x08\x06\x03\x55\x04\x03\x13\x01a")),
		KeyUsage:              oneOf(r, 0, x509.KeyUsage(r.IntN(1<<9))),
		ExtKeyUsage:           someOf(r, x509.ExtKeyUsage(r.IntN(14)), x509.ExtKeyUsageServerAuth),
		UnknownExtKeyUsage:    someOf(r, id(1, 3, 6, 1, 4, 1, 311, 20, 2, 2), id(2, 999, 1<<30)),
		BasicConstraintsValid: true,
		SubjectKeyId:          oneOf(r, nil, bytes.Repeat([]byte{1}, 20)),
		AuthorityKeyId:        oneOf(r, nil, bytes.Repeat([]byte{2}, 200)),
		OCSPServer:            someOf(r, "http://ca.example/ocsp", name),
		IssuingCertificateURL: someOf(r, "http://ca.example/ca.cer", name),
		CRLDistributionPoints: someOf(r, "http://ca.example/1.crl", name),
		DNSNames:              someOf(r, "*.example", name),
		EmailAddresses:        someOf(r, "a@example", name),
		IPAddresses:           someOf(r, net.IP{10, 0, 0, 1}, net.IPv4(10, 0, 0, 2), net.IPv6loopback),
		URIs:                  someOf(r, &url.URL{Scheme: "spiffe", Host: "example", Path: name}, &url.URL{Scheme: "urn", Opaque: name}),
		ExtraExtensions: someOf(r, extra(1, 2, 3), extra(2, 5, 29, oneOf(r, 14, 15, 17, 19, 31, 32, 35, 37)),
			extra(1, 3, 6, 1, 5, 5, 7, 1, 1)),
	}
}

func FuzzEncodesAsCryptoX509(f *testing.F) {
	const lastUTCTime, lastTime = 2524607999, 253402300799
	for seed := range uint64(40) {
		f.Add(seed, "www.example", int64(1800000000))
		f.Add(seed+40, strings.Repeat("long.", 60), int64(lastUTCTime))
		f.Add(seed+80, "bücher.example", int64(-1e9))
		f.Add(seed+120, "", int64(lastTime-1))
	}

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.Fatal(err)
	}
	spki, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		f.Fatal(err)
	}

	issuer := &x509.Certificate{RawSubject: []byte("\x30\x0d\x31\x0b\x30\x09\x06\x03\x55\x04\x03\x13\x02CA")}
	f.Fuzz(func(t *testing.T, seed uint64, name string, seconds int64) {
		tmpl := template(mathrand.New(mathrand.NewPCG(seed, 0)), name, seconds)
		want := &keeper{pub: key.Public()}
		if strings.HasSuffix(tmpl.SignatureAlgorithm.String(), "RSA") {
			want.pub = &rsa.PublicKey{}
		}

		_, refused := x509.CreateCertificate(rand.Reader, tmpl, issuer, key.Public(), want)
		got, err := leaftbs.Encode(tmpl, issuer.RawSubject, spki)
		if errors.Is(refused, errKept) != (err == nil) || !bytes.Equal(got, want.tbs) {
			t.Errorf("got %x, %v\ncrypto/x509: %x, %v", got, err, want.tbs, refused)
		}
	})
}
