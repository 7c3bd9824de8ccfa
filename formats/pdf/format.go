package pdf

import (
	"bytes"
	"errors"
	"fmt"
	"os"

	"chancery/formats"
	"chancery/formats/cms"
)

// Format is "pdf". Of [formats.Options] it supports Hash, Signer, Chain, Now, Stamped, Reserve and Requester, the fields that
// [OptionsHelp] lists, and the attachments [FontAttachment] and [PictureAttachment]. The same file and options always give the same
// statement, so that an approver can derive it again.
//
// PAdES baseline requires the signing time (ETSI EN 319 142-1 §6.3): set Now.
type Format struct{}

var _ formats.Format = Format{}

// Name implements [formats.Format].
func (Format) Name() string { return "pdf" }

// Detect implements [formats.Format].
func (Format) Detect(head []byte, _ string) bool { return bytes.HasPrefix(head, []byte("%PDF-")) }

// Frame implements [formats.Format]: CMS over the document without its gap, without signing-time,
// which appears in the document (ETSI EN 319 142-1 §6.3).
func (Format) Frame(s formats.Statement) (formats.Frame, error) {
	if _, err := s.Check("pdf"); err != nil {
		return nil, err
	}
	return &formats.CMS{ContentType: cms.OIDData, Digest: s.Digest, NoSigningTime: true}, nil
}

// openFile opens a document for reading.
func openFile(f *os.File) (*file, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, fmt.Errorf("reading the PDF: %w", err)
	}
	return open(f, info.Size())
}

// withRepairHint suggests how to repair a malformed file.
func withRepairHint(err error) error {
	if errors.Is(err, errLocked) {
		return fmt.Errorf(
			"%w; sign an unencrypted copy (qpdf --decrypt --password=… OLD NEW), and encrypt nothing afterwards, as that breaks signatures",
			err)
	}
	if !errors.Is(err, formats.ErrMalformed) {
		return err
	}
	return fmt.Errorf("%w (a file without signatures can be rewritten: qpdf OLD NEW)", err)
}
