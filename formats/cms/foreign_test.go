package cms_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"encoding/asn1"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/cryptobyte"
	tag "golang.org/x/crypto/cryptobyte/asn1"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// Signed attributes out of order are refused, even if the signature is over exactly these bytes (RFC 5652 §5.3).
func TestOrderOfAttributes(t *testing.T) {
	s := softsigner.New(t, "RSA-2048") // its signatures are all equally long
	f := frame(t, crypto.SHA256, false)
	draft, err := cms.New(f, crypto.SHA256, s.Chain, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	sign := func(message []byte) []byte {
		value, err := crypto.SignMessage(s.Key, rand.Reader, message, crypto.SHA256)
		if err != nil {
			t.Fatal(err)
		}
		return value
	}

	ordered := draft.Message()
	var set, first, second cryptobyte.String
	if in := cryptobyte.String(ordered); !in.ReadASN1(&set, tag.SET) || !set.ReadASN1Element(&first, tag.SEQUENCE) ||
		!set.ReadASN1Element(&second, tag.SEQUENCE) {
		t.Fatal("no attributes")
	}

	swapped := bytes.Replace(ordered, append(bytes.Clone(first), second...), append(bytes.Clone(second), first...), 1)
	signed, err := draft.Finish(sign(ordered))
	if err != nil {
		t.Fatal(err)
	}

	der, err := signed.DER()
	if err != nil {
		t.Fatal(err)
	}

	der = bytes.Replace(der, ordered[1:], swapped[1:], 1) // in the signature they have another tag
	der = bytes.Replace(der, signed.Value, sign(swapped), 1)
	_, err = cms.Parse(der)
	expect.ErrorIs(t, "Parse of attributes out of order", err, formats.ErrMalformed)
	expect.Error(t, "Parse of attributes out of order", err, "order")
}

// D-Trust cards have keys with a large public exponent, which package crypto/rsa does not accept.
func TestLargeExponent(t *testing.T) {
	dir := t.TempDir()
	key, cert, sig, doc := filepath.Join(dir, "key"), filepath.Join(dir, "cert"), filepath.Join(dir, "sig"), write(t, "doc", content)
	softsigner.Must(t, "", "openssl", "genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048", "-pkeyopt",
		"rsa_keygen_pubexp:1099511627777", "-out", key)
	softsigner.Must(t, "", "openssl", "req", "-x509", "-key", key, "-subj", "/CN=Card", "-out", cert)

	for md, hash := range formats.Hashes {
		for _, pss := range []bool{false, true} {
			args := []string{
				"cms", "-sign", "-binary", "-in", doc, "-md", md, "-outform", "DER", "-out", sig, "-signer", cert, "-inkey", key,
			}
			if pss {
				args = append(args, "-keyopt", "rsa_padding_mode:pss")
			}

			softsigner.Must(t, "", "openssl", args...)
			der, err := os.ReadFile(sig)
			if err != nil {
				t.Fatal(err)
			}

			signed, err := cms.Parse(der)
			if err != nil {
				t.Fatal(err)
			}
			_, err = signed.Verify(frame(t, hash, false))
			if pss && !errors.Is(err, formats.ErrUnsupported) || !pss && err != nil {
				t.Errorf("Verify with %s and PSS %v = %v, want ErrUnsupported with PSS and no error without", md, pss, err)
			}

			for _, at := range []int{0, 100, len(signed.Value) - 1} {
				signed.Value[at] ^= 1
				if _, err := signed.Verify(frame(t, hash, false)); err == nil {
					t.Errorf("%s: octet %d of the signature may change", md, at)
				}
				signed.Value[at] ^= 1
			}
		}
	}
}

// Unsigned attributes, which anyone can add, are reported unless a specification defines them.
func TestStrangeAttributes(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for oid, strange := range map[string]bool{
		"1.3.6.1.4.1.99999.1": true, "1.3.6.1.4.1.311.3.3.1": false, "1.2.840.113549.1.9.16.2.14": false, "1.3.6.1.4.1.311.2.4.1": false,
	} {
		f := frame(t, crypto.SHA256, false)
		for part := range strings.SplitSeq(oid, ".") {
			n := 0
			for _, c := range part {
				n = 10*n + int(c-'0')
			}
			f.Stamp = append(f.Stamp, n)
		}

		draft, err := cms.New(f, crypto.SHA256, s.Chain, time.Now())
		if err != nil {
			t.Fatal(err)
		}

		value, err := crypto.SignMessage(s.Key, rand.Reader, draft.Message(), crypto.SHA256)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := draft.Finish(value)
		if err != nil {
			t.Fatal(err)
		}

		hidden, err := asn1.Marshal(make([]byte, 800))
		if err != nil {
			t.Fatal(err)
		}

		signed.Stamp(hidden)
		der, err := signed.DER()
		if err != nil {
			t.Fatal(err)
		}

		found, err := cms.Parse(der)
		if err != nil {
			t.Fatal(err)
		}
		if notes := found.UnknownAttributes(); (len(notes) == 1) != strange || strange && !strings.Contains(notes[0], oid) {
			t.Errorf("UnknownAttributes with %s = %q, want a note that names it: %t", oid, notes, strange)
		}
	}
}
