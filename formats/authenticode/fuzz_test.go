package authenticode_test

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/softsigner"
)

// FuzzFormats gives any bytes to each format. What it signs, it finds signed.
func FuzzFormats(f *testing.F) {
	s := softsigner.New(f, "P-256")
	all := []formats.Format{authenticode.PE, authenticode.CAB, authenticode.PowerShell, authenticode.MSI,
		authenticode.VBScript, authenticode.JScript, authenticode.WSF, authenticode.MSIX}
	for _, sample := range slices.Concat(samples(f), hostScripts, []sample{app(f)}) {
		if len(sample.data) < 20000 { // small ones are changed faster
			f.Add(sample.data)
			f.Add(read(f, signed(f, s, sample, formats.Options{}, false)))
		}
	}

	signature := []byte{0x30, 0}
	path := filepath.Join(f.TempDir(), "file")
	f.Fuzz(func(t *testing.T, b []byte) {
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}

		in, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer in.Close()

		for _, format := range all {
			_, _ = format.Signatures(in, nil)
			_, _ = format.Prepare(in, formats.Options{Signer: s.Chain[0]})
			prepared, err := format.Prepare(in, formats.Options{Replace: true})
			if err != nil {
				continue
			}

			out, err := os.Create(path + ".signed")
			if err != nil {
				t.Fatal(err)
			}
			if err := prepared.Embed(out, signature); err != nil {
				t.Fatalf("Embed into a %s file that was prepared: %v", format.Name(), err)
			}

			again, err := format.Prepare(out, formats.Options{Replace: true})
			if err != nil || string(again.Statement().Digest) != string(prepared.Statement().Digest) {
				t.Errorf("%s: signed file has another digest: %v", format.Name(), err)
			}
			if err := again.Embed(io.Discard, signature); err != nil {
				t.Error(err)
			}
			out.Close()
		}
	})
}
