package kmod_test

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/kmod"
	"chancery/formats/trust"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
	"chancery/test/kit/tier"
)

const magic = "~Module signature appended~\n"

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func write(t *testing.T, name string, b []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// sign signs as client and server do: the key gets the digest and nothing else.
func sign(t *testing.T, s *softsigner.Signer, path string) []byte {
	t.Helper()

	p, err := kmod.Format{}.Prepare(open(t, path), formats.Options{Signer: s.Chain[0]})
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(p.Statement())
	if err != nil {
		t.Fatal(err)
	}

	var statement formats.Statement
	if err := json.Unmarshal(text, &statement); err != nil {
		t.Fatal(err)
	}

	frame, err := kmod.Format{}.Frame(statement)
	if err != nil {
		t.Fatal(err)
	}
	value, err := s.Key.Sign(rand.Reader, frame.(*formats.Bare).Digest, crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := p.Embed(&out, value); err != nil {
		t.Fatal(err)
	}

	return out.Bytes()
}

// The signature appended to a module is what openssl writes, with which the kernel's scripts/sign-file works too, and openssl
// verifies it.
func TestModule(t *testing.T) {
	tier.Real(t)

	module := append([]byte("\x7fELF"), bytes.Repeat([]byte("code"), 5000)...)
	for _, algorithm := range softsigner.Algorithms {
		t.Run(algorithm, func(t *testing.T) {
			s := softsigner.New(t, algorithm)
			path := write(t, "hello.ko", module)
			signed := sign(t, s, path)
			if again := sign(t, s, write(t, "hello.ko", signed)); algorithm != "P-256" && !bytes.Equal(again, signed) {
				t.Error("a second signature does not take the place of the first")
			}

			// The trailer, read from the end as the kernel does (kernel/module/signing.c).
			rest, ok := bytes.CutSuffix(signed, []byte(magic))
			if !ok || !bytes.HasPrefix(signed, module) {
				t.Fatal("the module is not there, or has no signature behind it")
			}
			trailer := rest[len(rest)-12:]
			n := int(binary.BigEndian.Uint32(trailer[8:]))
			if !bytes.Equal(trailer[:8], []byte{0, 0, 2, 0, 0, 0, 0, 0}) || len(module)+n+12 != len(rest) {
				t.Fatalf("trailer %x behind %d bytes", trailer, len(rest))
			}
			der := rest[len(module) : len(module)+n]
			signature := write(t, "sig", der)
			verify := []string{
				"cms", "-verify", "-binary", "-inform", "DER", "-in", signature, "-certfile", s.ChainFile(t), "-CAfile", s.ChainFile(t),
				"-purpose", "any", "-out", os.DevNull, "-content",
			}
			softsigner.Must(t, "", "openssl", append(verify, path)...)
			if out, err := softsigner.Run(t, "", "openssl", append(verify, write(t, "other.ko", append(module, 0)))...); err == nil {
				t.Errorf("openssl takes a changed module: %s", out)
			}
			if algorithm != "P-256" { // whose signatures differ each time
				own := filepath.Join(t.TempDir(), "own")
				softsigner.Must(t, "", "openssl", "cms", "-sign", "-binary", "-noattr", "-nocerts", "-nosmimecap", "-md", "sha256",
					"-outform", "DER", "-in", path, "-signer", s.CertificateFile(t), "-inkey", s.KeyFile(t), "-out", own)
				if b, err := os.ReadFile(own); err != nil || !bytes.Equal(b, der) {
					t.Errorf("openssl writes another signature: %v\n%x\n%x", err, b, der)
				}
			}
			signFile(t, s, path, signed)

			// Our own verifier, with the certificate that the kernel would have.
			roots := x509.NewCertPool()
			roots.AddCert(s.Root)
			anchors := trust.Anchors{Roots: roots, Signer: s.Chain}
			r, err := trust.File(open(t, write(t, "hello.ko", signed)), "", nil, anchors)
			if err != nil {
				t.Fatalf("verifying the signed module: %v", err)
			}
			if !r.Valid {
				t.Errorf("verifying the signed module: it is not valid: %+v", r)
			}
			expect.Equal(t, "verifying the signed module: Format", r.Format, "kmod")

			signed[50] ^= 1
			if r, err = trust.File(open(t, write(t, "hello.ko", signed)), "", nil, anchors); err != nil || r.Valid {
				t.Errorf("verifying a changed module = %+v, %v; want a report that it is not valid", r, err)
			}
		})
	}
}

// signFile compares with the kernel's own program, where it is installed (Debian: linux-kbuild-*).
func signFile(t *testing.T, s *softsigner.Signer, path string, signed []byte) {
	t.Helper()

	found, err := filepath.Glob("/usr/lib/linux-kbuild-*/scripts/sign-file")
	if err != nil || len(found) == 0 {
		t.Log("sign-file is not installed; openssl was asked instead")
		return
	}

	own := filepath.Join(t.TempDir(), "own.ko")
	softsigner.Must(t, "", found[0], "sha256", s.KeyFile(t), s.CertificateFile(t), path, own)
	b, err := os.ReadFile(own)
	if err != nil {
		t.Fatal(err)
	}
	if _, isRSA := s.Key.Public().(interface{ Size() int }); isRSA && !bytes.Equal(b, signed) {
		t.Error("sign-file writes another module")
	}

	if all, err := (kmod.Format{}).Signatures(open(t, own), nil); err != nil || len(all) != 1 {
		t.Errorf("what sign-file writes: %+v, %v", all, err)
	}
}

// A digest of something else, and a trailer that lies about its length.
func TestRefused(t *testing.T) {
	sum := sha256.Sum256([]byte("x"))
	other := sha256.Sum256([]byte("y"))
	if _, err := (kmod.Format{}).Frame(formats.Statement{
		Format: "kmod", Hash: "sha256", Digest: sum[:], Artefact: other[:],
	}); !errors.Is(err, formats.ErrStatement) {
		t.Errorf("what is signed is not what is approved: %v", err)
	}

	// A text that a key signed for something else does not become a module by adding a trailer.
	s := softsigner.New(t, "P-256")
	text := []byte("DSSEv1 3 a/b 2 {}")
	digest := sha256.Sum256(text)
	value, err := s.Key.Sign(rand.Reader, digest[:], crypto.SHA256)
	if err != nil {
		t.Fatal(err)
	}

	signed, err := cms.Plain(s.Chain[0], crypto.SHA256, digest[:], value)
	if err != nil {
		t.Fatal(err)
	}
	der, err := signed.DER()
	if err != nil {
		t.Fatal(err)
	}

	b := append(append(text, der...), 0, 0, 2, 0, 0, 0, 0, 0)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(der))), magic...)
	if _, err := (kmod.Format{}).Signatures(open(t, write(t, "x.ko", b)), nil); !errors.Is(err, formats.ErrMalformed) {
		t.Errorf("ATTACK WORKED: the signature of a text is one of a module: %v", err)
	}
	if _, err := (kmod.Format{}).Prepare(open(t, write(t, "x.ko", text)), formats.Options{Signer: s.Chain[0]}); !errors.Is(err,
		formats.ErrMalformed) {
		t.Errorf("a text is signed as a module: %v", err)
	}

	for _, length := range []uint32{0, 5, 1 << 20, 1<<32 - 1} {
		b := append([]byte("\x7fELF"), 0, 0, 2, 0, 0, 0, 0, 0)
		b = append(binary.BigEndian.AppendUint32(b, length), magic...)
		if _, err := (kmod.Format{}).Signatures(open(t, write(t, "x.ko", b)), nil); !errors.Is(err, formats.ErrMalformed) {
			t.Errorf("Signatures with the length %d = %v, want ErrMalformed", length, err)
		}
	}
}

func TestSignatureOfAnotherKeyGoesOnlyOnRequest(t *testing.T) {
	vendor, own := softsigner.New(t, "P-256"), softsigner.New(t, "P-256")
	module := open(t, write(t, "hello.ko", sign(t, vendor, write(t, "hello.ko", []byte("\x7fELF code")))))

	_, err := kmod.Format{}.Prepare(module, formats.Options{Signer: own.Chain[0]})
	expect.ErrorIs(t, "Prepare by another key", err, formats.ErrSignedByOther)
	_, err = kmod.Format{}.Prepare(module, formats.Options{Signer: own.Chain[0], Replace: true})
	expect.Outcome(t, "Prepare with Replace", err, "")
	_, err = kmod.Format{}.Prepare(module, formats.Options{Signer: vendor.Renewed(t).Chain[0]})
	expect.Outcome(t, "Prepare by the same key", err, "")
}

func TestFrameRefusesUnknownField(t *testing.T) {
	s := formats.Statement{Format: "kmod", Hash: "sha256", Digest: make([]byte, 32), Artefact: make([]byte, 32)}
	_, err := kmod.Format{}.Frame(s)
	expect.ErrorIs(t, "a valid statement", err, nil)

	s.Fields = map[string]string{"other": ""}
	_, err = kmod.Format{}.Frame(s)
	expect.Error(t, "an unknown field", err, "has no field")
}
