package message_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"math/big"
	"slices"
	"testing"

	"chancery/enrol/scep/message"
	"chancery/test/fake/device"
	"chancery/test/kit/expect"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// client encrypts to its own key.
func client() device.SCEP {
	key := must(rsa.GenerateKey(rand.Reader, 1024)) //nolint:gosec // fast
	t := &x509.Certificate{SerialNumber: big.NewInt(7)}
	return device.SCEP{Key: key, RA: must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, t, t, key.Public(), key))))}
}

func TestNoByteOfARequestChangesUnnoticed(t *testing.T) {
	d := client()
	d.Cert = d.RA.Raw
	good := d.Message(device.CSR(d.Key, device.Named("a"), "SECRET"))
	want := must(must(message.Parse(good)).Envelope(d.RA.SerialNumber))
	key := must(d.Key.Decrypt(nil, want.EncryptedKey, nil))
	for i := range good {
		changed := slices.Clone(good)
		changed[i] ^= 4
		r, err := message.Parse(changed)
		if err != nil {
			continue
		}

		csr, ok := must(r.Envelope(d.RA.SerialNumber)).Open(key)
		if !ok || r.Type != message.PKCSReq || message.Challenge(csr) != "SECRET" || csr.Subject.CommonName != "a" {
			t.Fatalf("byte %d changes the request", i)
		}
	}
}

func TestDeepNestingIsRefused(t *testing.T) {
	_, err := message.Parse(slices.Repeat([]byte{0x30, 0x80}, 30_000))
	expect.Error(t, "Parse", err, "it is not a SCEP message")
}

func FuzzParse(f *testing.F) {
	d := client()
	for _, d.BER = range []bool{false, true} {
		f.Add(d.Message(device.CSR(d.Key, device.Named("a"), "SECRET")))
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		if r, err := message.Parse(in); err == nil && len(r.Failure(message.BadRequest, "no").ToSign) > 1000 {
			t.Error("a stranger has too much signed")
		}
	})
}

// FuzzEnvelope gets past the signature, which anyone can make.
func FuzzEnvelope(f *testing.F) {
	d := client()
	for _, d.BER = range []bool{false, true} {
		d.OAEP = d.BER
		f.Add(message.Content(must(message.Parse(d.Message(device.CSR(d.Key, device.Named("a"), "SECRET"))))))
	}

	f.Fuzz(func(t *testing.T, content []byte) {
		e, err := message.WithContent(content).Envelope(d.RA.SerialNumber)
		if err != nil {
			return
		}
		if _, ok := e.Open(make([]byte, e.Cipher.KeySize)); ok {
			t.Error("it opens with a wrong key")
		}
	})
}
