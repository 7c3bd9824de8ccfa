package apk

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/formats"
	"chancery/formats/text"
	"chancery/formats/zipfile"
	"chancery/internal/certfile"
	"chancery/internal/signedtext"
)

// Format is "apk".
type Format struct{}

// Name implements [formats.Format].
func (Format) Name() string { return "apk" }

// Detect needs the content too: Alpine Linux has packages of the same name.
func (Format) Detect(head []byte, name string) bool {
	return zipfile.Begins(head) && strings.EqualFold(filepath.Ext(name), ".apk")
}

// The fields of options, and the field of statements.
const (
	fieldCertificate  = "certificate"  // in PEM, with its chain
	fieldMinSDK       = "min-sdk"      // the lowest API level that must accept the signature
	fieldCertificates = "certificates" // the signer's and those above it, in DER one after the other, in Base64
)

// firstWithV2 is the API level of Android 7.0, the first that reads scheme v2.
const firstWithV2 = 24

func algorithmOf(key crypto.PublicKey) (uint32, error) {
	if _, ok := key.(*rsa.PublicKey); ok {
		return signedtext.APKWithRSA, nil
	}
	if ec, ok := key.(*ecdsa.PublicKey); ok && ec.Curve == elliptic.P256() {
		return signedtext.APKWithECDSA, nil
	}
	return 0, errors.New("an Android package needs an RSA or P-256 key; use one, or --detached for a signature that Android ignores")
}

// CheckKey refuses a key that cannot sign for Android, whose schemes have no SHA-384.
func CheckKey(key crypto.PublicKey) error {
	_, err := algorithmOf(key)
	return err
}

func checkOptions(o formats.Options) error {
	for name := range o.Fields {
		if name != fieldCertificate && name != fieldMinSDK {
			return fmt.Errorf("%w: apk has no field %.32q; it has %s and %s", formats.ErrUnsupported, name, fieldCertificate, fieldMinSDK)
		}
	}

	if o.Detached || o.Reserve != 0 || o.Hash != 0 && o.Hash != crypto.SHA256 {
		return fmt.Errorf("%w: apk is signed with SHA-256, within the file and without reserved space", formats.ErrUnsupported)
	}
	if o.Signer == nil {
		return fmt.Errorf("%w: apk names its signer: give the certificate of the key", formats.ErrUnsupported)
	}
	if err := CheckKey(o.Signer.PublicKey); err != nil {
		return fmt.Errorf("%w: %w", formats.ErrUnsupported, err)
	}

	return nil
}

// Prepare implements [formats.Format]. Fields: "certificate" and "min-sdk".
func (k Format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	if err := checkOptions(o); err != nil {
		return nil, err
	}
	a, err := open(f)
	if err != nil {
		return nil, err
	}
	if err := a.checkLevel(o.Fields[fieldMinSDK]); err != nil {
		return nil, err
	}
	if err := a.checkOthers(o); err != nil {
		return nil, err
	}

	p := &prepared{sections: a.asItIs}
	if slices.ContainsFunc(a.Entries, func(e *zipfile.Entry) bool { return jarSignatureKind(e.Name) != "" }) {
		p.sections = a.rewritten // the JAR signature would name another signer, or announce schemes that are no longer there
		p.advice = append(p.advice, "the package's JAR signature (scheme v1) is removed; Android reads it only below version 7")
	}
	if slices.ContainsFunc(a.Entries, isMisaligned) {
		p.sections = a.rewritten // zipalign would break the signature, so this is the last chance
	}

	chain, err := p.chooseChain(o)
	if err != nil {
		return nil, err
	}
	var ders []byte
	for _, c := range chain {
		ders = append(ders, c.Raw...)
	}

	p.signer = chain[0]
	p.advice = append(p.advice, formats.AdviceForPlay(p.signer)...)
	p.statement = formats.Statement{
		Format: k.Name(),
		Hash:   formats.HashName(crypto.SHA256),
		Fields: map[string]string{fieldCertificates: base64.StdEncoding.EncodeToString(ders)},
	}
	if p.statement.Artefact, p.statement.Size, err = formats.Identify(f); err != nil {
		return nil, err
	}
	if p.statement.Digest, err = p.sections.digest(crypto.SHA256); err != nil {
		return nil, err
	}

	p.text, err = signedData(p.statement)
	return p, err
}

// checkLevel refuses a package that is also for versions of Android which could not install it. stated overrides the manifest.
func (a *archive) checkLevel(stated string) error {
	if stated != "" {
		if level, err := strconv.Atoi(stated); err != nil || level < firstWithV2 {
			return fmt.Errorf("%w: %s must be an API level of %d or more", formats.ErrUnsupported, fieldMinSDK, firstWithV2)
		}
		return nil
	}

	level, err := a.minSDK()
	if err == nil && level < firstWithV2 {
		err = fmt.Errorf("%w: the package has minSdkVersion %d, but Android before 7.0 (%d) reads only JAR signatures, which are not "+
			"made here; raise minSdkVersion, or sign for newer devices only with --field %s=%[3]d",
			formats.ErrUnsupported, level, firstWithV2, fieldMinSDK)
	}
	return err
}

// checkOthers refuses a package that somebody else has signed. A second signer would make it another app for Android.
func (a *archive) checkOthers(o formats.Options) error {
	if o.Replace {
		return nil
	}

	holders, err := a.holders()
	if err != nil {
		return err
	}
	for _, c := range holders {
		if !o.IsOwn(c) {
			return formats.SignedByOther(formats.NameOf(c), "scheme v3 has room for one signer")
		}
	}

	return nil
}

type prepared struct {
	sections  sections
	signer    *x509.Certificate
	text      *formats.Text
	statement formats.Statement
	advice    []string
}

// chooseChain returns the certificates that the signature names: the certificates in the field, or the key's current certificates.
func (p *prepared) chooseChain(o formats.Options) ([]*x509.Certificate, error) {
	pinned, ok := o.Fields[fieldCertificate]
	if !ok {
		p.advice = append(p.advice, fmt.Sprintf("Android takes updates only with the same certificate, and this one is renewed before %s; "+
			"keep it (policy explain KEY --public > android.pem), and sign every release with --apk-certificate android.pem",
			o.Signer.NotAfter.Format(time.DateOnly)))
		return append([]*x509.Certificate{o.Signer}, o.Chain...), nil
	}

	ders, err := certfile.Certificates([]byte(pinned))
	if err != nil {
		return nil, fmt.Errorf("%w: the field %s must have the text of a certificate file: %w",
			formats.ErrUnsupported, fieldCertificate, err)
	}
	chain, err := certfile.ParseAll(slices.Concat(ders...))
	if err != nil {
		return nil, fmt.Errorf("%w: the field %s: %w", formats.ErrUnsupported, fieldCertificate, err)
	}
	if len(chain) == 0 || !o.IsOwn(chain[0]) {
		return nil, fmt.Errorf("%w: the app's certificate is not one of the key that signs; was the key rotated?", formats.ErrUnsupported)
	}

	return chain, nil
}

func (p *prepared) Statement() formats.Statement { return p.statement }
func (p *prepared) Detached() (string, bool)     { return "", false }

// Advice says what would keep devices from taking the package or its updates.
func (p *prepared) Advice() []string { return p.advice }

func (p *prepared) Embed(w io.Writer, signature []byte) error {
	if err := text.Verify(p.text, signature, p.signer.PublicKey); err != nil {
		return fmt.Errorf("the response does not match the certificate that was given: %w", err)
	}
	algorithm, err := algorithmOf(p.signer.PublicKey)
	if err != nil {
		return err
	}

	signer := func(data, levels, value []byte) []byte {
		signatures := prefixed(prefixed(le.AppendUint32(nil, algorithm), prefixed(value)))
		return prefixed(prefixed(data), levels, signatures, prefixed(p.signer.RawSubjectPublicKeyInfo))
	}
	ofV2, ofV3 := formats.SplitPair(signature)
	levels := le.AppendUint32(le.AppendUint32(nil, signedtext.APKMinSDK), signedtext.APKMaxSDK)
	block := encodeBlock(
		pair{idV2, prefixed(signer(p.text.Message, nil, ofV2))},
		pair{idV3, prefixed(signer(p.text.Second, levels, ofV3))})

	directory, end, err := p.sections(w)
	if err != nil {
		return err
	}
	start := int64(le.Uint32(end[atDirectoryStart:])) + int64(len(block))
	if string(end[:4]) != "PK\x05\x06" || start >= math.MaxUint32 {
		return errZip64
	}
	le.PutUint32(end[atDirectoryStart:], uint32(start))

	_, err = w.Write(slices.Concat(block, directory, end))
	return err
}

// Frame implements [formats.Format]. The certificates are the requester's choice. They prove nothing unless they are for the key
// that signs and a verifier trusts their issuer.
func (Format) Frame(s formats.Statement) (formats.Frame, error) {
	both, err := signedData(s)
	if err != nil {
		return nil, err
	}
	return both, nil
}

// signedData returns what the key signs for scheme v2, and then for v3.
func signedData(s formats.Statement) (*formats.Text, error) {
	if _, err := s.Check(Format{}.Name(), fieldCertificates); err != nil {
		return nil, err
	}

	ders, err := base64.StdEncoding.Strict().DecodeString(s.Fields[fieldCertificates])
	if err != nil {
		return nil, fmt.Errorf("%w: field %s: %w", formats.ErrStatement, fieldCertificates, err)
	}
	chain, err := certfile.ParseAll(ders)
	if err != nil || len(chain) == 0 {
		return nil, fmt.Errorf("%w: field %s must have the signer's certificates in DER", formats.ErrStatement, fieldCertificates)
	}
	algorithm, err := algorithmOf(chain[0].PublicKey)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", formats.ErrStatement, err)
	}

	var certificates [][]byte
	for _, c := range chain {
		certificates = append(certificates, c.Raw)
	}

	ofV2, err := signedtext.APK(2, algorithm, s.Digest, certificates)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", formats.ErrStatement, err)
	}
	ofV3, err := signedtext.APK(3, algorithm, s.Digest, certificates)
	return &formats.Text{Kind: formats.APK, Message: ofV2, Second: ofV3}, err
}
