package pdf_test

import (
	"bytes"
	"crypto"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// pdfsig runs Poppler's verifier, which trusts the roots of some signers.
func pdfsig(t testing.TB, b []byte, signers ...*softsigner.Signer) string {
	t.Helper()
	db := t.TempDir()
	softsigner.Must(t, db, "certutil", "-N", "-d", "sql:.", "--empty-password")
	for i, s := range signers {
		softsigner.Must(t, db, "certutil", "-A", "-d", "sql:.", "-n", string(rune('a'+i)), "-t", "C,C,C", "-i", s.RootFile(t))
	}
	out, _ := softsigner.Run(t, db, "pdfsig", "-nssdir", "sql:"+db, write(t, b)) // its exit code says nothing of validity
	return out
}

// forms returns the ways in which a file can be written.
func forms(t testing.TB) map[string][]byte {
	classic := document(base())
	return map[string][]byte{
		"classic":                 classic,
		"streams":                 qpdf(t, classic, "--object-streams=generate"),
		"linearized":              qpdf(t, classic, "--linearize"),
		"linearized with streams": qpdf(t, classic, "--linearize", "--object-streams=generate"),
		"hybrid":                  hybrid(classic),
	}
}

func TestVerifiersAccept(t *testing.T) {
	files := forms(t)
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		for name, b := range files {
			t.Run(algorithm+" "+name, func(t *testing.T) {
				signed := sign(t, s, b, "reason", "Größe (ok)", "location", "Bonn", "rect", "50,50,250,100", "page", "2")
				if !bytes.HasPrefix(signed, b) {
					t.Error("the file was rewritten")
				}
				expect.Lacks(t, "qpdf --check: output", softsigner.Must(t, "", "qpdf", "--check", write(t, signed)), "WARNING")
				out := pdfsig(t, signed, s)
				for _, want := range []string{
					"Signature is Valid.", "Total document signed", "Certificate is Trusted.", "ETSI.CAdES.detached",
				} {
					if !strings.Contains(out, want) {
						t.Errorf("pdfsig does not say %q:\n%s", want, out)
					}
				}
				valid(t, signed, 1)

				at := bytes.Index(signed, []byte("/MediaBox"))
				if at < 0 {
					at = 12
				}
				signed[at+1] ^= 1
				if out := pdfsig(t, signed, s); strings.Contains(out, "Signature is Valid.") {
					t.Errorf("pdfsig accepts a changed file:\n%s", out)
				}
				if all, err := signatures(t, signed); err == nil && all[0].Err == nil {
					t.Error("a changed file is accepted")
				}
			})
		}
	}
}

// A second signature leaves the first one valid, for every verifier.
func TestTwoSigners(t *testing.T) {
	tier.Real(t)

	a, b := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	for name, file := range forms(t) {
		t.Run(name, func(t *testing.T) {
			signed := sign(t, b, sign(t, a, file), "rect", "10,10,200,40")
			out := pdfsig(t, signed, a, b)
			if strings.Count(out, "Signature is Valid.") != 2 || strings.Count(out, "Total document signed") != 1 {
				t.Errorf("pdfsig must find two valid signatures, of which one covers the whole document:\n%s", out)
			}
			expect.Contains(t, "our verifier: notes", valid(t, signed, 2), `further signature "Signature2"`)
		})
	}
}

// The server's way for B-T, with all hashes.
func TestStampedSignature(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for name, h := range formats.Hashes {
		out := filepath.Join(t.TempDir(), "signed.pdf")
		s.Sign(t, pdf.Format{}, write(t, document(base())), out, formats.Options{Now: now, Hash: h}, h == crypto.SHA256)
		expect.Contains(t, fmt.Sprintf("pdfsig with %v: output", name), pdfsig(t, read(t, out), s), "Signature is Valid.")
		valid(t, read(t, out), 1)
	}
}
