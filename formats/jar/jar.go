package jar

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/zipfile"
)

// JAR is the format "jar".
var JAR formats.Format = format{}

type format struct{}

const name = "jar"

func (format) Name() string { return name }

// Detect checks the name too: many other files are ZIP archives.
func (format) Detect(head []byte, name string) bool {
	return zipfile.Begins(head) &&
		slices.Contains([]string{".jar", ".war", ".ear"}, strings.ToLower(filepath.Ext(name)))
}

type prepared struct {
	content   *content
	signer    string // stem of its files
	file      []byte // the signature file
	statement formats.Statement
	advice    []string
}

// bundleConfig is the file that makes an archive an Android app bundle (Android Developers, "The Android App Bundle format").
const bundleConfig = "BundleConfig.pb"

// signerName matches valid base names of signature files.
var signerName = regexp.MustCompile(`^[\w-]{1,8}$`)

// maxForJava is the size in bytes above which Java refuses a manifest or a signature file, unless jdk.jar.maxSignatureFileSize is
// raised (SignatureFileVerifier of OpenJDK). Signing adds about 160 bytes to each for every file.
const maxForJava = 16_000_000

// readFields returns the name for the signature's files, or "", and whether these may exceed Java's limit.
func readFields(fields map[string]string) (signer string, large bool, err error) {
	for field, value := range fields {
		upper := strings.ToUpper(value) // as jarsigner does with -sigfile
		switch {
		case field == "name" && signerName.MatchString(value) && !strings.HasPrefix(upper, "SIG-"):
			signer = upper
		case field == "large" && value == "allow":
			large = true
		default:
			return "", false, fmt.Errorf(
				"%w: jar has only the field name, of up to 8 characters A-Z 0-9 _ -, and large=allow, not %.32q=%.32q",
				formats.ErrUnsupported, field, value)
		}
	}
	return signer, large, nil
}

// Prepare hashes all files of an archive. Fields: "name" of the signature's files, and "large".
func (format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	signer, large, err := readFields(o.Fields)
	if err != nil {
		return nil, err
	}

	if hashNames[o.Hash] == "" || o.Detached || o.Reserve != 0 {
		return nil, fmt.Errorf("%w: jar is signed with SHA-256, SHA-384 or SHA-512, within the file and without reserved space",
			formats.ErrUnsupported)
	}

	c, err := contentOf(f)
	if err != nil {
		return nil, err
	}

	if signer, err = c.keepOthers(signer, o); err != nil {
		return nil, err
	}

	// A build that repacks a signed archive often keeps its manifest, whose digests then no longer match.
	// The digest of a file that it has left out would be taken for that of a file that was removed after signing.
	if c.manifest != nil {
		for _, s := range c.manifest.sections[1:] {
			if o.Replace || s.hasDigest() && c.Find(s.name) == nil {
				s.dropDigests()
			}
		}
	}

	// Compute both hashes concurrently, so a large file takes only as long as one.
	p := &prepared{content: c, signer: signer, statement: formats.Statement{Format: name, Hash: formats.HashName(o.Hash)}}
	identified := make(chan error, 1)
	go func() {
		var err error
		p.statement.Artefact, p.statement.Size, err = formats.Identify(f)
		identified <- err
	}()

	err = c.complete(o.Hash)
	if err := errors.Join(err, <-identified); err != nil {
		return nil, err
	}

	p.file = c.manifest.signatureFile(o.Hash)
	if size := max(len(p.file), len(c.manifest.text())); size > maxForJava && !large {
		return nil, fmt.Errorf("%w: Java would no longer open this archive, because signing its %d files needs a manifest of %d bytes; "+
			"split it, or run it with -Djdk.jar.maxSignatureFileSize=%[3]d and sign with --field large=allow",
			formats.ErrUnsupported, len(c.Entries), size)
	}

	h := o.Hash.New()
	h.Write(p.file)
	p.statement.Digest = h.Sum(nil)

	if c.Find(bundleConfig) != nil {
		p.advice = formats.AdviceForPlay(o.Signer)
	}
	return p, nil
}

// complete adds missing digests to the manifest. Adding any would invalidate existing signatures.
func (c *content) complete(h crypto.Hash) error {
	if c.manifest == nil {
		first := &section{attributes: map[string]string{}}
		first.set("Manifest-Version", "1.0")
		c.manifest = &manifest{sections: []*section{first}, byName: map[string]*section{"": first}}
	}

	before := c.manifest.text()
	for _, e := range c.Entries {
		if signed(e) {
			err := c.checkDigests(e, c.manifest.section(e.Name), h)
			if errors.Is(err, formats.ErrTampered) {
				return fmt.Errorf("%w; if your build has changed it, --replace computes the digests again", err)
			}
			if err != nil {
				return err
			}
		}
	}

	for _, s := range c.manifest.sections {
		s.surplus = ""
		if s.end == "" {
			s.end = "\r\n"
		}
	}

	if len(c.signers) > 0 && !bytes.Equal(before, c.manifest.text()) {
		return formats.SignedByOther("", fmt.Sprintf(
			"signing would break %s, because the manifest has no %s digests or the archive was changed",
			c.signers[0].file.Name, hashNames[h]))
	}

	return nil
}

func (p *prepared) Statement() formats.Statement { return p.statement }

func (p *prepared) Detached() (string, bool) { return "", false }

// Advice says what would make Google Play refuse an app bundle.
func (p *prepared) Advice() []string { return p.advice }

// Embed writes the signed archive.
func (p *prepared) Embed(w io.Writer, signature []byte) error {
	parsed, err := cms.Parse(signature)
	if err != nil {
		return err
	}
	kind := map[bool]string{true: ".RSA", false: ".EC"}[parsed.IsRSA()]
	return p.content.write(w, []file{
		{manifestName, p.content.manifest.text()},
		{metaInf + p.signer + ".SF", p.file},
		{metaInf + p.signer + kind, signature},
	})
}

// Frame builds the data to sign for the signature file.
func (format) Frame(s formats.Statement) (formats.Frame, error) {
	if _, err := s.Check(name); err != nil {
		return nil, err
	}
	return frame(s.Digest), nil
}

func frame(digest []byte) *formats.CMS {
	// A signature file begins with "Signature-Version", a SET with another byte.
	return &formats.CMS{ContentType: cms.OIDData, Digest: digest, Bare: true}
}

// signatureFile has a digest of each section of the manifest, and of the whole.
func (m *manifest) signatureFile(h crypto.Hash) []byte {
	by := hashNames[h] + "-Digest"
	b := appendAttribute(nil, "Signature-Version", "1.0")
	b = appendAttribute(b, by+"-Manifest", digest(h, m.text()))
	b = appendAttribute(b, by+"-Manifest-Main-Attributes", digest(h, m.sections[0].text()))
	b = append(b, "\r\n"...)
	for _, s := range m.sections[1:] {
		b = appendAttribute(b, "Name", s.name)
		b = appendAttribute(b, by, digest(h, s.text()))
		b = append(b, "\r\n"...)
	}

	return b
}
