package openpgp_test

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/json"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/openpgp"
	"chancery/internal/pgptrailer"
	"chancery/test/kit/tier"
)

var born = time.Unix(1_760_000_000, 0)

// signer plays the server: a key of the HSM and what the worker does with a message.
type signer struct {
	key         *openpgp.Key
	private     crypto.Signer
	certificate []byte
}

func (s *signer) sign(message []byte) ([]byte, error) {
	digest, h, err := pgptrailer.Digest(message)
	if err != nil {
		return nil, err
	}
	return s.private.Sign(rand.Reader, digest, h)
}

var signers = sync.OnceValue(func() map[string]*signer {
	all := map[string]*signer{}
	for name, make := range map[string]func() (crypto.Signer, error){
		"RSA":   func() (crypto.Signer, error) { return rsa.GenerateKey(rand.Reader, 2048) },
		"P-256": func() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P256(), rand.Reader) },
		"P-384": func() (crypto.Signer, error) { return ecdsa.GenerateKey(elliptic.P384(), rand.Reader) },
	} {
		private, err := make()
		if err != nil {
			panic(err)
		}

		s := &signer{private: private}
		if s.key, err = openpgp.NewKey(private.Public(), born); err != nil {
			panic(err)
		}
		if s.certificate, err = s.key.Certificate("Releases of "+name+" <releases@example.org>", s.sign); err != nil {
			panic(err)
		}
		all[name] = s
	}

	return all
})

// each runs a test with every kind of key.
func each(t *testing.T, do func(t *testing.T, s *signer)) {
	for name, s := range signers() {
		t.Run(name, func(t *testing.T) { do(t, s) })
	}
}

// signFile signs a file the whole way, with the statement through JSON as over the API.
func signFile(t *testing.T, s *signer, format formats.Format, path string, o formats.Options) []byte {
	t.Helper()

	f := open(t, path)
	if o.Hash == 0 {
		o.Hash = openpgp.HashFor(s.private.Public())
	}

	p, err := format.Prepare(f, o)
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

	frame, err := format.Frame(statement)
	if err != nil {
		t.Fatal(err)
	}
	message, err := s.key.Message(frame.(*formats.OpenPGP), time.Now())
	if err != nil {
		t.Fatal(err)
	}

	signature, err := s.sign(message)
	if err != nil {
		t.Fatal(err)
	}
	packet, err := s.key.Packet(message, signature)
	if err != nil {
		t.Fatal(err)
	}

	var out bytes.Buffer
	if err := p.Embed(&out, packet); err != nil {
		t.Fatal(err)
	}

	return out.Bytes()
}

// verified checks a file's only signature against the file and the key.
func verified(t *testing.T, s *signer, format formats.Format, path string, detached []byte) {
	t.Helper()

	all, err := format.Signatures(open(t, path), detached)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 || all[0].Err != nil {
		t.Fatalf("got the signatures %+v, want one that is valid", all)
	}

	who, err := openpgp.Verify(all[0].Frame.(*formats.OpenPGP), all[0].Value, s.certificate)
	if err != nil {
		t.Fatal(err)
	}
	if f := s.key.Fingerprint(); !bytes.Equal(who.Fingerprint, f[:]) || len(who.UserIDs) != 1 {
		t.Errorf("signed by %+v", who)
	}
}

// tampered requires that a changed file is detected.
func tampered(t *testing.T, format formats.Format, path string, detached []byte) {
	t.Helper()
	all, err := format.Signatures(open(t, path), detached)
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 1 || !errors.Is(all[0].Err, formats.ErrTampered) {
		t.Errorf("a changed file has the signatures %+v", all)
	}
}

func open(t *testing.T, path string) *os.File {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

func write(t *testing.T, name string, data []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// foreign runs a program that others wrote. Its package must be there.
func foreign(t *testing.T, debian, program string, args ...string) (string, error) {
	t.Helper()
	tier.Real(t)
	if _, err := exec.LookPath(program); err != nil {
		t.Fatalf("%s is missing: apt-get install %s", program, debian)
	}
	cmd := exec.Command(program, args...)
	cmd.Env = append(os.Environ(), "LC_ALL=C")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func must(t *testing.T, out string, err error) string {
	t.Helper()
	if err != nil {
		t.Fatalf("the program failed: %v\n%s", err, out)
	}
	return out
}

// home is where gpg has what it imported: the certificates of all signers.
var home string

func TestMain(m *testing.M) {
	var err error
	if home, err = os.MkdirTemp("", "gpg"); err != nil {
		panic(err)
	}
	code := m.Run()
	os.RemoveAll(home)
	os.Exit(code)
}

var imported sync.Once

// gpg runs GnuPG.
func gpg(t *testing.T, args ...string) (string, error) {
	t.Helper()
	tier.Real(t)
	base := []string{"--homedir", home, "--batch", "--no-autostart", "--trust-model", "always"}
	imported.Do(func() {
		for _, s := range signers() {
			out, err := foreign(t, "gnupg", "gpg", append(base, "--import", write(t, "key.asc", s.certificate))...)
			must(t, out, err)
		}
	})
	return foreign(t, "gnupg", "gpg", append(base, args...)...)
}

func TestDetached(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		for _, armor := range []string{"yes", "no"} {
			path := write(t, "release.tar", bytes.Repeat([]byte("data\r\n\x00"), 99999))
			signature := signFile(t, s, openpgp.Detached{}, path, formats.Options{Fields: map[string]string{"armor": armor}})
			file := write(t, "release.tar.asc", signature)
			out, err := gpg(t, "--verify", file, path)
			if must(t, out, err); !strings.Contains(out, "Good signature") {
				t.Errorf("gpg must say Good signature: %s", out)
			}
			verified(t, s, openpgp.Detached{}, path, signature)

			other := write(t, "release.tar", []byte("other data"))
			if out, err := gpg(t, "--verify", file, other); err == nil || !strings.Contains(out, "BAD signature") {
				t.Errorf("gpg of a changed file: %v %s", err, out)
			}
			tampered(t, openpgp.Detached{}, other, signature)
		}
	})
}

func TestInRelease(t *testing.T) {
	tier.Real(t)

	each(t, func(t *testing.T, s *signer) {
		for _, text := range []string{
			"Origin: Example\nSHA256:\n 00 12 main/Packages\n",
			"- dashed\n-----BEGIN PGP SIGNATURE-----\nblanks \t\n\n\n",
			"no end",
			"windows\r\n\r\nlines\r\n",
		} {
			signed := signFile(t, s, openpgp.InRelease{}, write(t, "Release", []byte(text)), formats.Options{})
			path := write(t, "InRelease", signed)
			out, err := gpg(t, "--verify", path)
			if must(t, out, err); !strings.Contains(out, "Good signature") {
				t.Errorf("gpg must say Good signature: %s", out)
			}
			verified(t, s, openpgp.InRelease{}, path, nil)

			changed := write(t, "InRelease", bytes.Replace(signed, []byte("n"), []byte("m"), 1))
			if out, err := gpg(t, "--verify", changed); err == nil || !strings.Contains(out, "BAD signature") {
				t.Errorf("gpg of a changed file: %v %s", err, out)
			}
			tampered(t, openpgp.InRelease{}, changed, nil)
		}
	})
}
