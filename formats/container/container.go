// Package container takes files out of ZIP, NuGet and MSIX packages and puts them back, so that what is inside a package can be
// signed before the package is.
package container

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"chancery/formats"
	"chancery/formats/appx"
	"chancery/formats/nuget"
	"chancery/formats/zipfile"
)

// MaxEntry is the largest size of a file in a package, in bytes.
const MaxEntry = zipfile.MaxContent

type kind int

const (
	plainZIP kind = iota + 1
	nuGet
	msix
)

var kinds = map[string]kind{".zip": plainZIP, ".nupkg": nuGet, ".msix": msix, ".appx": msix}

func kindOf(f *os.File) kind { return kinds[strings.ToLower(filepath.Ext(f.Name()))] }

// Is reports whether a file is a .zip, .nupkg, .msix or .appx, by its name and its first bytes.
func Is(f *os.File) bool {
	head := make([]byte, 4)
	_, err := f.ReadAt(head, 0)
	return err == nil && kindOf(f) != 0 && zipfile.Begins(head)
}

// Package is an open package. Its file must stay open and unchanged.
type Package struct {
	kind    kind
	archive *zipfile.Archive
	app     *appx.Package // of the kind msix
}

// Open reads a package, whose kind follows from its name. It refuses a package that unpacks to more than a hundred times its size and 16
// MiB. Errors: formats.ErrMalformed, formats.ErrUnsupported.
func Open(f *os.File) (*Package, error) {
	p := &Package{kind: kindOf(f)}
	var err error
	switch p.kind {
	case plainZIP, nuGet:
		if p.archive, err = zipfile.Open(f); err != nil {
			return nil, err
		}

	case msix:
		if p.app, err = appx.Open(f); err != nil {
			return nil, err
		}
		if p.app.IsBundle() {
			return nil, fmt.Errorf("%w: it is a bundle; sign its packages before they are bundled", formats.ErrUnsupported)
		}
		p.archive = p.app.Archive

	default:
		return nil, fmt.Errorf("%w: %s is not a .zip, .nupkg, .msix or .appx", formats.ErrUnsupported, filepath.Base(f.Name()))
	}

	if err := p.archive.CheckUnpackedSize(); err != nil {
		return nil, err
	}
	return p, nil
}

// Names returns the regular files of the payload, in the archive's order. Names are relative, with slashes and without "..".
func (p *Package) Names() []string {
	var names []string
	for _, e := range p.archive.Entries {
		if p.isPayload(e) {
			names = append(names, e.Name)
		}
	}
	return names
}

func (p *Package) isPayload(e *zipfile.Entry) bool {
	switch p.kind {
	case nuGet:
		return e.IsRegular() && !isNuGetMetadata(e.Name)
	case msix:
		return e.IsRegular() && !appx.IsMetadata(e.Name)
	}
	return e.IsRegular()
}

func isNuGetMetadata(name string) bool {
	name = strings.ToLower(name)
	isManifest := nuget.IsManifest(name)
	isPackaging := name == "[content_types].xml" || strings.HasPrefix(name, "_rels/") ||
		strings.HasPrefix(name, "package/services/metadata/")
	return isManifest || isPackaging || name == nuget.SignatureName
}

// payload finds a file that [Package.Names] lists.
func (p *Package) payload(name string) (*zipfile.Entry, error) {
	e := p.archive.Find(name)
	if e == nil || !p.isPayload(e) {
		return nil, fmt.Errorf("%w: the package has no file %q in its payload", formats.ErrUnsupported, name)
	}
	return e, nil
}

// Extract writes the content of a file to w. It refuses a file that is larger than it declares, or than [MaxEntry].
func (p *Package) Extract(name string, w io.Writer) error {
	e, err := p.payload(name)
	if err != nil {
		return err
	}
	if e.Size > MaxEntry {
		return fmt.Errorf("%w: %q has %d bytes; a file in a package must be below 4 GiB", formats.ErrUnsupported, name, e.Size)
	}

	return p.archive.Unpack(e, w)
}
