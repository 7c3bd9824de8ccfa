package jar

import (
	"io"
	"strings"

	"chancery/formats/zipfile"
)

// file is a file to be added.
type file struct {
	name    string
	content []byte
}

// javaMagic in the extra field of the first file tells programs that it is not an ordinary archive.
const javaMagic = "\xfe\xca\x00\x00"

// write writes the archive with new files at its beginning, where Java looks for the manifest. All others are copied byte for
// byte, except the manifest and the files of signers that do not stay.
func (c *content) write(w io.Writer, files []file) error {
	z := c.NewWriter(w)
	extra := []byte(javaMagic)
	for _, f := range files {
		packed, err := zipfile.NewContent(zipfile.Bytes(f.content), zipfile.PackerFor(zipfile.Deflate))
		if err != nil {
			return err
		}
		if err := z.Add(f.name, extra, packed); err != nil {
			return err
		}
		extra = nil
	}

	for _, e := range c.Entries {
		stem, _, ok := signatureFile(e.Name)
		if ok && !c.hasSigner(stem) || strings.EqualFold(e.Name, manifestName) {
			continue
		}
		if err := z.Copy(e); err != nil {
			return err
		}
	}

	return z.Close()
}
