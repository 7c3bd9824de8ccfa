package appx

import (
	"io"
	"strings"

	"chancery/formats/zipfile"
)

// Rewrite writes the package without a signature, with new content for some files and a block map that fits it.
func (p *Package) Rewrite(w io.Writer, replaced map[string]zipfile.Source) error {
	contents, err := p.measure(replaced)
	if err != nil {
		return err
	}
	if p.IsSigned() {
		if contents[typesName], err = p.unsignedTypes(); err != nil {
			return err
		}
	}

	z := p.NewWriter(w)
	if err := p.writeUnsigned(z, contents); err != nil {
		return err
	}
	return z.Close()
}

// writeUnsigned writes all entries that are not of the signature, some with new content.
func (p *Package) writeUnsigned(z *zipfile.Writer, contents map[string]*zipfile.Content) error {
	for _, e := range p.Entries {
		var err error
		if c := contents[e.Name]; c != nil {
			err = z.Replace(e, c)
		} else if !p.isOfSignature(e.Name) {
			err = z.Copy(e)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// measure returns the new contents by their names, among them the content of the block map.
func (p *Package) measure(replaced map[string]zipfile.Source) (map[string]*zipfile.Content, error) {
	contents := map[string]*zipfile.Content{}
	if len(replaced) == 0 {
		return contents, nil
	}

	m, err := p.readBlockMap()
	if err != nil {
		return nil, err
	}
	listed := map[string]element{}
	for _, file := range m.children {
		listed[strings.ToUpper(attribute(file.StartElement, "Name"))] = file
	}

	changed := map[int]string{} // by where the old element begins
	for _, e := range p.Entries {
		source := replaced[e.Name]
		if source == nil {
			continue
		}
		old, ok := listed[blockMapKey(e)]
		if !ok {
			return nil, malformed("%q is not in the block map; build the package with MakeAppx", e.Name)
		}

		var b blocks
		if contents[e.Name], err = zipfile.NewContent(source, b.packer(e.Method(), m.hash)); err != nil {
			return nil, err
		}
		changed[old.from] = b.element(e, attribute(old.StartElement, "Name"), m.text[old.from:old.to])
	}

	text := m.rewrite(func(e element) (string, bool) {
		text, ok := changed[e.from]
		return text, ok
	}, "")
	contents[blockMapName], err = zipfile.NewContent(zipfile.Bytes(text), zipfile.PackerFor(zipfile.Deflate))
	return contents, err
}

// unsignedTypes returns the list of content types without the types of the signature's files.
func (p *Package) unsignedTypes() (*zipfile.Content, error) {
	text, err := p.typesWith("")
	if err != nil {
		return nil, err
	}
	return zipfile.NewContent(zipfile.Bytes(text), zipfile.PackerFor(zipfile.Deflate))
}

// typesWith returns the list of content types with an element in place of the elements for the signature's files.
func (p *Package) typesWith(more string) ([]byte, error) {
	d, err := p.readXML(typesName)
	if err != nil {
		return nil, err
	}
	if len(d.children) == 0 {
		return nil, malformed("%s lists no content types", typesName)
	}

	return d.rewrite(func(e element) (string, bool) {
		part := strings.TrimPrefix(attribute(e.StartElement, "PartName"), "/")
		return "", part == signatureName || p.isOfSignature(part)
	}, more), nil
}
