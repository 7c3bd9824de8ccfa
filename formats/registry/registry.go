// Package registry lists the formats that files can be signed in.
package registry

import (
	"crypto"
	"crypto/mldsa"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/apk"
	"chancery/formats/authenticode"
	"chancery/formats/cms"
	"chancery/formats/jar"
	"chancery/formats/kmod"
	"chancery/formats/nuget"
	"chancery/formats/openpgp"
	"chancery/formats/pdf"
	"chancery/formats/text"
)

// all lists the formats in detection order.
var all = []formats.Format{
	pdf.Format{},
	authenticode.PE, authenticode.MSI, authenticode.CAB, authenticode.PowerShell, jar.JAR,
	authenticode.MSIX, authenticode.MSIXBundle, authenticode.VBScript, authenticode.JScript, authenticode.WSF, nuget.Format{}, apk.Format{},
	kmod.Format{}, openpgp.RPM{}, openpgp.Deb{}, openpgp.DSC, openpgp.BuildInfo, openpgp.Changes, openpgp.InRelease{},
	text.DSSE{}, text.Sigstore{}, text.JWS{}, text.COSE{}, text.XML{},
	openpgp.Detached{}, text.SSH{}, cms.Document{}, cms.Attached{}, // any file
}

// Names lists the formats.
func Names() []string {
	out := make([]string, len(all))
	for i, f := range all {
		out[i] = f.Name()
	}
	return out
}

// ByName finds a format; nil if there is none.
func ByName(name string) formats.Format {
	for _, f := range all {
		if f.Name() == name {
			return f
		}
	}
	return nil
}

// Detect finds the format of a file by its first bytes and its name. Every file can have a detached CMS signature, so a format is always
// found.
func Detect(f *os.File) (formats.Format, error) {
	head, err := readHead(f)
	if err != nil {
		return nil, err
	}

	for _, one := range all {
		if one.Detect(head, filepath.Base(f.Name())) {
			return one, nil
		}
	}

	if kmod.IsSigned(f) {
		return kmod.Format{}, nil
	}
	if authenticode.IsSignedJScript(f) {
		return authenticode.JScript, nil
	}

	return cms.Document{}, nil
}

// Textual are the formats that sign texts, for which the key decides the hash function.
var Textual = []string{"dsse", "sigstore", "jws", "cose", "ssh", "xml", "apk"}

// CheckKey refuses a format that a key's algorithm cannot sign. ML-DSA keys sign CMS only (RFC 9882). The other formats do not
// define it yet, except JWS and COSE (RFC 9964), for which the HSM would have to take the whole file in one call.
func CheckKey(format string, key crypto.PublicKey) error {
	if k, ok := key.(*mldsa.PublicKey); ok && format != (cms.Document{}).Name() && format != (cms.Attached{}).Name() {
		return fmt.Errorf("an %v key cannot sign the format %.32s; use the format cms for a detached signature, or an RSA or ECDSA key",
			k.Parameters(), format)
	}

	switch format {
	case nuget.Format{}.Name():
		return nuget.CheckKey(key)
	case apk.Format{}.Name():
		return apk.CheckKey(key)
	}
	return nil
}

// TakesDetached reports whether a format checks a signature that accompanies the file. The others look only into the file.
func TakesDetached(format formats.Format) bool {
	return slices.Contains([]string{"cms", "openpgp", "ssh", "dsse", "sigstore", "jws", "cose", "xml"}, format.Name())
}

// beginnings are the prefixes of detached signature files.
var beginnings = []struct{ begins, format string }{
	{"-----BEGIN PGP SIGNATURE", "openpgp"}, {"-----BEGIN SSH SIGNATURE", "ssh"}, {"<ds:Signature ", "xml"}, {"\x30", "cms"},
	{"\x88", "openpgp"}, {"\x89", "openpgp"}, {"\xc2", "openpgp"},
}

// OfSignature detects the format of a detached signature; nil if it is not recognized.
func OfSignature(signature []byte) formats.Format {
	for _, b := range beginnings {
		if strings.HasPrefix(string(signature), b.begins) {
			return ByName(b.format)
		}
	}
	return nil
}
