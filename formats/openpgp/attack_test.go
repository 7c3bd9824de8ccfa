package openpgp_test

import (
	"bytes"
	"crypto"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/internal/pgptrailer"
	"chancery/test/kit/expect"
)

// A statement whose digest is of another hash function, of a weak one, or of other data than its
// state, gets no frame.
func TestAttack_SIG_13_DigestOfAnotherKind(t *testing.T) {
	path := write(t, "file", []byte("data"))
	for _, format := range []formats.Format{openpgp.Detached{}, openpgp.InRelease{}} {
		p, err := format.Prepare(open(t, path), formats.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := format.Frame(p.Statement()); err != nil {
			t.Fatal(err)
		}

		weak := sha1.Sum([]byte("data"))
		for name, change := range map[string]func(*formats.Statement){
			"shorter digest":       func(s *formats.Statement) { s.Digest = s.Digest[:31] },
			"SHA-1":                func(s *formats.Statement) { s.Hash, s.Digest = "sha1", weak[:] },
			"SHA-512 by name":      func(s *formats.Statement) { s.Hash, s.Digest = "sha512", make([]byte, 64) },
			"digest of other data": func(s *formats.Statement) { s.Digest = bytes.Repeat([]byte{7}, 32) },
			"no state":             func(s *formats.Statement) { s.Fields = nil },
			"digest as state": func(s *formats.Statement) {
				s.Fields = map[string]string{"state": base64.StdEncoding.EncodeToString(s.Digest)}
			},
			"another format": func(s *formats.Statement) { s.Format = "pdf" },
		} {
			s := p.Statement()
			change(&s)
			_, err := format.Frame(s)
			expect.ErrorIs(t, "Frame of "+format.Name()+" with "+name, err, formats.ErrStatement)
		}
	}
}

// A key signs files, and its own user id once; nobody gets it to certify another key.
func TestAttack_SIG_13_FileAsCertification(t *testing.T) {
	h := crypto.SHA256.New()
	h.Write([]byte("\x99\x00\x04 key \xb4\x00\x00\x00\x00"))
	state, err := pgptrailer.Save(h)
	if err != nil {
		t.Fatal(err)
	}

	for _, kind := range []byte{0x02, 0x10, 0x13, 0x18, 0x1f, 0x20, 0x40} {
		if _, err := signers()["RSA"].key.Message(&formats.OpenPGP{Type: kind, State: state}, time.Now()); !errors.Is(err,
			formats.ErrStatement) {
			t.Errorf("signature type 0x%02x: %v", kind, err)
		}
	}
}

// A packet that is not for this file is not written into it.
func TestAttack_SIG_13_SignatureOfAnotherFile(t *testing.T) {
	s := signers()["RSA"]
	other := signFile(t, s, openpgp.Detached{}, write(t, "other", []byte("other")),
		formats.Options{Fields: map[string]string{"armor": "no"}})
	p, err := openpgp.Detached{}.Prepare(open(t, write(t, "file", []byte("data"))), formats.Options{})
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := p.Embed(&out, other); !errors.Is(err, formats.ErrTampered) || out.Len() > 0 {
		t.Errorf("wrote %d bytes, %v", out.Len(), err)
	}
}

// Data around a signed text, and characters that end a line only for some readers, are rejected.
func TestInReleaseIsReadInOneWay(t *testing.T) {
	s := signers()["P-256"]
	signed := string(signFile(t, s, openpgp.InRelease{}, write(t, "Release", []byte("Origin: E\n")), formats.Options{}))
	for name, text := range map[string]string{
		"text before":    "Origin: other\n" + signed,
		"text after":     signed + "Origin: other\n",
		"more headers":   strings.Replace(signed, "\n\n", "\nOrigin: other\n\n", 1),
		"no hash header": strings.Replace(signed, "Hash: ", "Comment: ", 1),
		"NUL":            strings.Replace(signed, "Origin", "\x00Origin", 1),
		"bare CR":        strings.Replace(signed, "Origin", "Suite: x\rOrigin", 1),
		"not escaped":    strings.Replace(signed, "Origin", "-Origin", 1),
		"no signature":   signed[:strings.Index(signed, "-----BEGIN PGP SIGNATURE")],
		"two texts":      signed + signed,
		"long line":      strings.Replace(signed, "Origin", strings.Repeat("x", 1<<15), 1),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := openpgp.InRelease{}.Signatures(open(t, write(t, "InRelease", []byte(text))), nil)
			if !errors.Is(err, formats.ErrMalformed) && !errors.Is(err, formats.ErrUnsigned) {
				t.Errorf("Signatures = %v, want ErrMalformed or ErrUnsigned", err)
			}
		})
	}

	if _, err := (openpgp.InRelease{}).Prepare(open(t, write(t, "InRelease", []byte(signed))), formats.Options{}); !errors.Is(err,
		formats.ErrUnsupported) {
		t.Errorf("signing a signed text: %v", err)
	}
}

// dpkg and debsig-verify find the members of a package in ways of their own.
func TestDebIsReadInOneWay(t *testing.T) {
	head := func(name string) string {
		return name + strings.Repeat(" ", 16-len(name)) + "0           0     0     100644  2         `\nx\n"
	}
	magic, binary, control, data := "!<arch>\n", head("debian-binary"), head("control.tar.xz"), head("data.tar.xz")
	whole := magic + binary + control + data
	if _, err := (openpgp.Deb{}).Prepare(open(t, write(t, "a.deb", []byte(whole))), formats.Options{}); err != nil {
		t.Fatal(err)
	}

	for name, text := range map[string]string{
		"empty":          "",
		"no data":        magic + binary + control,
		"order":          magic + binary + data + control,
		"second control": whole + head("control.tar.gz"),
		"member between": magic + binary + head("_x") + control + data,
		"same role":      whole + head("_gpgorigin") + head("_gpgorigin"),
		"long size":      strings.Replace(whole, "2         `", "999999999 `", 1),
		"negative size":  strings.Replace(whole, "2         `", "-2        `", 1),
		"cut off":        whole[:len(whole)-1],
		"many members":   whole + strings.Repeat(head("_x"), 100),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := openpgp.Deb{}.Prepare(open(t, write(t, "a.deb", []byte(text))), formats.Options{})
			expect.ErrorIs(t, "Prepare", err, formats.ErrMalformed)
		})
	}
}

func TestVerifyNeedsATrustedKey(t *testing.T) {
	path := write(t, "file", []byte("data"))
	signature := signFile(t, signers()["RSA"], openpgp.Detached{}, path, formats.Options{})
	all, err := openpgp.Detached{}.Signatures(open(t, path), signature)
	if err != nil {
		t.Fatal(err)
	}

	f := all[0].Frame.(*formats.OpenPGP)
	_, err = openpgp.Verify(f, all[0].Value, signers()["P-256"].certificate)
	expect.ErrorIs(t, "Verify with another key", err, openpgp.ErrUnknownKey)

	forged := bytes.Clone(all[0].Value)
	forged[len(forged)-1]++
	_, err = openpgp.Verify(f, forged, signers()["RSA"].certificate)
	expect.ErrorIs(t, "Verify of a forged signature", err, formats.ErrTampered)
}

// The same key with the same time of creation is the same key for everyone.
func TestFingerprintIsStable(t *testing.T) {
	s := signers()["P-256"]
	again, err := openpgp.NewKey(s.private.Public(), born)
	if err != nil {
		t.Fatal(err)
	}

	later, err := openpgp.NewKey(s.private.Public(), born.Add(time.Second))
	if err != nil {
		t.Fatal(err)
	}
	if again.Fingerprint() != s.key.Fingerprint() || later.Fingerprint() == s.key.Fingerprint() {
		t.Error("the fingerprint must follow the key and its time alone")
	}
}

// A short hash function would make a strong curve weak, and gpg refuses it.
func TestHashFitsCurve(t *testing.T) {
	state, err := pgptrailer.Save(crypto.SHA256.New())
	if err != nil {
		t.Fatal(err)
	}

	f := &formats.OpenPGP{Type: pgptrailer.Binary, State: state}
	for name, s := range signers() {
		_, err := s.key.Message(f, time.Now())
		if short := name == "P-384"; short != errors.Is(err, formats.ErrStatement) {
			t.Errorf("Message of %s with SHA-256 = %v, want ErrStatement for P-384 alone", name, err)
		}
	}

	_, err = signers()["RSA"].key.Message(f, born.Add(-time.Second))
	expect.Error(t, "a signature from before its key", err, "its key was created at")
	_, err = signers()["RSA"].key.Packet(nil, nil)
	expect.Error(t, "Packet of an empty message", err, "hash state: not SHA-256")
}
