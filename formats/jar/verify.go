package jar

import (
	"cmp"
	"errors"
	"fmt"
	"os"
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
	changes := c.changes(stated)
	return formats.Signature{
		Frame:  frame(h.Sum(nil)),
		Value:  parsed.Raw,
		Err:    c.manifest.checkSignatureFile(stated, c.Entries),
		Notes:  changes,
		Change: cmp.Or(changes...),
	}, nil
}

// maxNotes bounds how many changes are named.
const maxNotes = 20

// changes lists what Java tolerates: files that were removed after signing, and sections of the manifest that are about no file.
func (c *content) changes(stated *manifest) (notes []string) {
	there := map[string]bool{}
	for _, e := range c.Entries {
		there[e.Name] = true
	}

	for _, theirs := range stated.sections[1:] {
		s := c.manifest.byName[theirs.name]
		if !there[theirs.name] && (s == nil || s.hasDigest()) {
			notes = append(notes, fmt.Sprintf("%q was signed and is missing from the archive", theirs.name))
		}
	}

	if !stated.coversWhole(c.manifest) {
		for _, s := range c.manifest.sections[1:] {
			if !stated.covers(s) {
				notes = append(notes, fmt.Sprintf("the manifest's section %q is not covered by the signature", s.name))
			}
		}
	}

	if len(notes) > maxNotes {
		return append(notes[:maxNotes], fmt.Sprintf("there are %d more changes", len(notes)-maxNotes))
	}
	return notes
}

// coversWhole reports whether a signature file has the digest of a whole manifest.
func (m *manifest) coversWhole(signed *manifest) bool {
	return m.sections[0].statesDigest("-manifest", signed.text())
}

// covers reports whether a signature file has the digest of a section of the manifest.
func (m *manifest) covers(s *section) bool {
	theirs := m.byName[s.name]
	return theirs != nil && theirs.statesDigest("", s.text())
}

// statesDigest reports whether an attribute such as SHA-256-Digest, followed by suffix, is the digest of text.
func (s *section) statesDigest(suffix string, text []byte) bool {
	for h, name := range hashNames {
		if value, ok := s.attributes[attributeOf(name)+suffix]; ok && value == digest(h, text) {
			return true
		}
	}
	return false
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
	whole := stated.coversWhole(m)
	main := stated.sections[0].statesDigest("-manifest-main-attributes", m.sections[0].text())
	if !whole && !main {
		return fmt.Errorf("%w: the manifest is not the one that was signed", formats.ErrTampered)
	}

	for _, e := range entries {
		if !signed(e) {
			continue
		}
		s := m.byName[e.Name]
		if s == nil || stated.byName[e.Name] == nil || !whole && !stated.covers(s) {
			return fmt.Errorf("%w: %q is not covered by the signature", formats.ErrTampered, e.Name)
		}
	}

	return nil
}
