package authenticode_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"chancery/formats"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/test/fake/packages"
	"chancery/test/fake/softsigner"
	"chancery/test/kit/expect"
)

// launcher returns a program that is followed by a JAR with a comment, as launch4j writes it.
func launcher(t testing.TB, comment string) sample {
	t.Helper()

	jar := packages.ZIP(t, packages.File{Name: "META-INF/MANIFEST.MF", Content: "Manifest-Version: 1.0\r\nMain-Class: Hello\r\n\r\n"})
	le.PutUint16(jar[len(jar)-2:], uint16(len(comment)))
	return sample{"app.exe", authenticode.PE, slices.Concat(program{}.build(), jar, []byte(comment))}
}

// javaFindsArchive reports whether Java's launcher gets as far as the main class, which the archive lacks.
func javaFindsArchive(t testing.TB, f sample) bool {
	t.Helper()
	out, _ := softsigner.Run(t, "", "java", "-XX:TieredStopAtLevel=1", "-jar", write(t, f.name, f.data)) // it fails either way
	return strings.Contains(out, "main class Hello")
}

func TestLauncherKeepsItsArchive(t *testing.T) {
	first, second := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")

	f := launcher(t, "odd")
	f.data = read(t, signed(t, first, f, formats.Options{}, true))
	expectSigners(t, f, first)
	expect.Equal(t, "whether Java finds the archive", javaFindsArchive(t, f), true)

	f = signedBy(t, first, signedBy(t, second, f))
	expectSigners(t, f, first, second)
	expect.Equal(t, "whether Java finds the archive after further signatures", javaFindsArchive(t, f), true)
}

func TestLauncherThatAnotherToolHasSigned(t *testing.T) {
	vendor, own := softsigner.New(t, "RSA-2048"), softsigner.New(t, "P-256")
	plain := launcher(t, "")

	// osslsigncode does not extend the comment, and its signature can only stay if the comment stays too.
	theirs := byOsslsigncode(t, vendor, plain)
	expect.Equal(t, "whether Java finds the archive after osslsigncode", javaFindsArchive(t, theirs), false)
	expectSigners(t, signedBy(t, own, theirs), vendor, own)

	// An approver derives the digest as if all signatures were replaced.
	digest := func(o formats.Options) []byte {
		p, err := theirs.format.Prepare(packages.Open(t, theirs.name, theirs.data), o)
		if err != nil {
			t.Fatal(err)
		}
		return p.Statement().Digest
	}
	expect.Equal(t, "the digest with --replace", digest(formats.Options{Replace: true}), digest(formats.Options{}))

	// sign4j signs twice, to make the comment exactly as long as the signature.
	le.PutUint16(plain.data[len(plain.data)-2:], uint16(len(theirs.data)-len(plain.data)))
	exact := byOsslsigncode(t, vendor, plain)
	expect.ErrorIs(t, "Prepare beside a signature of sign4j", prepare(t, exact.format, exact.name, exact.data), formats.ErrSignedByOther)
}

func TestLauncherWithALongCommentIsRefused(t *testing.T) {
	f := launcher(t, strings.Repeat("x", 16<<10))
	expect.Error(t, "Prepare", prepare(t, f.format, f.name, f.data), "leaves no room for a signature")
}

func TestArchiveInASectionIsNotChanged(t *testing.T) {
	plain := program{}.build()
	archive := packages.ZIP(t, packages.File{Name: "a"})
	copy(plain[len(plain)-len(archive):], archive)

	f := signedBy(t, softsigner.New(t, "P-256"), sample{"a.exe", authenticode.PE, plain})
	expect.Equal(t, "the sections", f.data[headers:len(plain)], plain[headers:])
}

// An installer may store an archive last, and end with its own checksum.
func TestArchiveBeforeATrailerIsNotChanged(t *testing.T) {
	s := softsigner.New(t, "P-256")
	for n := range 8 {
		f := launcher(t, "")
		f.data = slices.Concat(f.data, bytes.Repeat([]byte("x"), n+1))
		expect.Equal(t, "the content", signedBy(t, s, f).data[headers:len(f.data)], f.data[headers:])
	}
}

// The padding is not signed, so it must not be a place to hide data from a verifier.
func TestDataInThePaddingIsReported(t *testing.T) {
	f := signedBy(t, softsigner.New(t, "P-256"), launcher(t, ""))
	warnings := func() []string {
		parsed, err := cms.Parse(found(t, f)[0].Value)
		if err != nil {
			t.Fatal(err)
		}
		return parsed.UnknownAttributes()
	}
	expect.Equal(t, "the number of warnings", len(warnings()), 0)

	copy(f.data[len(f.data)-100:], "payload")
	expect.Equal(t, "the number of warnings of a payload", len(warnings()), 1)
}

func TestMisplacedCertificateTableGoesOnlyOnRequest(t *testing.T) {
	own := softsigner.New(t, "P-256")
	vendors := byOsslsigncode(t, softsigner.New(t, "RSA-2048"), sample{"node.exe", authenticode.PE, program{}.build()}).data
	table := le.Uint32(vendors[entry:])

	for name, changed := range map[string][]byte{
		"inserted": slices.Concat(vendors[:table], make([]byte, 4096), vendors[table:]),
		"appended": slices.Concat(vendors, []byte("script")),
		"stripped": vendors[:table],
	} {
		f := sample{"app.exe", authenticode.PE, changed}
		expect.ErrorIs(t, name+": Prepare", prepare(t, f.format, f.name, f.data), formats.ErrSignedByOther)

		f.data = read(t, signed(t, own, f, formats.Options{Replace: true}, false))
		expectSigners(t, f, own)
		expect.Equal(t, name+": whether the content stays", bytes.HasPrefix(f.data[headers:], changed[headers:]), true)
	}
}

func TestWiXBundleNeedsASignedEngine(t *testing.T) {
	const (
		secondSection = optional + 240 + 40
		header        = headers + alignment
	)

	engine := append(program{}.build(), "its own files"...)
	copy(engine[secondSection:], ".wixburn")
	clear(engine[header:][:52])
	le.PutUint32(engine[header:], 0x00f14300)
	le.PutUint32(engine[header+24:], header+alignment)
	le.PutUint32(engine[header+48:], uint32(len("its own files")))
	expect.Outcome(t, "Prepare of the engine", prepare(t, authenticode.PE, "engine.exe", engine), "")

	bundle := slices.Concat(engine, []byte("the attached packages"))
	expect.Error(t, "Prepare of the bundle", prepare(t, authenticode.PE, "setup.exe", bundle), "wix burn detach")

	le.PutUint32(bundle[header+32:], uint32(len(engine)))
	expect.Outcome(t, "Prepare after reattaching", prepare(t, authenticode.PE, "setup.exe", bundle), "")
}
