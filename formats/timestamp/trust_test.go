package timestamp_test

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"encoding/asn1"
	"math/big"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/timestamp"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// newAuthority uses ML-DSA, for which the fake needs no OpenSSL.
func newAuthority(t *testing.T) *softsigner.Signer {
	return softsigner.NewUnder(t, "P-256", "ML-DSA-44")
}

func TestTokenRefusesOtherData(t *testing.T) {
	digest := sha256.Sum256([]byte("document"))
	token, err := timestamp.Read(newAuthority(t).Token(t, digest[:]))
	expect.ErrorIs(t, "Read", err, nil)

	expect.ErrorIs(t, "the stamped data", token.Over([]byte("document")), nil)
	expect.ErrorIs(t, "other data", token.Over([]byte("other")), formats.ErrTampered)
}

func TestTrustRefuses(t *testing.T) {
	const notAuthority = "is not a time-stamping authority"
	s := newAuthority(t)
	roots := x509.NewCertPool()
	roots.AddCert(s.Root)
	read := func(by *softsigner.Signer) *timestamp.Token {
		token, err := timestamp.Read(by.Token(t, make([]byte, 32)))
		expect.ErrorIs(t, "Read", err, nil)
		return token
	}

	for _, c := range []struct {
		name, reason string
		change       func(*timestamp.Token)
	}{
		{"unchanged", "", func(*timestamp.Token) {}},
		{"another root", "unknown authority", func(k *timestamp.Token) { k.Chain = read(newAuthority(t)).Chain }},
		{"after the certificate's expiry", "expired", func(k *timestamp.Token) { k.Time = k.Chain[0].NotAfter.Add(time.Second) }},
		{"unknown usage", notAuthority, func(k *timestamp.Token) { k.Chain[0].UnknownExtKeyUsage = []asn1.ObjectIdentifier{{1, 2}} }},
		{"second usage", notAuthority, func(k *timestamp.Token) {
			k.Chain[0].ExtKeyUsage = append(k.Chain[0].ExtKeyUsage, x509.ExtKeyUsageCodeSigning)
		}},
		{"usage not critical", notAuthority, func(k *timestamp.Token) {
			for i := range k.Chain[0].Extensions {
				k.Chain[0].Extensions[i].Critical = false
			}
		}},
	} {
		token := read(s)
		c.change(token)
		_, err := token.Trust(roots)
		expect.Outcome(t, c.name, err, c.reason)
	}
}

func TestReadResponseRefusesTokenOfAnotherRequest(t *testing.T) {
	s := softsigner.New(t, "P-256")
	policy, err := x509.ParseOID("1.2.3")
	expect.ErrorIs(t, "ParseOID", err, nil)
	asked := timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: make([]byte, 32)}, Nonce: big.NewInt(1)}

	for _, c := range []struct {
		name, reason string
		change       func(*timestamp.Request)
	}{
		{"unchanged", "", func(*timestamp.Request) {}},
		{"another hash", "another request", func(r *timestamp.Request) {
			r.Imprint = timestamp.Imprint{Hash: crypto.SHA384, Digest: make([]byte, 48)}
		}},
		{"another digest", "another request", func(r *timestamp.Request) { r.Imprint.Digest = bytes.Repeat([]byte{1}, 32) }},
		{"another nonce", "another request", func(r *timestamp.Request) { r.Nonce = big.NewInt(2) }},
		{"no nonce", "another request", func(r *timestamp.Request) { r.Nonce = nil }},
	} {
		answered := asked
		c.change(&answered)
		info, err := timestamp.Info(policy, answered, time.Now())
		expect.ErrorIs(t, "Info", err, nil)
		content, err := asn1.Marshal(info)
		expect.ErrorIs(t, "Marshal", err, nil)

		digest := sha256.Sum256(info)
		frame := &formats.CMS{ContentType: timestamp.ContentType, Content: content, Digest: digest[:]}
		response, err := timestamp.Granted(s.CMS(t, frame, crypto.SHA256, false))
		expect.ErrorIs(t, "Granted", err, nil)

		_, err = timestamp.ReadResponse(response, asked)
		expect.Outcome(t, c.name, err, c.reason)
	}
}
