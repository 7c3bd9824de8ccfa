package container

import (
	"fmt"
	"io"
	"os"

	"chancery/formats"
	"chancery/formats/nuget"
	"chancery/formats/zipfile"
)

// ErrSigned means that a package cannot be changed without losing its signature.
var ErrSigned = fmt.Errorf("%w: the package is signed, and changing its files would break that signature; --replace removes it",
	formats.ErrUnsupported)

// Rewrite writes the package with new content for some files: replaced has the path of each by its name. Other files are copied as
// they are, and the same input gives the same bytes. A signed package is refused unless dropSignature is set. Errors: ErrSigned.
func (p *Package) Rewrite(w io.Writer, replaced map[string]string, dropSignature bool) error {
	if p.isSigned() && !dropSignature {
		return ErrSigned
	}

	sources := map[string]zipfile.Source{}
	for name, path := range replaced {
		if _, err := p.payload(name); err != nil {
			return err
		}
		sources[name] = fileSource(path)
	}

	if p.kind == msix {
		return p.app.Rewrite(w, sources)
	}

	z := p.archive.NewWriter(w)
	for _, e := range p.archive.Entries {
		if p.kind == nuGet && e.Name == nuget.SignatureName {
			continue
		}
		if err := writeEntry(z, e, sources[e.Name]); err != nil {
			return err
		}
	}
	return z.Close()
}

func (p *Package) isSigned() bool {
	return p.kind == msix && p.app.IsSigned() || p.kind == nuGet && p.archive.Find(nuget.SignatureName) != nil
}

// writeEntry writes an entry with the content of source, or as it is if source is nil.
func writeEntry(z *zipfile.Writer, e *zipfile.Entry, source zipfile.Source) error {
	if source == nil {
		return z.Copy(e)
	}

	content, err := zipfile.NewContent(source, zipfile.PackerFor(e.Method()))
	if err != nil {
		return err
	}
	return z.Replace(e, content)
}

// fileSource opens its file only while it is read, so that a package may have any number of new files.
func fileSource(path string) zipfile.Source {
	return func(w io.Writer) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()

		_, err = io.Copy(w, f)
		return err
	}
}
