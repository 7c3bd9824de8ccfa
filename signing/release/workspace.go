package release

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strconv"

	"chancery/formats"
	"chancery/formats/container"
)

// Workspace is where the files of a package are unpacked, one at a time, and where their signed copies wait.
type Workspace struct {
	Dir  string // "": the system's folder for temporary files
	Room int64  // bounds one unpacked file, and also all signed copies together, in bytes; 0: no bound
}

// folder is a temporary folder in a workspace.
type folder struct {
	path    string
	room    int64
	files   int
	written int64
}

func (w Workspace) newFolder() (*folder, error) {
	path, err := os.MkdirTemp(w.Dir, "chancery-package-")
	if err != nil {
		return nil, fmt.Errorf("making room for the content of a package: %w", err)
	}
	return &folder{path: path, room: w.Room}, nil
}

func (d *folder) remove() { _ = os.RemoveAll(d.path) } // the folder holds only copies

// withExtracted unpacks one file of a package for as long as use runs.
func (w Workspace) withExtracted(archive *container.Package, name string, use func(*os.File) error) error {
	folder, err := w.newFolder()
	if err != nil {
		return err
	}
	defer folder.remove()

	f, err := folder.create(name, func(w io.Writer) error { return archive.Extract(name, w) })
	if err == nil {
		err = errors.Join(use(f), f.Close())
	}
	if err != nil {
		return fmt.Errorf("%.200q in the package: %w", name, err)
	}
	return nil
}

// maxBase is the longest name of a file on the usual file systems, in bytes.
const maxBase = 255

// create writes a file, and leaves it open. It keeps the last element of the name, because some formats go by that.
func (d *folder) create(name string, fill func(io.Writer) error) (*os.File, error) {
	base := path.Base(name)
	if !filepath.IsLocal(base) || filepath.Base(base) != base || len(base) > maxBase {
		return nil, fmt.Errorf("%w: this system cannot have a file of that name", formats.ErrUnsupported)
	}

	d.files++
	own := filepath.Join(d.path, strconv.Itoa(d.files))
	if err := os.Mkdir(own, 0o700); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(filepath.Join(own, base), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}

	buffered := bufio.NewWriter(counted{f, d})
	if err := errors.Join(fill(buffered), buffered.Flush()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// counted charges what is written to the space limit of a folder.
type counted struct {
	file   *os.File
	folder *folder
}

func (c counted) Write(p []byte) (int, error) {
	c.folder.written += int64(len(p))
	if c.folder.room > 0 && c.folder.written > c.folder.room {
		return 0, fmt.Errorf("%w: the package unpacks to more than %d bytes", formats.ErrUnsupported, c.folder.room)
	}
	return c.file.Write(p)
}
