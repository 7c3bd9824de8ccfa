package openpgp_test

import (
	"os"
	"path/filepath"
	"testing"

	"chancery/formats"
	"chancery/formats/openpgp"
)

// fuzzFile gives arbitrary bytes to a format as a file.
func fuzzFile(f *testing.F, format formats.Format) {
	path := filepath.Join(f.TempDir(), "file")
	f.Fuzz(func(t *testing.T, data []byte) {
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}

		file, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()

		if p, err := format.Prepare(file, formats.Options{}); err == nil {
			if _, err := format.Frame(p.Statement()); err != nil {
				t.Errorf("the statement of a file that was taken has no frame: %v", err)
			}
		}

		if all, err := format.Signatures(file, nil); err == nil && len(all) == 0 {
			t.Error("neither a signature nor an error")
		}
	})
}

func FuzzInRelease(f *testing.F) {
	f.Add([]byte(
		"-----BEGIN PGP SIGNED MESSAGE-----\nHash: SHA256\n\n- -x\n-----BEGIN PGP SIGNATURE-----\n\niA==\n-----END PGP SIGNATURE-----\n"))
	f.Add([]byte("Origin: x\r\n\r\n y \t"))
	fuzzFile(f, openpgp.InRelease{})
}

func FuzzDeb(f *testing.F) {
	const member = "0           0     0     100644  2         `\nx\n"
	f.Add([]byte("!<arch>\ndebian-binary   " + member + "control.tar.xz  " + member + "data.tar.xz     " + member +
		"_gpgorigin      " + member))
	fuzzFile(f, openpgp.Deb{})
}

func FuzzRPM(f *testing.F) {
	small, err := os.ReadFile("testdata/small.rpm")
	if err != nil {
		f.Fatal(err)
	}
	f.Add(small)
	fuzzFile(f, openpgp.RPM{})
}

func FuzzSignature(f *testing.F) {
	s := signers()["P-256"]
	f.Add([]byte("\x88\x08\x04\x00\x13\x08\x00\x00\x00\x00"), s.certificate)
	path := filepath.Join(f.TempDir(), "file")
	if err := os.WriteFile(path, []byte("data"), 0o600); err != nil {
		f.Fatal(err)
	}

	file, err := os.Open(path)
	if err != nil {
		f.Fatal(err)
	}
	defer file.Close()

	f.Fuzz(func(t *testing.T, signature, keyring []byte) {
		all, err := openpgp.Detached{}.Signatures(file, signature)
		if err != nil {
			return
		}
		for _, one := range all {
			_, _ = openpgp.Verify(one.Frame.(*formats.OpenPGP), one.Value, keyring)
		}
	})
}
