package command

import (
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
