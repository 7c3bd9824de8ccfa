package pdf_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/formats"
	"chancery/formats/pdf"
	"chancery/test/fake/softsigner"
)

// Whatever a file is, it is read in bounded time without a panic, and what can be signed can be read
// afterwards.
func FuzzPDF(f *testing.F) {
	s := softsigner.New(f, "P-256")
	small := func(b []byte, fields ...string) []byte { // little room for the signature: zeros find nothing
		out := filepath.Join(f.TempDir(), "signed.pdf")
		s.Sign(f, pdf.Format{}, write(f, b), out, formats.Options{Reserve: 1300, Fields: pairs(fields)}, false)
		return read(f, out)
	}

	for _, b := range forms(f) {
		f.Add(b)
		f.Add(small(b))
	}

	f.Add(small(small(contract(), "certify", "2"), "field", "party.seller"))
	f.Add(resave(small(document(base())), map[int]string{4: stream("", "BT ET"), 5: ""}))
	f.Add(small(qpdf(f, contract(), "--allow-weak-crypto", "--encrypt", "", "owner", "128", "--use-aes=y", "--"), "field", "party.seller"))
	f.Add(small(qpdf(f, contract(), "--object-streams=generate", "--encrypt", "", "owner", "256", "--")))

	path := filepath.Join(f.TempDir(), "a.pdf")
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}

		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()

		known := func(err error) {
			if err != nil && !errors.Is(err, formats.ErrMalformed) && !errors.Is(err, formats.ErrUnsupported) &&
				!errors.Is(err, formats.ErrUnsigned) {
				t.Errorf("unknown kind of error: %v", err)
			}
		}

		_, err = pdf.Format{}.Signatures(file, nil)
		known(err)
		p, err := pdf.Format{}.Prepare(file, formats.Options{Reserve: 8, Fields: map[string]string{"rect": "0,0,200,50", "text": "x"}})
		known(err)
		if err != nil {
			return
		}

		out, err := os.Create(path + ".signed")
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()

		if err := p.Embed(out, []byte{0x30, 0x00}); err != nil {
			t.Fatal(err)
		}

		all, err := pdf.Format{}.Signatures(out, nil)
		if err != nil {
			t.Errorf("what was signed cannot be read: %v", err)
			return
		}
		if last := all[len(all)-1]; !errors.Is(last.Err, formats.ErrMalformed) {
			t.Errorf("the signature is not CMS, and its error is %v", last.Err)
		}
	})
}
