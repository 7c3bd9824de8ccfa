package openpgp

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"chancery/formats"
	"chancery/internal/pgptrailer"
)

// Control signs the files that describe a Debian source package, build or upload, as debsign does: the text stays readable, with
// the signature below it (dsc(5), deb-buildinfo(5), deb-changes(5)). The value is the format's name, and the files' extension.
type Control string

// The formats, in the order of signing: each lists the checksums of those before it.
const (
	DSC       Control = "dsc"
	BuildInfo Control = "buildinfo"
	Changes   Control = "changes"
)

// Name returns the format's name.
func (c Control) Name() string { return string(c) }

// Detect needs the content too: the firmware kit EDK II has files named .dsc, and openSUSE has .changes.
func (c Control) Detect(head []byte, name string) bool {
	text := bytes.ToLower(append([]byte("\n"), head...))
	return strings.EqualFold(filepath.Ext(name), "."+c.Name()) &&
		bytes.Contains(text, []byte("\nformat:")) && bytes.Contains(text, []byte("\nsource:"))
}

// maxControl is the largest size of a control file, in bytes: it is held in memory.
const maxControl = 16 << 20

// control is the text of a control file.
type control struct {
	raw       []byte   // the whole file
	lines     []string // without the signature and what surrounds it
	signature []byte   // armored; nil: none
}

func readControl(f *os.File) (*control, error) {
	raw, err := io.ReadAll(section(f, 0, maxControl+1))
	if err != nil {
		return nil, err
	}
	if len(raw) > maxControl {
		return nil, fmt.Errorf("%w: a control file may have at most %d MiB", formats.ErrUnsupported, maxControl>>20)
	}

	c := &control{raw: raw}
	add := func(line []byte) error {
		if bytes.HasPrefix(line, []byte("-")) { // no field begins so, and dpkg would take it for armor
			return fmt.Errorf("%w: line %.60q is not part of a Debian control file", formats.ErrMalformed, line)
		}
		c.lines = append(c.lines, string(line))
		return nil
	}
	if !bytes.HasPrefix(raw, []byte(cleartextBegin)) {
		return c, eachLine(bytes.NewReader(raw), add)
	}

	var signature bytes.Buffer
	err = readCleartext(bytes.NewReader(raw), add, &signature)
	c.signature = signature.Bytes()
	return c, err
}

func (c *control) eachLine(do func(line []byte) error) error {
	for _, line := range c.lines {
		if err := do([]byte(line)); err != nil {
			return err
		}
	}
	return nil
}

// Prepare hashes the lines of a control file. It refuses a .changes or .buildinfo that does not match the files beside it.
func (c Control) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	of, err := checkOptions(o, c.Name())
	if err != nil {
		return nil, err
	}
	if o.Detached {
		return nil, fmt.Errorf("%w: %s embeds the signature in the text; for a detached one use the format openpgp",
			formats.ErrUnsupported, c)
	}

	text, err := readControl(f)
	if err != nil {
		return nil, err
	}
	p := &preparedCleartext{file: f, kind: pgptrailer.Text, eachLine: text.eachLine}
	if text.signature != nil {
		found, err := readSignatures(text.signature)
		if p.displaced, err = displace(o, found, err, "Debian's tools read one signature"); err != nil {
			return nil, err
		}
	}

	if folder, ok := folderOf(f); ok && c != DSC {
		if err := text.checkListed(folder); err != nil {
			return nil, err
		}
	}

	h := newHashing(of)
	h.whole.Write(text.raw)
	signed := canonical{w: h.signed}
	if err := text.eachLine(signed.line); err != nil {
		return nil, err
	}

	p.statement, err = h.statement(c.Name(), int64(len(text.raw)))
	return p, err
}

// folderOf returns the folder that a file is in. An upload is in none: its name is the requester's choice, and leads to no file here.
func folderOf(f *os.File) (string, bool) {
	opened, err := f.Stat()
	if err != nil {
		return "", false
	}
	named, err := os.Stat(f.Name())
	return filepath.Dir(f.Name()), err == nil && os.SameFile(opened, named)
}

// Frame returns a signature over text.
func (c Control) Frame(s formats.Statement) (formats.Frame, error) {
	return frame(s, c.Name(), pgptrailer.Text)
}

// Signatures checks the text alone, and not the files that it lists.
func (Control) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	return InRelease{}.Signatures(f, detached)
}
