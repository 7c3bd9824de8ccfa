package authenticode

import (
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"

	"chancery/signing/artefact"
)

// Format is one kind of file with an Authenticode signature.
type Format struct {
	name   string
	detect func(head []byte, name string) bool
	open   func(f *os.File, size int64) (subject, error)
	data   func() []byte // SpcAttributeTypeAndOptionalValue: what the digest is of
}

// The formats.
var (
	PE         artefact.Format = &Format{"pe", isPE, openPE, imageData}
	MSI        artefact.Format = &Format{"msi", isMSI, openMSI, packageInfo}
	CAB        artefact.Format = &Format{"cab", isCAB, openCAB, cabinetData}
	PowerShell artefact.Format = &Format{"powershell", isScript, openScript, scriptInfo}
)

// subject is a file that was parsed and found valid.
type subject interface {
	// digest hashes what a signature covers.
	digest(h crypto.Hash) ([]byte, error)
	// embed writes the file with a signature, in place of those it has. digest must be called first.
	embed(w io.Writer, signature []byte) error
	// signatures are those in the file, in CMS with padding.
	signatures() ([][]byte, error)
}

// Name returns the format's user-facing name.
func (a *Format) Name() string { return a.name }

// Detect reports whether a file is of this kind.
func (a *Format) Detect(head []byte, name string) bool { return a.detect(head, name) }

type prepared struct {
	subject
	statement artefact.Statement
}

// Prepare hashes a file. Fields: "description" and "url".
func (a *Format) Prepare(f *os.File, o artefact.Options) (artefact.Prepared, error) {
	if o.Detached || o.Reserve != 0 {
		return nil, fmt.Errorf("%w: the signature of a %s file is embedded in the file and needs no reserved space",
			artefact.ErrUnsupported, a.name)
	}
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}

	name := artefact.HashName(o.Hash)
	if name == "" {
		return nil, fmt.Errorf("%w: hash %v; use SHA-256, SHA-384 or SHA-512", artefact.ErrUnsupported, o.Hash)
	}
	if _, err := attributes(o.Fields["description"], o.Fields["url"]); err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	s, err := a.open(f, info.Size())
	if err != nil {
		return nil, err
	}

	// Compute both hashes concurrently, so a large file takes only as long as one.
	p := prepared{s, artefact.Statement{Format: a.name, Hash: name, Fields: o.Fields}}
	identified := make(chan error, 1)
	go func() {
		var err error
		p.statement.Artefact, p.statement.Size, err = artefact.Identify(f)
		identified <- err
	}()

	digest, err := s.digest(o.Hash)
	if err := errors.Join(err, <-identified); err != nil {
		return nil, err
	}
	p.statement.Digest = digest
	_, err = a.Frame(p.statement) // reject an unknown field before requesting a signature
	return p, err
}

func (p prepared) Statement() artefact.Statement { return p.statement }

func (p prepared) Detached() (string, bool) { return "", false }

// Embed writes the signed file.
func (p prepared) Embed(w io.Writer, signature []byte) error { return p.embed(w, signature) }

// Frame builds the content and the signed attributes from a statement.
func (a *Format) Frame(s artefact.Statement) (artefact.Frame, error) {
	h, err := s.Check(a.name, "description", "url")
	if err != nil {
		return nil, err
	}
	attributes, err := attributes(s.Fields["description"], s.Fields["url"])
	if err != nil {
		return nil, err
	}
	return frame(h, newIndirect(a.data(), h, s.Digest), attributes), nil
}
