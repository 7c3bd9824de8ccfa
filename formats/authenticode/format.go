package authenticode

import (
	"crypto"
	"errors"
	"fmt"
	"io"
	"os"

	"chancery/formats"
)

// Format is one kind of file with an Authenticode signature.
type Format struct {
	name   string
	detect func(head []byte, name string) bool
	open   func(f *os.File, size int64) (subject, error)
	data   func() []byte // SpcAttributeTypeAndOptionalValue: what the digest is of
	// listsDigests says that the signature has a list of digests in the place of one.
	listsDigests bool
}

// The formats.
var (
	PE         formats.Format = &Format{name: "pe", detect: isPE, open: openPE, data: imageData}
	MSI        formats.Format = &Format{name: "msi", detect: isMSI, open: openMSI, data: packageInfo}
	CAB        formats.Format = &Format{name: "cab", detect: isCAB, open: openCAB, data: cabinetData}
	PowerShell formats.Format = &Format{name: "powershell", detect: isScript, open: openScript, data: scriptInfo}
	VBScript   formats.Format = &Format{name: "vbscript", detect: isVBScript, open: vbScript.open, data: vbScript.info}
	JScript    formats.Format = &Format{name: "jscript", detect: never, open: jScript.open, data: jScript.info}
	WSF        formats.Format = &Format{name: "wsf", detect: isScriptFile, open: scriptFile.open, data: scriptFile.info}
	MSIX       formats.Format = &Format{name: "msix", detect: isMSIX, open: openMSIX, data: appInfo, listsDigests: true}
	MSIXBundle formats.Format = &Format{name: "msixbundle", detect: isBundle, open: openBundle, data: bundleInfo, listsDigests: true}
)

// subject is a file that was parsed and found valid.
type subject interface {
	// signatures are the outer ones in the file, in CMS with padding.
	signatures() ([][]byte, error)
	// digest hashes what a signature covers: a signature that is in the file or, after begin, the new signature.
	digest(h crypto.Hash) ([]byte, error)
	// room says where a further signature goes.
	room() room
	// begin turns from the signatures in the file to a new signature; shared says that some of them stay.
	begin(o formats.Options, shared bool) error
	// embed writes the file with outer signatures in place of its existing signatures. There is one outer signature, unless signatures
	// found several or the room is roomBeside. digest must be called first.
	embed(w io.Writer, signatures [][]byte) error
}

// room is where a file takes a further signature.
type room int

const (
	roomNested room = iota // in an unsigned attribute of the first
	roomBeside             // after the others
	roomForOne
)

// nesting is embedded by subjects that nest signatures, and whose digest does not depend on them.
type nesting struct{}

func (nesting) room() room                        { return roomNested }
func (nesting) begin(formats.Options, bool) error { return nil }

// Name returns the format's user-facing name.
func (a *Format) Name() string { return a.name }

// Detect reports whether a file is of this kind.
func (a *Format) Detect(head []byte, name string) bool { return a.detect(head, name) }

type prepared struct {
	subject   subject
	layout    *layout
	statement formats.Statement
}

// Prepare hashes a file. Fields: "description" and "url".
func (a *Format) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	if o.Hash == 0 {
		o.Hash = crypto.SHA256
	}
	if err := a.checkOptions(o); err != nil {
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

	l, err := arrange(s, o)
	if err != nil {
		return nil, err
	}
	if err := s.begin(o, l.others > 0); err != nil {
		return nil, err
	}

	// Compute both hashes concurrently, so a large file takes only as long as one.
	p := prepared{s, l, formats.Statement{Format: a.name, Hash: formats.HashName(o.Hash), Fields: o.Fields}}
	identified := make(chan error, 1)
	go func() {
		var err error
		p.statement.Artefact, p.statement.Size, err = formats.Identify(f)
		identified <- err
	}()

	digest, err := s.digest(o.Hash)
	if err := errors.Join(err, <-identified); err != nil {
		return nil, err
	}
	p.statement.Digest = digest
	if a.listsDigests {
		stateDigests(&p.statement, digest)
	}

	_, err = a.Frame(p.statement) // reject an unknown field before requesting a signature
	return p, err
}

func (a *Format) checkOptions(o formats.Options) error {
	if o.Detached || o.Reserve != 0 {
		return fmt.Errorf("%w: the signature of a %s file is embedded in the file and needs no reserved space",
			formats.ErrUnsupported, a.name)
	}
	if formats.HashName(o.Hash) == "" {
		return fmt.Errorf("%w: hash %v; use SHA-256, SHA-384 or SHA-512", formats.ErrUnsupported, o.Hash)
	}
	if _, ok := o.Fields[fieldDigests]; ok {
		return fmt.Errorf("%w: %s has only the fields description and url", formats.ErrUnsupported, a.name)
	}

	_, err := attributes(o.Fields["description"], o.Fields["url"])
	return err
}

func (p prepared) Statement() formats.Statement { return p.statement }

func (p prepared) Detached() (string, bool) { return "", false }

// Advice says what becomes of the signatures of others.
func (p prepared) Advice() []string { return p.layout.advice }

// Embed writes the signed file.
func (p prepared) Embed(w io.Writer, signature []byte) error {
	signatures, err := p.layout.encode(signature)
	if err != nil {
		return err
	}
	return p.subject.embed(w, signatures)
}

// Frame builds the content and the signed attributes from a statement.
func (a *Format) Frame(s formats.Statement) (formats.Frame, error) {
	fields := []string{"description", "url"}
	if a.listsDigests {
		fields = append(fields, fieldDigests)
	}

	h, err := s.Check(a.name, fields...)
	if err != nil {
		return nil, err
	}
	attributes, err := attributes(s.Fields["description"], s.Fields["url"])
	if err != nil {
		return nil, err
	}

	digest := s.Digest
	if a.listsDigests {
		if digest, err = statedDigests(s, h); err != nil {
			return nil, err
		}
	}

	return frame(h, newIndirect(a.data(), h, digest), attributes), nil
}
