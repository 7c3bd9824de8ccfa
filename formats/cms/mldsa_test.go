package cms_test

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/test/fake/pqhsm"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

func verify(der []byte, f *formats.CMS) error {
	signed, err := cms.Parse(der)
	if err != nil {
		return err
	}
	_, err = signed.Verify(f)
	return err
}

// Each parameter set signs with the digests of RFC 9882 §3.3, table 1.
func TestMLDSAHashes(t *testing.T) {
	weak := map[string][]string{"ML-DSA-65": {"sha256"}, "ML-DSA-87": {"sha256", "sha384"}}
	for algorithm := range softsigner.MLDSA {
		s := softsigner.New(t, algorithm)
		for name, hash := range formats.Hashes {
			f := frame(t, hash, false)
			if !slices.Contains(weak[algorithm], name) {
				if err := verify(s.CMS(t, f, hash, false), f); err != nil {
					t.Errorf("verifying %s with %s: %v", algorithm, name, err)
				}
				continue
			}

			_, err := cms.New(f, hash, s.Chain, time.Time{})
			expect.ErrorIs(t, fmt.Sprintf("%v with %v", algorithm, name), err, formats.ErrStatement)
			expect.Error(t, fmt.Sprintf("%v with %v", algorithm, name), err, "with sha512")
		}
	}
}

func TestMLDSAChanged(t *testing.T) {
	s := softsigner.New(t, "ML-DSA-44")
	f := frame(t, crypto.SHA512, false)
	der := s.CMS(t, f, crypto.SHA512, false)
	const set = "\x60\x86\x48\x01\x65\x03\x04\x03\x11" // id-ml-dsa-44
	for says, at := range map[string]int{
		"does not verify":       len(der) - 100,
		"name other algorithms": bytes.LastIndex(der, []byte(set+"\x04\x82")) + len(set) - 1, // becomes ML-DSA-65
	} {
		bad := bytes.Clone(der)
		bad[at] ^= 3
		err := verify(bad, f)
		expect.ErrorIs(t, "verifying a changed signature", err, formats.ErrTampered)
		expect.Error(t, "verifying a changed signature", err, says)
	}

	// A signature over a digest is not one over the content.
	value, err := s.Key.Sign(nil, f.Digest, crypto.Hash(0))
	if err != nil {
		t.Fatal(err)
	}
	expect.ErrorIs(t, "VerifyPlain", cms.VerifyPlain(s.Key.Public(), f.Digest, value), formats.ErrUnsupported)
}

// OpenSSL verifies our signatures and time-stamps, and we verify its signatures.
func TestMLDSAWithOpenSSL(t *testing.T) {
	openssl := pqhsm.OpenSSL(t)
	doc := write(t, "doc", content)
	for algorithm := range softsigner.MLDSA {
		s := softsigner.NewUnder(t, algorithm, algorithm)
		check := func(der []byte, more ...string) {
			t.Helper()
			softsigner.Must(t, "", openssl, append([]string{"cms", "-verify", "-cades", "-binary", "-inform", "DER",
				"-in", write(t, "sig", der), "-CAfile", s.RootFile(t), "-out", os.DevNull}, more...)...)
		}
		check(s.CMS(t, frame(t, crypto.SHA512, false), crypto.SHA512, true), "-content", doc)
		check(s.CMS(t, frame(t, crypto.SHA512, true), crypto.SHA512, false))
		sum := sha256.Sum256(content)
		check(s.Token(t, sum[:]), "-purpose", "timestampsign") // openssl ts uses its PKCS #7 code, which has no ML-DSA

		for _, c := range []struct {
			hash  crypto.Hash
			flags string
			want  error
		}{
			{crypto.SHA512, "-cades", nil}, {crypto.SHA512, "-nodetach", nil}, {crypto.SHA256, "-keyid", nil},
			{crypto.SHA512, "-noattr -nodetach", formats.ErrTampered},
		} {
			der := softsigner.Must(t, "", openssl, append([]string{"cms", "-sign", "-binary", "-in", doc, "-outform", "DER",
				"-md", formats.HashName(c.hash), "-signer", s.CertificateFile(t), "-inkey", s.KeyFile(t)}, strings.Fields(c.flags)...)...)
			f := frame(t, c.hash, false)
			f.Bare = true
			expect.ErrorIs(t, algorithm+" by openssl with "+c.flags, verify([]byte(der), f), c.want)
		}
	}
}
