package repository

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/xml"
	"fmt"
	"net/url"
	"slices"
	"time"

	"chancery/ca/pkcs7"
	"chancery/internal/certfile"
	"chancery/web"
	"chancery/web/problem"
)

// rootCertificates returns all roots in an order that does not change: while a root is being replaced, the old root and the new root.
// ML-DSA roots come only on request, or if there are no others: an old client may reject a whole file for one of them.
func (s *Handlers) rootCertificates(c web.Context) ([][]byte, error) {
	ders := slices.SortedFunc(slices.Values(s.Registry.Roots()), bytes.Compare)
	switch include := c.Request().URL.Query().Get("include"); include {
	case "post-quantum":
	case "":
		if classical := slices.DeleteFunc(slices.Clone(ders), certfile.HasMLDSA); len(classical) > 0 {
			ders = classical
		}
	default:
		return nil, problem.New(problem.BadParameter, "include: %s is unknown; allowed: post-quantum", problem.Quote(include))
	}

	if len(ders) == 0 {
		return nil, problem.New(problem.NotFound, "this CA has no root yet; chancery init creates one")
	}

	return ders, nil
}

// roots handles GET /roots.pem.
func (s *Handlers) roots(c web.Context) error {
	ders, err := s.rootCertificates(c)
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "application/x-pem-file", []byte(web.PEMText(ders...)), time.Time{}, web.RootsAge)
}

// rootsPKCS7 handles GET /roots.p7c (RFC 8551 §3.8), which Windows and Java import.
func (s *Handlers) rootsPKCS7(c web.Context) error {
	ders, err := s.rootCertificates(c)
	if err != nil {
		return err
	}
	all, err := pkcs7.CertsOnly(ders...)
	if err != nil {
		return err
	}
	return web.ServeBytes(c, "application/pkcs7-mime; smime-type=certs-only", all, time.Time{}, web.RootsAge)
}

// rootsProfile handles GET /roots.mobileconfig: a configuration profile by which iOS, iPadOS and macOS install the roots
// (Apple, Device Management, CertificateRoot). It is not signed: anyone who installs it sees that, and compares fingerprints.
func (s *Handlers) rootsProfile(c web.Context) error {
	ders, err := s.rootCertificates(c)
	if err != nil {
		return err
	}

	u, err := url.Parse(s.site.Base)
	if err != nil {
		return err
	}
	text, err := mobileConfig(u.Hostname(), ders)
	if err != nil {
		return err
	}

	return web.ServeBytes(c, "application/x-apple-aspen-config", text, time.Time{}, web.RootsAge)
}

// mobileConfig writes roots as a property list. Its identifiers follow from what it holds, so that a new version replaces the old version
// on a device, and the same roots give the same bytes.
func mobileConfig(host string, roots [][]byte) ([]byte, error) {
	var b bytes.Buffer
	text := func(s string) string {
		var t bytes.Buffer
		_ = xml.EscapeText(&t, []byte(s)) // writing to a bytes.Buffer cannot fail
		return t.String()
	}

	pair := func(key, value string) { fmt.Fprintf(&b, "<key>%s</key><string>%s</string>\n", key, text(value)) }
	b.WriteString(xml.Header + `<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">` +
		"\n<plist version=\"1.0\"><dict>\n<key>PayloadContent</key><array>\n")

	for _, der := range roots {
		cert, err := certfile.Parse(der)
		if err != nil {
			return nil, fmt.Errorf("reading a root: %w", err)
		}

		b.WriteString("<dict>\n")
		pair("PayloadType", "com.apple.security.root")
		pair("PayloadIdentifier", host+".chancery.root."+uuidOf(der))
		pair("PayloadUUID", uuidOf(der))
		pair("PayloadDisplayName", cert.Subject.String())
		fmt.Fprintf(&b, "<key>PayloadVersion</key><integer>1</integer>\n<key>PayloadContent</key><data>%s</data>\n</dict>\n",
			base64.StdEncoding.EncodeToString(der))
	}

	b.WriteString("</array>\n")
	pair("PayloadType", "Configuration")
	pair("PayloadIdentifier", host+".chancery.roots")
	pair("PayloadUUID", uuidOf([]byte(host)))
	pair("PayloadDisplayName", "Root certificates of "+host)
	b.WriteString("<key>PayloadVersion</key><integer>1</integer>\n</dict></plist>\n")
	return b.Bytes(), nil
}

// uuidOf names something by its SHA-256, as a UUID of version 8 (RFC 9562 §5.8).
func uuidOf(b []byte) string {
	h := sha256.Sum256(b)
	h[6], h[8] = h[6]&0x0f|0x80, h[8]&0x3f|0x80
	return fmt.Sprintf("%X-%X-%X-%X-%X", h[:4], h[4:6], h[6:8], h[8:10], h[10:16])
}
