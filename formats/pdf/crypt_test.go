package pdf_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// Documents that open without a password are signed as they are, however they are encrypted; others read the signatures
// and all texts.
func TestEncrypted(t *testing.T) {
	tier.Real(t)

	s := softsigner.New(t, "P-256")
	for name, how := range map[string][]string{
		"RC4, 40 bits":        {"--allow-weak-crypto", "--encrypt", "", "owner", "40", "--"},
		"RC4, 128 bits":       {"--allow-weak-crypto", "--encrypt", "", "owner", "128", "--use-aes=n", "--"},
		"AES-128":             {"--allow-weak-crypto", "--encrypt", "", "owner", "128", "--use-aes=y", "--"},
		"AES-128, plain XMP":  {"--allow-weak-crypto", "--encrypt", "", "owner", "128", "--use-aes=y", "--cleartext-metadata", "--"},
		"AES-256":             {"--encrypt", "", "owner", "256", "--"},
		"AES-256, revision 5": {"--allow-weak-crypto", "--encrypt", "", "owner", "256", "--force-R5", "--"},
		"read only":           {"--encrypt", "", "owner", "256", "--modify=none", "--extract=n", "--"},
	} {
		for _, streams := range []string{"--object-streams=disable", "--object-streams=generate"} {
			t.Run(name+" "+streams, func(t *testing.T) {
				locked := qpdf(t, contract(), append([]string{streams}, how...)...)
				one := sign(t, s, locked, "field", "party.seller", "text", "seen by the seller")
				two := sign(t, s, one, "reason", "Geprüft", "rect", "50,300,250,350")
				expect.Contains(t, "our verifier: notes", valid(t, two, 2), "further signature")

				if !bytes.HasPrefix(two, locked) || bytes.Contains(two, []byte("beginbfchar")) {
					t.Error("the old bytes changed, or new ones are not encrypted")
				}

				out := pdfsig(t, two, s)
				if strings.Count(out, "Signature is Valid.") != 2 {
					t.Errorf("pdfsig: want two valid signatures:\n%s", out)
				}
				expect.Contains(t, "pdfsig: output", out, "party.seller")

				expect.Lacks(t, "qpdf --check: output", softsigner.Must(t, "", "qpdf", "--check", write(t, two)), "WARNING")

				opened := qpdf(t, two, "--decrypt", "--stream-data=uncompress", "--object-streams=disable")
				expect.Contains(t, "pdftotext: output", shownText(t, opened), "seen by the seller")
				expect.Contains(t, "the decrypted document", string(opened), "/Reason <feff004700650070007200fc00660074>")

				bad := bytes.Clone(two)
				bad[len(locked)/2] ^= 1
				if all, err := signatures(t, bad); err == nil && all[0].Err == nil {
					t.Error("a changed octet is not noticed")
				}
			})
		}
	}
}

// A document that needs a password is refused with advice that leads to a good signature.
func TestNeedsPassword(t *testing.T) {
	locked := qpdf(t, contract(), "--encrypt", "secret", "owner", "256", "--")
	err := prepare(t, locked)
	expect.ErrorIs(t, "Prepare", err, formats.ErrUnsupported)
	expect.Error(t, "Prepare", err, "qpdf --decrypt")
	expect.Lacks(t, "the error of Prepare", fmt.Sprint(err), "before it is encrypted")

	if _, err := signatures(t, locked); !errors.Is(err, formats.ErrUnsupported) ||
		strings.Contains(err.Error(), "sign an unencrypted copy") ||
		!strings.Contains(err.Error(), "readers that ask for the password") {
		t.Errorf("who only wants to check reads: %v", err)
	}

	s := softsigner.New(t, "P-256")
	valid(t, sign(t, s, qpdf(t, locked, "--decrypt", "--password=secret"), "field", "party.seller"), 1)
}

// Validation data is added to encrypted documents too.
func TestEncryptedLasting(t *testing.T) {
	s := softsigner.New(t, "P-256")
	signed := sign(t, s, qpdf(t, contract(), "--encrypt", "", "owner", "256", "--"), "field", "party.seller")
	var out bytes.Buffer
	if err := pdf.AddDSS(&out, open(t, signed), pdf.Validation{Certificates: s.Chain}); err != nil {
		t.Fatal(err)
	}
	expect.Lacks(t, "our verifier: notes", valid(t, out.Bytes(), 1), "modifiedAfterSigning")

	again := out.Len()
	f, err := os.Open(write(t, out.Bytes()))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	out.Reset()
	if err := pdf.AddDSS(&out, f, pdf.Validation{Certificates: s.Chain}); err != nil || out.Len() != again {
		t.Errorf("what is there already was added again: %d bytes, before %d, %v", out.Len(), again, err)
	}
}
