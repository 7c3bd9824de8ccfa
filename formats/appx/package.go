package appx

import (
	"fmt"
	"os"
	"slices"

	"chancery/formats"
	"chancery/formats/zipfile"
)

// The files that describe a package.
const (
	manifestName       = "AppxManifest.xml"
	bundleManifestName = "AppxMetadata/AppxBundleManifest.xml"
	blockMapName       = "AppxBlockMap.xml"
	typesName          = "[Content_Types].xml"
	signatureName      = "AppxSignature.p7x"
	catalogName        = "AppxMetadata/CodeIntegrity.cat" // SignTool adds this file, signed by the same key
)

// maxXML is the largest size of a manifest, block map or list of content types, in bytes: each is held in memory.
const maxXML = 64 << 20

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: MSIX: "+format, append([]any{formats.ErrMalformed}, args...)...)
}

// Package is a package or a bundle of packages.
type Package struct {
	*zipfile.Archive
}

// Open reads a package. Errors: formats.ErrMalformed, formats.ErrUnsupported.
func Open(f *os.File) (*Package, error) {
	a, err := zipfile.Open(f)
	if err != nil {
		return nil, err
	}
	if err := a.CheckCaseless(); err != nil {
		return nil, err
	}

	p := &Package{a}
	for _, name := range []string{p.manifestName(), blockMapName, typesName} {
		if a.Find(name) == nil {
			return nil, malformed("%s is missing; build the package with MakeAppx", name)
		}
	}

	return p, nil
}

// IsBundle reports whether the files of the package are packages.
func (p *Package) IsBundle() bool { return p.Find(bundleManifestName) != nil }

// IsSigned reports whether the package has a signature, valid or not.
func (p *Package) IsSigned() bool { return p.Find(signatureName) != nil }

func (p *Package) manifestName() string {
	if p.IsBundle() {
		return bundleManifestName
	}
	return manifestName
}

// IsMetadata reports whether a file describes or signs the package, and is not part of its payload.
func IsMetadata(name string) bool {
	return slices.Contains([]string{manifestName, bundleManifestName, blockMapName, typesName, signatureName, catalogName}, name)
}

// isOfSignature reports whether a file goes when the package's signature is removed.
func (p *Package) isOfSignature(name string) bool {
	return p.IsSigned() && (name == signatureName || name == catalogName)
}
