package authenticode_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/tier"
)

// Signatures of another program are read here, also two in one file.
func TestReadsOsslsigncode(t *testing.T) {
	tier.Real(t)

	s, second := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	sign := func(s *softsigner.Signer, in string, more ...string) string {
		out := filepath.Join(t.TempDir(), filepath.Base(in))
		softsigner.Must(t, "", "osslsigncode", append([]string{
			"sign", "-h", "sha256", "-certs", s.CertificateFile(t), "-key", s.KeyFile(t), "-in", in, "-out", out,
		}, more...)...)
		return out
	}

	for _, f := range samples(t) {
		path := sign(s, write(t, f.name, f.data))
		if signers, err := signatures(t, f.format, path); err != nil || len(signers) != 1 || signers[0].Bound {
			t.Errorf("the signatures of %s = %+v, %v; want one that is not bound to its certificate", f.name, signers, err)
		}
		if f.format == authenticode.PowerShell {
			continue // osslsigncode nests no signatures there
		}

		path = sign(second, path, "-nest")
		if signers, err := signatures(t, f.format, path); err != nil || len(signers) != 2 ||
			!signers[1].Certificate.Equal(second.Chain[0]) {
			t.Errorf("the nested signatures of %s = %+v, %v; want two, the second signer's last", f.name, signers, err)
		}
	}

	path := sign(s, write(t, "hello.msi", read(t, "testdata/hello.msi")), "-add-msi-dse")
	if signers, err := signatures(t, authenticode.MSI, path); err != nil || len(signers) != 1 {
		t.Errorf("MSI with signed directory: %+v, %v", signers, err)
	}
}

// UEFI firmware requires that no byte lies between sections, and takes several signatures.
func TestSbverify(t *testing.T) {
	tier.Real(t)

	f := sample{"boot.efi", authenticode.PE, program{subsystem: 10}.build()}
	for _, algorithm := range softsigner.Algorithms {
		s, second := softsigner.New(t, algorithm), softsigner.New(t, "RSA-2048")
		path := signed(t, s, f, formats.Options{}, false)
		out := softsigner.Must(t, "", "sbverify", "--cert", s.CertificateFile(t), path)
		if strings.Contains(out, "warning") {
			t.Errorf("%s: sbverify warns, want no warning: %s", algorithm, out)
		}

		twice := path + ".twice"
		softsigner.Must(t, "", "sbsign", "--cert", second.CertificateFile(t), "--key", second.KeyFile(t), "--output", twice, path)
		if signers, err := signatures(t, authenticode.PE, twice); err != nil || len(signers) != 2 {
			t.Errorf("%s, signed twice: Signatures = %+v, %v; want two", algorithm, signers, err)
		}
		data := read(t, path)

		// EDK2 finds the hash by its place in the signature: an OID at byte 32 of the CMS.
		if hash := data[le.Uint32(data[entry:])+8+32:]; !bytes.HasPrefix(hash, []byte("\x60\x86\x48\x01\x65\x03\x04\x02\x01")) {
			t.Errorf("%s: firmware would not find SHA-256: %x", algorithm, hash[:9])
		}

		data[headers] ^= 1
		if out, err := softsigner.Run(t, "", "sbverify", "--cert", s.CertificateFile(t), write(t, "bad.efi", data)); err == nil {
			t.Errorf("%s: sbverify accepts a changed file: %s", algorithm, out)
		}
	}

	if err := prepare(t, authenticode.PE, "gap.efi", program{subsystem: 10, gap: 8}.build()); !errors.Is(err, formats.ErrUnsupported) {
		t.Errorf("gap before a section: %v", err)
	}
}

// Installer packages are rewritten; msitools find all that was in them.
func TestMSIKeepsContent(t *testing.T) {
	s := softsigner.New(t, "P-256")
	f := sample{"hello.msi", authenticode.MSI, read(t, "testdata/hello.msi")}
	before, after := write(t, f.name, f.data), signed(t, s, f, formats.Options{}, false)
	for _, args := range [][]string{{"suminfo"}, {"tables"}, {"export", "File"}, {"export", "Component"}, {"extract", "hello.cab"}} {
		command := func(path string) string {
			return softsigner.Must(t, "", "msiinfo", append([]string{args[0], path}, args[1:]...)...)
		}
		if a, b := command(before), command(after); a != b || a == "" {
			t.Errorf("msiinfo %v: %q, before %q", args, b, a)
		}
	}
}

func prepare(t testing.TB, format formats.Format, name string, data []byte) error {
	t.Helper()
	f, err := os.Open(write(t, name, data))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	_, err = format.Prepare(f, formats.Options{})
	return err
}
