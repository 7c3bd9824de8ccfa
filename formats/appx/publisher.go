package appx

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/internal/certfile"
)

// checkPublisher refuses a certificate whose subject is not the publisher in the manifest: Windows would not install the package.
func (p *Package) checkPublisher(signer *x509.Certificate) error {
	manifest, err := p.readXML(p.manifestName())
	if err != nil {
		return err
	}

	at := slices.IndexFunc(manifest.children, func(e element) bool { return e.Name.Local == "Identity" })
	if at < 0 {
		return malformed("%s has no Identity", p.manifestName())
	}
	if signer == nil {
		return nil
	}

	subject, err := windowsName(signer.RawSubject)
	if err != nil {
		return fmt.Errorf("%w: the subject of the signer's certificate: %w", formats.ErrUnsupported, err)
	}

	if publisher := attribute(manifest.children[at].StartElement, "Publisher"); publisher != subject {
		return fmt.Errorf(`%w: the package names the publisher %.200q, but Windows needs the certificate's subject there; `+
			`write Publisher="%s" into the Identity of %s, and build the package again`,
			formats.ErrUnsupported, publisher, strings.ReplaceAll(escape(subject), "&#34;", "&quot;"), p.manifestName())
	}

	return nil
}

// windowsKeys are the names of attributes in a publisher ("Identity (Windows 10)" of the package manifest schema).
var windowsKeys = map[string]string{
	"2.5.4.3":                    "CN",
	"2.5.4.4":                    "SN",
	"2.5.4.5":                    "SERIALNUMBER",
	"2.5.4.6":                    "C",
	"2.5.4.7":                    "L",
	"2.5.4.8":                    "S",
	"2.5.4.9":                    "STREET",
	"2.5.4.10":                   "O",
	"2.5.4.11":                   "OU",
	"2.5.4.12":                   "T",
	"2.5.4.13":                   "Description",
	"2.5.4.17":                   "PostalCode",
	"2.5.4.18":                   "POBox",
	"2.5.4.20":                   "Phone",
	"2.5.4.24":                   "X21Address",
	"2.5.4.42":                   "G",
	"2.5.4.43":                   "I",
	"2.5.4.46":                   "dnQualifier",
	"1.2.840.113549.1.9.1":       "E",
	"0.9.2342.19200300.100.1.25": "DC",
}

// windowsName writes a name as Windows does (CertNameToStr): the last part first, and values with special characters in quotes.
func windowsName(der []byte) (string, error) {
	name, err := certfile.ParseName(der)
	if err != nil {
		return "", err
	}

	var parts []string
	for _, set := range slices.Backward(name) {
		var values []string
		for _, a := range set {
			key, ok := windowsKeys[a.Type.String()]
			if !ok {
				key = "OID." + a.Type.String()
			}

			value := fmt.Sprint(a.Value)
			if value == "" || value != strings.TrimSpace(value) || strings.ContainsAny(value, ",+=\"\n<>#;") {
				value = `"` + strings.ReplaceAll(value, `"`, `""`) + `"`
			}
			values = append(values, key+"="+value)
		}
		parts = append(parts, strings.Join(values, " + "))
	}

	return strings.Join(parts, ", "), nil
}
