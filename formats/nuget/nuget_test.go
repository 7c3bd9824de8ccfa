package nuget_test

import (
	"crypto"
	"crypto/rand"
	"crypto/sha256"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/nuget"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

var library = packages.File{Name: "lib/net8.0/Example.dll", Content: "MZ hello"}

func newSigner(t testing.TB) *softsigner.Signer {
	return softsigner.NewUnder(t, "RSA-2048", "RSA-2048")
}

func sign(t testing.TB, s *softsigner.Signer, content []byte, o formats.Options) []byte {
	t.Helper()

	out := filepath.Join(t.TempDir(), "signed.nupkg")
	s.Sign(t, nuget.Format{}, packages.Open(t, "a.nupkg", content).Name(), out, o, false)
	signed, err := os.ReadFile(out)
	if err != nil {
		t.Fatal(err)
	}
	return signed
}

func prepare(t testing.TB, s *softsigner.Signer, content []byte) (formats.Prepared, error) {
	t.Helper()
	return nuget.Format{}.Prepare(packages.Open(t, "a.nupkg", content), formats.Options{Signer: s.Chain[0]})
}

// check returns who signed a package, or why its signature is not valid.
func check(t testing.TB, content []byte) (*cms.Signer, error) {
	t.Helper()

	found, err := nuget.Format{}.Signatures(packages.Open(t, "a.nupkg", content), nil)
	if err != nil {
		return nil, err
	}
	if found[0].Err != nil {
		return nil, found[0].Err
	}

	signed, err := cms.Parse(found[0].Value)
	if err != nil {
		return nil, err
	}
	return signed.Verify(found[0].Frame.(*formats.CMS))
}

func TestSignatureCoversTheUnsignedPackage(t *testing.T) {
	s := newSigner(t)
	plain := packages.NuGet(t, library)
	signed := sign(t, s, plain, formats.Options{})

	p, err := prepare(t, s, signed)
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the digest", [32]byte(p.Statement().Digest), sha256.Sum256(plain))

	_, err = check(t, signed)
	expect.Outcome(t, "the signed package", err, "")
	signed[10] ^= 1 // the time of the first file
	_, err = check(t, signed)
	expect.ErrorIs(t, "the changed package", err, formats.ErrTampered)
	_, err = check(t, plain)
	expect.ErrorIs(t, "the plain package", err, formats.ErrUnsigned)
}

func TestTimestampThatNuGetWouldRejectIsRefused(t *testing.T) {
	s, other := newSigner(t), softsigner.New(t, "P-256")
	p, err := prepare(t, s, packages.NuGet(t))
	if err != nil {
		t.Fatal(err)
	}
	frame, err := nuget.Format{}.Frame(p.Statement())
	if err != nil {
		t.Fatal(err)
	}

	other.Key, other.Chain = s.Key, s.Chain // with its own time-stamping authority
	expect.Outcome(t, "Embed", p.Embed(io.Discard, s.CMS(t, frame, crypto.SHA256, true)), "")
	expect.Error(t, "Embed", p.Embed(io.Discard, other.CMS(t, frame, crypto.SHA256, true)), "only timestamps by an RSA key")
}

func TestSignatureOfAnotherKeyGoesOnlyOnRequest(t *testing.T) {
	vendor, own := newSigner(t), newSigner(t)
	theirs := sign(t, vendor, packages.NuGet(t, library), formats.Options{})

	_, err := prepare(t, own, theirs)
	expect.ErrorIs(t, "Prepare by another key", err, formats.ErrSignedByOther)
	_, err = prepare(t, vendor.Renewed(t), theirs)
	expect.Outcome(t, "Prepare by the same key", err, "")

	signer, err := check(t, sign(t, own, theirs, formats.Options{Replace: true}))
	if err != nil {
		t.Fatal(err)
	}
	expect.Equal(t, "the signer", signer.Certificate, own.Chain[0])
}

func TestWhatNuGetWouldRejectIsRefused(t *testing.T) {
	s := newSigner(t)
	for _, c := range []struct {
		signer  *softsigner.Signer
		content []byte
		reason  string
	}{
		{softsigner.New(t, "P-256"), packages.NuGet(t), "only signatures by RSA keys"},
		{softsigner.New(t, "RSA-2048"), packages.NuGet(t), "from an RSA issuer"},
		{s, packages.ZIP(t, library), "no .nuspec"},
		{s, packages.MSIX(t, "CN=Test"), "Zip64"},
		{s, packages.NuGet(t, packages.File{Name: "a.dll"}, packages.File{Name: "%41.dll"}), "letter case or encoding"},
	} {
		_, err := prepare(t, c.signer, c.content)
		expect.Error(t, "Prepare", err, c.reason)
	}

	repacked := packages.ZIP(t, packages.Files(t, sign(t, s, packages.NuGet(t), formats.Options{}))...)
	_, err := check(t, repacked)
	expect.Error(t, "a compressed signature", err, "is compressed")
}

// FuzzPackage checks that what is signed is found signed.
func FuzzPackage(f *testing.F) {
	s := newSigner(f)
	f.Add(packages.NuGet(f, library))
	f.Add(sign(f, s, packages.NuGet(f), formats.Options{}))

	f.Fuzz(func(t *testing.T, content []byte) {
		_, _ = check(t, content)
		if _, err := prepare(t, s, content); err == nil {
			_, err = check(t, sign(t, s, content, formats.Options{}))
			expect.Outcome(t, "the signed package", err, "")
		}
	})
}

func TestTimestampNeedsBothAnRSAKeyAndAnRSAIssuer(t *testing.T) {
	s := newSigner(t)
	p, err := prepare(t, s, packages.NuGet(t))
	expect.ErrorIs(t, "Prepare", err, nil)
	frame, err := nuget.Format{}.Frame(p.Statement())
	expect.ErrorIs(t, "Frame", err, nil)

	draft, err := cms.New(frame.(*formats.CMS), crypto.SHA256, s.Chain, time.Now())
	expect.ErrorIs(t, "New", err, nil)
	value, err := crypto.SignMessage(s.Key, rand.Reader, draft.Message(), crypto.SHA256)
	expect.ErrorIs(t, "SignMessage", err, nil)

	for _, c := range []struct {
		name      string
		authority *softsigner.Signer
		reason    string
	}{
		{"RSA throughout", s, ""},
		{"an ECDSA key", softsigner.NewUnder(t, "P-256", "RSA-2048"), "only timestamps by an RSA key"},
		{"an ECDSA issuer", softsigner.NewUnder(t, "RSA-2048", "P-256"), "only timestamps by an RSA key"},
	} {
		signed, err := draft.Finish(value)
		expect.ErrorIs(t, "Finish", err, nil)
		signed.Stamp(c.authority.CMS(t, frame, crypto.SHA256, false)) // Embed reads only the token's signer
		der, err := signed.DER()
		expect.ErrorIs(t, "encoding the signature", err, nil)

		expect.Outcome(t, c.name, p.Embed(io.Discard, der), c.reason)
	}
}
