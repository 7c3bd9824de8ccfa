package jar

import (
	"crypto"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"chancery/formats"
	"chancery/formats/cms"
	"chancery/formats/zipfile"
)

// contentOf opens an archive and reads what matters for its signatures.
func contentOf(f *os.File) (*content, error) {
	a, err := zipfile.Open(f)
	if err != nil {
		return nil, err
	}
	if err := checkMetaInf(a); err != nil {
		return nil, err
	}
	if err := a.CheckUnpackedSize(); err != nil {
		return nil, err
	}

	return readContent(a)
}

// Signatures finds the signatures of an archive. A file that was added later, or that a signer left
// out, makes a signature ErrTampered.
func (format) Signatures(f *os.File, _ []byte) ([]formats.Signature, error) {
	c, err := contentOf(f)
	if err != nil {
		return nil, err
	}
	if len(c.signers) == 0 {
		return nil, formats.ErrUnsigned
	}

	var changed error
	for _, e := range c.Entries {
		if !signed(e) {
			continue
		}

		s := c.manifest.byName[e.Name]
		if s == nil {
			changed = fmt.Errorf("%w: %q is not in the manifest", formats.ErrTampered, e.Name)
		} else if err := c.checkDigests(e, s, 0); errors.Is(err, formats.ErrTampered) {
			changed = err
		} else if err != nil {
			return nil, err
		}
	}

	var all []formats.Signature
	for _, s := range c.signers {
		found, err := c.read(s)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", s.file.Name, err)
		}
		if changed != nil {
			found.Err = changed
		}
		all = append(all, found)
	}

	return all, nil
}

// read checks a signature file against the manifest.
func (c *content) read(s *signer) (found formats.Signature, err error) {
	text, err := c.Read(s.file, maxManifest)
	if err != nil {
		return found, err
	}

	block, err := c.Read(s.block, maxBlock)
	if err != nil {
		return found, err
	}
	parsed, err := cms.Parse(block)
	if err != nil {
		return found, err
	}

	stated, err := parseManifest(text)
	if err != nil {
		return found, err
	}

	h := parsed.Hash.New()
	h.Write(text)
	return formats.Signature{
		Frame: frame(h.Sum(nil)),
		Value: parsed.Raw,
		Err:   c.manifest.checkSignatureFile(stated, c.Entries),
		Notes: c.removed(stated),
	}, nil
}

// maxNotes bounds how many missing files are named.
const maxNotes = 20

// removed names files that were signed and are missing. Java runs such an archive, as files may be removed without the
// signer's consent; jarsigner warns too.
func (c *content) removed(stated *manifest) (notes []string) {
	there := map[string]bool{}
	for _, e := range c.Entries {
		there[e.Name] = true
	}

	n := 0
	for _, s := range c.manifest.sections[1:] {
		if there[s.name] || stated.byName[s.name] == nil || !s.hasDigest() {
			continue
		}
		if n++; n <= maxNotes {
			notes = append(notes, fmt.Sprintf("warning: %q was signed and is missing from the archive", s.name))
		}
	}

	if n > maxNotes {
		notes = append(notes, fmt.Sprintf("warning: %d more files were signed and are missing", n-maxNotes))
	}

	return notes
}

// hasDigest distinguishes sections for files from sections for packages, which have other attributes only.
func (s *section) hasDigest() bool {
	for name := range s.attributes {
		if strings.HasSuffix(name, "-digest") {
			return true
		}
	}
	return false
}

// checkSignatureFile checks that a signature file is about this manifest and has all files. If something was added to the manifest later,
// the whole has another digest, but the sections are as they were.
func (m *manifest) checkSignatureFile(stated *manifest, entries []*zipfile.Entry) error {
	head := stated.sections[0].attributes
	whole, main := false, false
	for h, name := range hashNames {
		whole = whole || head[attributeOf(name)+"-manifest"] == digest(h, m.text())
		main = main || head[attributeOf(name)+"-manifest-main-attributes"] == digest(h, m.sections[0].text())
	}

	if !whole && !main {
		return fmt.Errorf("%w: the manifest is not the one that was signed", formats.ErrTampered)
	}

	for _, e := range entries {
		if !signed(e) {
			continue
		}
		s, theirs := m.byName[e.Name], stated.byName[e.Name]
		if s == nil || theirs == nil || !whole && !slices.ContainsFunc(slices.Collect(maps.Keys(hashNames)), func(h crypto.Hash) bool {
			return theirs.attributes[attributeOf(hashNames[h])] == digest(h, s.text())
		}) {
			return fmt.Errorf("%w: %q is not covered by the signature", formats.ErrTampered, e.Name)
		}
	}

	return nil
}
