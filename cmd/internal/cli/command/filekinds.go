package command

import (
	"bytes"
	"crypto/x509"
	"slices"

	"chancery/internal/certfile"
	"chancery/internal/safefile/userfile"
)

// The kinds of files that several commands write.
var (
	LeafFile      = &userfile.Kind{Name: "an end-entity certificate in PEM", Matches: hasOnlyCertificates(false, true)}
	LeafDERFile   = &userfile.Kind{Name: "an end-entity certificate in DER or PKCS #7", Matches: hasOnlyCertificates(false, false)}
	CAFile        = &userfile.Kind{Name: "a CA's certificate in PEM", Matches: hasOnlyCertificates(true, true)}
	PublicKeyFile = userfile.PEM("a public key in PEM", "PUBLIC KEY")
)

// CAFileLike returns the kind of the files that the certificates of some CAs may replace. Only the first certificate of such a file may
// be lost, and only to its like: a root to a root, and an issuing CA to an issuing CA. That protects a trust store.
func CAFileLike(next []byte) *userfile.Kind {
	matches := func(content []byte) bool {
		old, wanted := certificatesIn(content), certificatesIn(next)
		if !CAFile.Matches(content) || len(old) == 0 || len(wanted) == 0 || isRoot(old[0]) != isRoot(wanted[0]) {
			return false
		}

		return !slices.ContainsFunc(old[1:], func(known *x509.Certificate) bool {
			return !slices.ContainsFunc(wanted, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, known.RawSubject) })
		})
	}
	return &userfile.Kind{Name: "an earlier version of these CA certificates", Matches: matches}
}

// certificatesIn returns nil unless all certificates of a file can be read.
func certificatesIn(content []byte) []*x509.Certificate {
	ders, _ := certfile.Certificates(content)
	all, _ := certfile.ParseAll(bytes.Join(ders, nil))
	return all
}

func isRoot(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, c.RawIssuer) }

// hasOnlyCertificates matches a file of certificates by its encoding and by the first certificate.
func hasOnlyCertificates(isCA, inPEM bool) func([]byte) bool {
	return func(content []byte) bool {
		blocks, _ := certfile.Blocks(content) // Objects has the same error
		objects, err := certfile.Objects(content)
		if err != nil || inPEM != (len(blocks) > 0) {
			return false
		}

		for _, object := range objects[1:] {
			if object.Kind != certfile.Certificate {
				return false
			}
		}
		first, err := certfile.Parse(objects[0].Bytes)
		return err == nil && first.IsCA == isCA
	}
}
