package formats

import (
	"bytes"
	"crypto/x509"
	"fmt"

	"chancery/internal/plaintext"
)

// IsOwn reports whether a certificate is for the key that signs now. The certificate itself may have been renewed since.
func (o Options) IsOwn(c *x509.Certificate) bool {
	return o.Signer != nil && c != nil && bytes.Equal(c.RawSubjectPublicKeyInfo, o.Signer.RawSubjectPublicKeyInfo)
}

// ErrSignedByOther means that signing would remove the signature of somebody else, which needs [Options.Replace].
var ErrSignedByOther = fmt.Errorf("%w: the file is already signed by somebody else", ErrUnsupported)

// SignedByOther returns an [ErrSignedByOther]. signer is "" if it is not known; why says why both signatures cannot stay.
func SignedByOther(signer, why string) error {
	if signer != "" {
		signer = " (" + QuoteName(signer) + ")"
	}
	return fmt.Errorf("%w%s, and %s; --replace removes that signature", ErrSignedByOther, signer, why)
}

// QuoteName shortens a distinguished name and puts it in quotes. It has its own escapes (RFC 4514 §2.4), which are not escaped again
// unless it has characters that would deceive a reader.
func QuoteName(name string) string {
	name = fmt.Sprintf("%.200s", name)
	if visible := plaintext.Visible(name); visible != name {
		return visible
	}
	return `"` + name + `"`
}

// NameOf returns the subject of a certificate for [SignedByOther]; "" if it is nil.
func NameOf(c *x509.Certificate) string {
	if c == nil {
		return ""
	}
	return c.Subject.String()
}

// Advice returns what the person signing should know about a prepared file, in whole sentences.
func Advice(p Prepared) []string {
	if advised, ok := p.(interface{ Advice() []string }); ok {
		return advised.Advice()
	}
	return nil
}
