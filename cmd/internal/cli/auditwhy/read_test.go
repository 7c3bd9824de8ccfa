package auditwhy

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
	"unicode/utf16"

	"golang.org/x/crypto/ssh"

	"chancery/api/whyapi"
	"chancery/formats"
	"chancery/formats/cms"
	"chancery/internal/certfile"
	"chancery/kms/blob"
	"chancery/test/kit/expect"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// samples has one thing of each kind.
type samples struct {
	key                 whyapi.Key
	certificate         []byte // DER
	sshKey, sshCert     []byte
	ciphertext          []byte
	ciphertextID        string
	document, signature []byte // CMS, detached
}

func newSamples() samples {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{SerialNumber: big.NewInt(7), NotAfter: time.Now()}
	s := samples{certificate: must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))}
	cert := must(x509.ParseCertificate(s.certificate))
	s.key = whyapi.Key{Name: "document", SPKI: cert.RawSubjectPublicKeyInfo}

	authority := must(ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
	sshCert := &ssh.Certificate{Key: authority.PublicKey(), CertType: ssh.UserCert, ValidPrincipals: []string{"ada"}}
	if err := sshCert.SignCert(rand.Reader, authority); err != nil {
		panic(err)
	}
	s.sshKey = ssh.MarshalAuthorizedKey(sshCert.Key)
	s.sshCert = ssh.MarshalAuthorizedKey(sshCert)

	header := blob.Header{Key: blob.IDOf("orders"), Version: 1, Nonce: blob.NewNonce(time.Now())}
	s.ciphertext = must(blob.Encrypt(make([]byte, 32), header, blob.Binding{}, []byte("a secret")))
	s.ciphertextID = header.ID()

	s.document = []byte("a confidential contract")
	digest := sha256.Sum256(s.document)
	draft := must(cms.New(&formats.CMS{ContentType: cms.OIDData, Digest: digest[:]}, crypto.SHA256, []*x509.Certificate{cert}, time.Now()))
	message := sha256.Sum256(draft.Message())
	s.signature = must(must(draft.FinishVerified(must(ecdsa.SignASN1(rand.Reader, key, message[:])), key.Public())).DER())
	return s
}

func save(t testing.TB, dir, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// asPowerShellSaves returns a text in UTF-16 with a byte order mark and CRLF.
func asPowerShellSaves(text []byte) []byte {
	out := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(string(bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))))) {
		out = append(out, byte(unit), byte(unit>>8))
	}
	return out
}

// kindOf describes a subject in a few words.
func kindOf(s Subject) string {
	switch {
	case s.signed != nil && s.signed.alone:
		return "lone " + s.signed.format
	case s.signed != nil:
		return s.signed.format
	case s.questions[0].Certificate != nil:
		return "certificate"
	case s.questions[0].SSHCertificate != nil:
		return "SSH certificate"
	case s.questions[0].Ciphertext != nil:
		return "ciphertext " + s.questions[0].Ciphertext.ID
	}
	return "serial"
}

func TestTheKindIsDetectedFromTheContent(t *testing.T) {
	s := newSamples()
	text := base64.StdEncoding.EncodeToString(s.ciphertext)
	ciphertext := "ciphertext " + s.ciphertextID

	for name, c := range map[string]struct {
		content []byte
		want    string
	}{
		"DER":                    {s.certificate, "certificate"},
		"PEM":                    {certfile.PEM(s.certificate), "certificate"},
		"PEM in UTF-16":          {asPowerShellSaves(certfile.PEM(s.certificate)), "certificate"},
		"SSH":                    {s.sshCert, "SSH certificate"},
		"SSH in UTF-16":          {asPowerShellSaves(s.sshCert), "SSH certificate"},
		"binary ciphertext":      {s.ciphertext, ciphertext},
		"base64":                 {[]byte(text), ciphertext},
		"base64 in short lines":  {[]byte(text[:40] + "\r\n" + text[40:]), ciphertext},
		"Vault's form in UTF-16": {asPowerShellSaves([]byte(blob.VaultText(s.ciphertext) + "\n")), ciphertext},
		"detached signature":     {s.signature, "lone cms"},
		"attached signature":     {must(cms.Attach(s.signature, s.document)), "cms-attached"},
	} {
		got, err := Read(save(t, t.TempDir(), "file", c.content), "")
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		expect.Equal(t, name, kindOf(got), c.want)
	}
}

func TestAnArgumentNeedNotBeAFile(t *testing.T) {
	s := newSamples()
	long := blob.VaultText(append(s.ciphertext, make([]byte, 5000)...))
	for argument, want := range map[string]string{
		"4f:2a":                      "serial",
		blob.VaultText(s.ciphertext): "ciphertext " + s.ciphertextID,
		long:                         "ciphertext " + s.ciphertextID,
	} {
		expect.Equal(t, "the kind", kindOf(must(Read(argument, ""))), want)
	}

	_, err := Read("missing.pem", "")
	expect.ErrorIs(t, "a file that is not there", err, os.ErrNotExist)
}

func TestAFileAndItsSignatureFindEachOther(t *testing.T) {
	s := newSamples()
	dir := t.TempDir()
	document := save(t, dir, "contract.txt", s.document)
	signature := save(t, dir, "contract.txt.p7s", s.signature)
	elsewhere := save(t, t.TempDir(), "signature", s.signature)

	for _, arguments := range [][2]string{{document, ""}, {signature, ""}, {document, elsewhere}} {
		got := must(Read(arguments[0], arguments[1]))
		expect.Equal(t, "the kind", kindOf(got), "cms")
		if signerOf(got.signed.signatures[0], []whyapi.Key{newSamples().key, s.key}) == nil {
			t.Errorf("Read(%q) has no signature of the key", arguments)
		}
	}
}

func TestWhatIsNoneOfTheKindsIsRefused(t *testing.T) {
	s := newSamples()
	dir := t.TempDir()
	for _, c := range []struct{ file, signature, reason string }{
		{save(t, dir, "notes.txt", s.document), "", "give that with --sig"},
		{save(t, dir, "empty", nil), "", "it is not a certificate, a signed file"},
		{save(t, dir, "id.pub", s.sshKey), "", "-cert.pub"},
		{save(t, dir, "cut.pdf", []byte("%PDF-1.7\n1 0 obj")), "", "its signature cannot be read"},
		{save(t, dir, "a", s.document), save(t, dir, "b", s.document), "is not a signature"},
		{dir, "", "it is a folder"},
	} {
		_, err := Read(c.file, c.signature)
		expect.Error(t, c.file, err, c.reason)
	}
}

func TestTheContentOfAnAttachedSignatureIsNotSent(t *testing.T) {
	s := newSamples()
	got := must(Read(save(t, t.TempDir(), "contract.p7m", must(cms.Attach(s.signature, s.document))), ""))
	expect.Equal(t, "the value in the question", storedForm(got.signed.format, got.signed.signatures[0]), s.signature)
}

func FuzzRead(f *testing.F) {
	s := newSamples()
	for _, seed := range [][]byte{
		s.certificate, certfile.PEM(s.certificate), s.sshCert, s.ciphertext, []byte(blob.VaultText(s.ciphertext)), s.signature,
		must(cms.Attach(s.signature, s.document)), []byte("%PDF-1.7\n"), []byte("MZ"), []byte(`{"payloadType": "a", "signatures": [{}]}`),
		[]byte("-----BEGIN PGP SIGNATURE-----\n"), []byte("-----BEGIN SSH SIGNATURE-----\n"), []byte("<ds:Signature "),
	} {
		f.Add(seed, uint8(0))
	}

	dir := f.TempDir()
	endings := []string{"", ".jws", ".cose", ".xmlsig", ".ps1", ".jar", ".apk", ".ko"}
	f.Fuzz(func(t *testing.T, content []byte, ending uint8) {
		path := save(t, dir, "file"+endings[int(ending)%len(endings)], content)
		defer os.Remove(path)

		got, err := Read(path, "")
		if err != nil {
			return
		}
		if (got.signed == nil) == (len(got.questions) == 0) {
			t.Fatalf("Read = %+v, want either signatures or questions", got)
		}
		if got.signed == nil {
			return
		}

		for _, signature := range got.signed.signatures {
			storedForm(got.signed.format, signature)
			statedSigner(signature)
			if by := signerOf(signature, []whyapi.Key{s.key}); by != nil && len(by.hashes(0)) != whyapi.MaxHashes {
				t.Error("an ECDSA signature has not both of its forms")
			}
		}
	})
}
