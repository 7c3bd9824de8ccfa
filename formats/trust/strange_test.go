package trust_test

import (
	"crypto"
	"crypto/x509"
	"encoding/asn1"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/trust"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// Unsigned data added to a program's signature leaves it valid, and is reported.
func TestStrangeData(t *testing.T) {
	s := softsigner.New(t, "P-256")
	goroot := strings.TrimSpace(softsigner.Must(t, "", "go", "env", "GOROOT"))
	f, err := os.Open(filepath.Join(goroot, "src/debug/pe/testdata/gcc-amd64-mingw-exec"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	p, err := authenticode.PE.Prepare(f, formats.Options{})
	if err != nil {
		t.Fatal(err)
	}
	frame, err := authenticode.PE.Frame(p.Statement())
	if err != nil {
		t.Fatal(err)
	}

	frame.(*formats.CMS).Stamp = asn1.ObjectIdentifier{1, 3, 6, 1, 4, 1, 99999, 1} // some bytes under a type that nobody knows
	signed, err := os.Create(filepath.Join(t.TempDir(), "setup.exe"))
	if err != nil {
		t.Fatal(err)
	}
	defer signed.Close()

	if err := p.Embed(signed, s.CMS(t, frame, crypto.SHA256, true)); err != nil {
		t.Fatal(err)
	}

	roots := x509.NewCertPool()
	roots.AddCert(s.Root)
	r, err := trust.File(signed, "", nil, trust.Anchors{Roots: roots})
	expect.Outcome(t, "File", err, "")
	expect.ErrorIs(t, "the verdict", r.Err(), trust.ErrUnsignedChange)

	r, err = trust.File(signed, "", nil, trust.Anchors{Roots: roots, AllowChanges: true})
	if err != nil {
		t.Fatalf("the verifier's report: %v", err)
	}
	if !r.Valid {
		t.Errorf("the verifier's report is not valid: %+v", r)
	}
	if len(r.Signatures) != 1 {
		t.Fatalf("the verifier's report: got %d signatures, want 1: %+v", len(r.Signatures), r.Signatures)
	}

	notes := strings.Join(r.Signatures[0].Notes, "\n")
	expect.Contains(t, "the signature: notes", notes, "1.3.6.1.4.1.99999.1")
}
