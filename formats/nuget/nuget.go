// Package nuget gives NuGet packages an author signature ("Package Signatures Technical Details" in the wiki of NuGet/Home).
//
// The signature is a last, uncompressed file of the archive. It is a CMS that contains a short text with the hash of the archive as
// it is without that file, so signing does not change the content hash in lock files. A package has room for one signature.
//
// Verification checks the author's signature, and not a repository's countersignature.
package nuget

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/asn1"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/zipfile"
)

// Format is "nuget".
type Format struct{}

// SignatureName is the name of the file that signs a package.
const SignatureName = ".signature.p7s"

// maxSignature is the largest size of that file, in bytes.
const maxSignature = 1 << 20

// Name implements [formats.Format].
func (Format) Name() string { return "nuget" }

// Detect recognizes packages and their symbol packages.
func (Format) Detect(head []byte, name string) bool {
	return zipfile.Begins(head) && slices.Contains([]string{".nupkg", ".snupkg"}, strings.ToLower(filepath.Ext(name)))
}

// IsManifest reports whether a file of a package is the file that describes it.
func IsManifest(name string) bool {
	return strings.EqualFold(filepath.Ext(name), ".nuspec") && !strings.Contains(name, "/")
}

// archive is a package.
type archive struct{ *zipfile.Archive }

var errZip64 = fmt.Errorf("%w: NuGet takes no signed package with Zip64; it must be below 4 GiB and have at most 65,534 files",
	formats.ErrUnsupported)

// maxFiles is how many files an archive without Zip64 can have.
const maxFiles = 65534

func open(f *os.File) (archive, error) {
	a, err := zipfile.Open(f)
	if err != nil {
		return archive{}, err
	}
	if a.IsZip64() {
		return archive{}, errZip64
	}
	if err := a.CheckCaseless(); err != nil {
		return archive{}, err
	}
	if !slices.ContainsFunc(a.Entries, func(e *zipfile.Entry) bool { return IsManifest(e.Name) }) {
		return archive{}, fmt.Errorf("%w: NuGet: the package has no .nuspec", formats.ErrMalformed)
	}

	return archive{a}, nil
}

// write writes the package with a signature in place of its existing signature; nil: with no signature.
func (a archive) write(w io.Writer, signature *zipfile.Content) error {
	z := a.NewWriter(w)
	for _, e := range a.Entries {
		if e.Name == SignatureName {
			continue
		}
		if err := z.Copy(e); err != nil {
			return err
		}
	}

	if signature != nil {
		if err := z.Add(SignatureName, nil, signature); err != nil {
			return err
		}
	}
	return z.Close()
}

func (a archive) digest(h crypto.Hash) ([]byte, error) {
	running := h.New()
	err := a.write(running, nil)
	return running.Sum(nil), err
}

// CheckKey refuses a key that NuGet does not accept.
func CheckKey(key crypto.PublicKey) error {
	if _, ok := key.(*rsa.PublicKey); !ok {
		return errors.New("NuGet accepts only signatures by RSA keys; use one, or --detached for a signature that NuGet ignores")
	}
	return nil
}

// isSignedByRSA reports whether NuGet accepts the signature on a certificate.
func isSignedByRSA(c *x509.Certificate) bool {
	return slices.Contains([]x509.SignatureAlgorithm{x509.SHA256WithRSA, x509.SHA384WithRSA, x509.SHA512WithRSA}, c.SignatureAlgorithm)
}

func checkOptions(o formats.Options) error {
	if len(o.Fields) > 0 || o.Detached || o.Reserve != 0 || formats.HashName(o.Hash) == "" {
		return fmt.Errorf("%w: nuget is signed with SHA-256, SHA-384 or SHA-512, within the file, without fields and reserved space",
			formats.ErrUnsupported)
	}
	if o.Signer == nil {
		return nil
	}

	if err := CheckKey(o.Signer.PublicKey); err != nil {
		return fmt.Errorf("%w: %w", formats.ErrUnsupported, err)
	}
	if !isSignedByRSA(o.Signer) {
		return fmt.Errorf("%w: the key's certificate is signed with %v, and NuGet accepts only RSA there; "+
			"docs/signing/README.md says how to get one from an RSA issuer", formats.ErrUnsupported, o.Signer.SignatureAlgorithm)
	}
	return nil
}

// Prepare implements [formats.Format].
func (n Format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}
	if err := checkOptions(o); err != nil {
		return nil, err
	}

	a, err := open(f)
	if err != nil {
		return nil, err
	}

	if earlier := a.Find(SignatureName); earlier != nil && !o.Replace {
		der, err := a.Read(earlier, maxSignature)
		if err != nil {
			return nil, err
		}
		if holder := cms.SignerOf(der); !o.IsOwn(holder) {
			return nil, formats.SignedByOther(formats.NameOf(holder), "the format has room for one signature")
		}
	}

	p := &prepared{archive: a, stamped: o.Stamped, statement: formats.Statement{Format: n.Name(), Hash: formats.HashName(o.Hash)}}
	if p.statement.Artefact, p.statement.Size, err = formats.Identify(f); err != nil {
		return nil, err
	}
	if len(a.Entries) >= maxFiles || p.statement.Size > zipfile.MaxContent-maxSignature { // the signature would need Zip64
		return nil, errZip64
	}

	p.statement.Digest, err = a.digest(o.Hash)
	return p, err
}

type prepared struct {
	archive   archive
	stamped   bool
	statement formats.Statement
}

func (p *prepared) Statement() formats.Statement { return p.statement }
func (p *prepared) Detached() (string, bool)     { return "", false }

// Advice warns of a signature that does not last.
func (p *prepared) Advice() []string {
	if p.stamped {
		return nil
	}
	return []string{"without a timestamp, NuGet rejects the package once the key's certificate has expired"}
}

// AcceptsAuthority reports whether NuGet accepts the timestamps that are made under a certificate.
func AcceptsAuthority(c *x509.Certificate) bool {
	return CheckKey(c.PublicKey) == nil && isSignedByRSA(c)
}

// checkStamps refuses a timestamp that would make NuGet reject the package (NU3022, NU3023).
func checkStamps(signature []byte) error {
	signed, err := cms.Parse(signature)
	if err != nil {
		return err
	}

	for _, token := range signed.Unsigned(oidStampToken) {
		if authority := cms.SignerOf(token); authority != nil && !AcceptsAuthority(authority) {
			return fmt.Errorf("%w: NuGet accepts only timestamps by an RSA key from an RSA issuer, and that of %s is not one; "+
				"docs/signing/README.md says how to get them", formats.ErrUnsupported, formats.QuoteName(formats.NameOf(authority)))
		}
	}

	return nil
}

func (p *prepared) Embed(w io.Writer, signature []byte) error {
	if err := checkStamps(signature); err != nil {
		return err
	}

	content, err := zipfile.NewContent(zipfile.Bytes(signature), zipfile.PackerFor(zipfile.Store))
	if err != nil {
		return err
	}
	return p.archive.write(w, content)
}

// Frame implements [formats.Format].
func (n Format) Frame(s formats.Statement) (formats.Frame, error) {
	h, err := s.Check(n.Name())
	if err != nil {
		return nil, err
	}
	return frame(h, h, s.Digest)
}

// oidStampToken is id-aa-timeStampToken (RFC 3161 appendix A).
var oidStampToken = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 14}

// An author's signature commits to being the package's origin (RFC 5126 §5.11.1).
var (
	oidCommitmentType = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 2, 16}
	oidProofOfOrigin  = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 16, 6, 1}
)

// properties returns the text that is signed, for a package's digest by h.
func properties(h crypto.Hash, digest []byte) []byte {
	return fmt.Appendf(nil, "Version:1\n\n%v-Hash:%s\n\n", cms.HashOID(h), base64.StdEncoding.EncodeToString(digest))
}

// frame returns what a signature by signatureHash covers, for a package's digest by packageHash.
func frame(signatureHash, packageHash crypto.Hash, digest []byte) (*formats.CMS, error) {
	text := properties(packageHash, digest)
	content, err := asn1.Marshal(text)
	if err != nil {
		return nil, err
	}
	commitment, err := asn1.Marshal([]asn1.ObjectIdentifier{oidProofOfOrigin})
	if err != nil {
		return nil, err
	}

	running := signatureHash.New()
	running.Write(text)
	return &formats.CMS{
		ContentType:  cms.OIDData,
		Content:      content,
		Digest:       running.Sum(nil),
		Attributes:   []formats.Attribute{{Type: oidCommitmentType, Value: asn1.RawValue{FullBytes: commitment}}},
		IssuerSerial: true,
	}, nil
}

// Signatures finds the package's primary signature. A repository's countersignature on it is not examined.
func (Format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	a, err := open(f)
	if err != nil {
		return nil, err
	}
	e := a.Find(SignatureName)
	if e == nil {
		return nil, fmt.Errorf("%w: the package has no %s", formats.ErrUnsigned, SignatureName)
	}
	if e.Method() != zipfile.Store || !e.IsRegular() { // NuGet's error NU3005
		return nil, fmt.Errorf("%w: NuGet: %s is compressed, or is not a regular file", formats.ErrMalformed, SignatureName)
	}

	der, err := a.Read(e, maxSignature)
	if err != nil {
		return nil, err
	}
	signed, err := cms.Parse(der)
	if err != nil {
		return nil, err
	}

	h := statedHash(signed.Content)
	if h == 0 {
		return nil, fmt.Errorf("%w: NuGet: the signature does not state the package's hash", formats.ErrMalformed)
	}
	digest, err := a.digest(h)
	if err != nil {
		return nil, err
	}
	want, err := frame(signed.Hash, h, digest)
	if err != nil {
		return nil, err
	}

	found := formats.Signature{Frame: want, Value: signed.Raw}
	if !bytes.Equal(signed.Content, want.Content) {
		found.Err = fmt.Errorf("%w: the package does not have the hash in its signature", formats.ErrTampered)
	}
	return []formats.Signature{found}, nil
}

// statedHash returns the function that a signed text names; 0: none.
func statedHash(content []byte) crypto.Hash {
	for _, h := range formats.Hashes {
		if bytes.Contains(content, fmt.Appendf(nil, "\n%v-Hash:", cms.HashOID(h))) {
			return h
		}
	}
	return 0
}
