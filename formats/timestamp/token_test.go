package timestamp_test

import (
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/timestamp"
	"chancery/test/fake/softsigner"
)

// A token must name its authority's certificate, or another one for the same key could be put in its place (RFC 5816).
func TestTokenNamesItsAuthority(t *testing.T) {
	s := softsigner.New(t, "P-256")
	sum := sha256.Sum256([]byte("a document"))
	if _, err := timestamp.Read(s.Token(t, sum[:])); err != nil { // by openssl ts
		t.Errorf("Read of OpenSSL's token: %v", err)
	}

	policy, err := x509.ParseOID("1.2.3.4")
	if err != nil {
		t.Fatal(err)
	}
	info, err := timestamp.Info(policy, timestamp.Request{Imprint: timestamp.Imprint{Hash: crypto.SHA256, Digest: sum[:]}}, time.Now())
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	in, out := filepath.Join(dir, "info"), filepath.Join(dir, "token")
	if err := os.WriteFile(in, info, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, named := range []bool{false, true} {
		args := []string{
			"cms", "-sign", "-binary", "-nodetach", "-econtent_type", "1.2.840.113549.1.9.16.1.4", "-in", in, "-outform", "DER", "-out",
			out, "-signer", s.CertificateFile(t), "-inkey", s.KeyFile(t),
		}
		if named {
			args = append(args, "-cades")
		}

		softsigner.Must(t, "", "openssl", args...)
		token, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}

		_, err = timestamp.Read(token)
		if named && err != nil || !named && (!errors.Is(err, formats.ErrMalformed) || !strings.Contains(err.Error(), "ESSCertID")) {
			t.Errorf("Read of a token that names its authority (%v) = %v, want ErrMalformed about ESSCertID only if it does not",
				named, err)
		}
	}
}
