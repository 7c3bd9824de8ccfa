package signing

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"chancery/audit"
	"chancery/ca/clienterror"
	"chancery/internal/refusal"
	"chancery/signing/release"
)

// Errors from spooling an upload.
var (
	ErrDiskFull = clienterror.New("the disk for files is full", clienterror.NoRoom,
		"there is no room for the file at the moment; nothing was signed; try again later, or use chancery-sign, which sends no files")
	ErrCutOff = clienterror.New("the upload ended early", clienterror.Incomplete,
		"the file upload was incomplete; nothing was signed; send it again")
)

// Spool holds files while they are signed or examined here. They are unlinked, so that none stays behind, whatever ends the process. The
// handlers limit how many there are, by refusing to read an upload.
type Spool struct {
	dir  string
	most int64 // bytes of one file
	open func() (int, error)
}

// NewSpool takes files of at most so many bytes. dir "" is the system's folder for temporary files.
func NewSpool(dir string, most int64) *Spool {
	if dir == "" {
		dir = os.TempDir()
	}
	s := &Spool{dir: dir, most: most}
	s.open = s.createUnlinked
	return s
}

// scratch creates a scratch file.
func (s *Spool) scratch() (*os.File, error) { return s.namedScratch("file") }

// namedScratch is scratch for formats that go by the name of a file.
func (s *Spool) namedScratch(name string) (*os.File, error) {
	fd, err := s.open()
	if err != nil {
		return nil, full(err)
	}
	return os.NewFile(uintptr(fd), name), nil
}

// workspace returns where the content of an uploaded package is unpacked. Unlike the upload, it has names on the disk.
func (s *Spool) workspace() release.Workspace { return release.Workspace{Dir: s.dir, Room: s.most} }

// Upload is a file that comes in.
type Upload struct {
	Body io.Reader
	Size int64  // the announced size; -1: not announced
	Name string // as its owner calls it; never used as a path
	Most int64  // size limit for this file, in bytes; 0: the spool's
}

// Spooled is a file in the spool. Closing it deletes it.
type Spooled struct{ *os.File }

// limit returns the size limit for a file that has its own limit, or 0.
func (s *Spool) limit(own int64) int64 {
	if own > 0 {
		return min(s.most, own)
	}
	return s.most
}

// Keep spools an upload. Errors: *refusal.Error with TooLarge, ErrDiskFull, ErrCutOff, and the body's own if the server is busy.
func (s *Spool) Keep(u Upload) (*Spooled, error) {
	most := s.limit(u.Most)
	if u.Size > most {
		return nil, tooLong(most)
	}

	fd, err := s.open()
	if err != nil {
		return nil, full(err)
	}

	name := audit.Text(filepath.Base(u.Name), 255)
	if u.Name == "" {
		name = "file"
	}

	f := &Spooled{os.NewFile(uintptr(fd), name)}
	from := &source{Reader: io.LimitReader(u.Body, most+1)}
	n, err := io.Copy(f.File, from)
	switch {
	case clienterror.For(from.err).Class == clienterror.Busy:
		err = from.err
	case from.err != nil:
		err = fmt.Errorf("%w: %w", ErrCutOff, from.err)
	case err != nil:
		err = full(err)
	case n > most:
		err = tooLong(most)
	default:
		return f, nil
	}

	return nil, errors.Join(err, f.Close())
}

func tooLong(most int64) *refusal.Error {
	return refusal.New(refusal.TooLarge, "", "files of at most %d bytes are accepted; chancery-sign signs larger ones locally", most)
}

func full(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return fmt.Errorf("%w: %w", ErrDiskFull, err)
	}
	return err
}

// source remembers that reading failed, and not writing.
type source struct {
	io.Reader
	err error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}
