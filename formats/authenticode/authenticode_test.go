package authenticode_test

import (
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/asn1"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

// sample is a file of each kind.
type sample struct {
	name   string
	format formats.Format
	data   []byte
}

// samples has files from third-party tools: PE from Go's own tests, testdata/hello.msi by wixl from hello.wxs, hello.cab by
// gcab.
func samples(t testing.TB) []sample {
	t.Helper()

	root := filepath.Join(strings.TrimSpace(softsigner.Must(t, "", "go", "env", "GOROOT")), "src/debug/pe/testdata")
	script := "Write-Output 'hello'\r\n"
	return []sample{
		{"amd64.exe", authenticode.PE, read(t, filepath.Join(root, "gcc-amd64-mingw-exec"))},
		{"386.exe", authenticode.PE, read(t, filepath.Join(root, "gcc-386-mingw-exec"))},
		{"made.exe", authenticode.PE, program{}.build()},
		{"hello.msi", authenticode.MSI, read(t, "testdata/hello.msi")},
		{"hello.cab", authenticode.CAB, read(t, "testdata/hello.cab")},
		{"ascii.ps1", authenticode.PowerShell, []byte(script)},
		{"utf8.psm1", authenticode.PowerShell, []byte("\ufeff# grüße\n" + script)},
		{"utf16.psd1", authenticode.PowerShell, utf16le("\ufeff# grüße\r\n" + script)},
		{"types.ps1xml", authenticode.PowerShell, []byte("<Types><Type><Name>hello</Name></Type></Types>\r\n")},
		{"disk.cdxml", authenticode.PowerShell,
			utf16le("\ufeff<?xml version=\"1.0\"?>\r\n<PowerShellMetadata>hello</PowerShellMetadata>\r\n")},
		{"console.psc1", authenticode.PowerShell, []byte("\ufeff<PSConsoleFile><!-- hello --></PSConsoleFile>")},
		{"schema.MOF", authenticode.PowerShell, []byte("#pragma autorecover\r\nclass hello {};\r\n")},
	}
}

func utf16le(s string) []byte {
	var b []byte
	for _, r := range s {
		b = append(b, byte(r), byte(r>>8))
	}
	return b
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func write(t testing.TB, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// signed signs a sample and gives the path of the signed file.
func signed(t testing.TB, s *softsigner.Signer, f sample, o formats.Options, stamped bool) string {
	t.Helper()
	out := filepath.Join(t.TempDir(), f.name)
	s.Sign(t, f.format, write(t, f.name, f.data), out, o, stamped)
	return out
}

// signatures returns what our own reader finds, verified completely.
func signatures(t testing.TB, format formats.Format, path string) ([]*cms.Signer, error) {
	t.Helper()

	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	found, err := format.Signatures(f, nil)
	var signers []*cms.Signer
	for _, s := range found {
		err = errors.Join(err, s.Err)
		parsed, bad := cms.Parse(s.Value)
		if bad != nil {
			return nil, bad
		}
		signer, bad := parsed.Verify(s.Frame.(*formats.CMS))
		err = errors.Join(err, bad)
		signers = append(signers, signer)
	}

	return signers, err
}

// osslsigncode judges a signed file.
func osslsigncode(t testing.TB, s *softsigner.Signer, path string) (string, error) {
	t.Helper()
	return softsigner.Run(t, "", "osslsigncode", "verify", "-CAfile", s.RootFile(t), "-TSA-CAfile", s.RootFile(t), "-in", path)
}

func TestOsslsigncodeVerifies(t *testing.T) {
	tier.Real(t)

	fields := map[string]string{"description": "Grüße 🖋", "url": "https://example.org/"}
	for _, algorithm := range softsigner.Algorithms {
		s := softsigner.New(t, algorithm)
		for _, f := range samples(t) {
			path := signed(t, s, f, formats.Options{Fields: fields}, true)
			out, err := osslsigncode(t, s, path)
			if err != nil {
				t.Errorf("%s, %s: osslsigncode refuses it: %v", algorithm, f.name, err)
			}

			what := "osslsigncode on " + f.name + " with " + algorithm
			expect.Contains(t, what, out, "Timestamp Server Signature verification: ok")
			expect.Contains(t, what, out, "https://example.org/")
			expect.Lacks(t, what, out, "invalid PE checksum")

			signers, err := signatures(t, f.format, path)
			if err != nil || len(signers) != 1 || !signers[0].Certificate.Equal(s.Chain[0]) || len(signers[0].Stamps) != 1 {
				t.Errorf("%s, %s: Signatures = %+v, %v; want ours alone, with one time-stamp", algorithm, f.name, signers, err)
			}
		}
	}
}

// A signature can be replaced, by another key and hash, and the file then has the new one alone.
func TestSignedAgain(t *testing.T) {
	tier.Real(t)

	first, second := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	for _, f := range samples(t) {
		f.data = read(t, signed(t, first, f, formats.Options{}, false))
		path := signed(t, second, f, formats.Options{Hash: crypto.SHA384, Replace: true}, false)
		if out, err := osslsigncode(t, second, path); err != nil {
			t.Errorf("%s: osslsigncode refuses the second signature: %v\n%s", f.name, err, out)
		}
		if signers, err := signatures(t, f.format, path); err != nil || len(signers) != 1 ||
			!signers[0].Certificate.Equal(second.Chain[0]) {
			t.Errorf("the signatures of %s = %+v, %v; want that of the second signer alone", f.name, signers, err)
		}
	}
}

// One changed byte of content is noticed by others and here.
func TestTampered(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for _, f := range samples(t) {
		path := signed(t, s, f, formats.Options{}, false)
		data := read(t, path)
		at := bytes.Index(data, []byte("hello")) // within the content
		if at < 0 {
			at = len(f.data) / 2
		}

		data[at] ^= 2
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := osslsigncode(t, s, path); err == nil {
			t.Errorf("%s: octet %d may change:\n%s", f.name, at, out)
		}
		if _, err := signatures(t, f.format, path); !errors.Is(err, formats.ErrTampered) {
			t.Errorf("%s: own reader: %v", f.name, err)
		}
	}
}

// Certificates and time-stamps of ML-DSA-87 fit into every kind of file.
func TestUnderMLDSA(t *testing.T) {
	s := softsigner.NewUnder(t, "P-256", "ML-DSA-87")
	for _, f := range samples(t) {
		found, err := signatures(t, f.format, signed(t, s, f, formats.Options{}, true))
		if err != nil || len(found) != 1 || len(found[0].Stamps) != 1 {
			t.Errorf("the signatures of the %s file = %v, %v; want one, with one time-stamp", f.format.Name(), found, err)
		}
	}
}

func TestUnsigned(t *testing.T) {
	for _, f := range samples(t) {
		_, err := signatures(t, f.format, write(t, f.name, f.data))
		expect.ErrorIs(t, "the signatures of "+f.name, err, formats.ErrUnsigned)
	}
}

func TestDetect(t *testing.T) {
	all := []formats.Format{authenticode.PE, authenticode.MSI, authenticode.CAB, authenticode.PowerShell}
	for _, f := range samples(t) {
		for _, format := range all {
			if format.Detect(f.data[:min(4096, len(f.data))], f.name) != (format == f.format) {
				t.Errorf("%s: wrong answer of %s", f.name, format.Name())
			}
		}
	}
}

// An early sbsign gives the data of programs another type; firmware, sbverify and osslsigncode accept it, so it is not a
// different kind of file.
func TestEarlySbsign(t *testing.T) {
	tier.Real(t)

	s := softsigner.New(t, "RSA-2048")
	f, err := os.Open(write(t, "a.efi", samples(t)[0].data))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	p, err := authenticode.PE.Prepare(f, formats.Options{})
	if err != nil {
		t.Fatal(err)
	}
	framed, err := authenticode.PE.Frame(p.Statement())
	if err != nil {
		t.Fatal(err)
	}

	frame := framed.(*formats.CMS)
	frame.Content = bytes.Replace(frame.Content, []byte("\x2b\x06\x01\x04\x01\x82\x37\x02\x01\x0f"),
		[]byte("\x2b\x06\x01\x04\x01\x82\x37\x02\x01\x15"), 1)
	var content asn1.RawValue
	if _, err := asn1.Unmarshal(frame.Content, &content); err != nil {
		t.Fatal(err)
	}

	sum := sha256.Sum256(content.Bytes)
	frame.Digest = sum[:]
	var out bytes.Buffer
	if err := p.Embed(&out, s.CMS(t, frame, crypto.SHA256, false)); err != nil {
		t.Fatal(err)
	}

	path := write(t, "signed.efi", out.Bytes())
	softsigner.Must(t, "", "sbverify", "--cert", s.CertificateFile(t), path)
	if signers, err := signatures(t, authenticode.PE, path); err != nil || len(signers) != 1 {
		t.Errorf("Signatures = %+v, %v; want one", signers, err)
	}
	if out, err := osslsigncode(t, s, path); err != nil {
		t.Errorf("osslsigncode: %v\n%s", err, out)
	}
}

func TestFrameRefuses(t *testing.T) {
	good := formats.Statement{Format: "pe", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32)}
	if _, err := authenticode.PE.Frame(good); err != nil {
		t.Fatal(err)
	}

	for name, change := range map[string]func(*formats.Statement){
		"other format":  func(s *formats.Statement) { s.Format = "msi" },
		"other hash":    func(s *formats.Statement) { s.Hash = "sha512" },
		"unknown field": func(s *formats.Statement) { s.Fields = map[string]string{"reason": "x"} },
		"two lines":     func(s *formats.Statement) { s.Fields = map[string]string{"description": "a\nb"} },
		"file URL":      func(s *formats.Statement) { s.Fields = map[string]string{"url": "file:///etc/passwd"} },
	} {
		t.Run(name, func(t *testing.T) {
			s := good
			change(&s)
			_, err := authenticode.PE.Frame(s)
			expect.ErrorIs(t, "Frame", err, formats.ErrStatement)
		})
	}
}
