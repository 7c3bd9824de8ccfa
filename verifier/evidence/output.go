package evidence

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"chancery/verifier/leaf"
)

// output takes the files as they are computed. Several are open at once.
type output interface {
	create(name string) (io.WriteCloser, error)
}

// toFolder writes the files into a folder.
type toFolder string

func (dir toFolder) create(name string) (io.WriteCloser, error) {
	path := filepath.Join(string(dir), name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}

	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, err
	}
	return &bufferedFile{Writer: bufio.NewWriterSize(f, 64<<10), file: f}, nil
}

type bufferedFile struct {
	*bufio.Writer
	file *os.File
}

func (f *bufferedFile) Close() error { return errors.Join(f.Flush(), f.file.Close()) }

// comparison compares the files with the files that were handed over. A difference does not stop the computation: if the log is at fault
// too, that is the finding which matters, and its checks end only with its last entry.
type comparison struct {
	files      fs.FS
	computed   map[string]bool
	difference *difference // the first
	ignored    []string    // files of a file manager
}

// difference is a file that is not what the log gives.
type difference struct{ file, what string }

func (c *comparison) differs(file, format string, args ...any) {
	if c.difference == nil {
		c.difference = &difference{file, fmt.Sprintf(format, args...)}
	}
}

func (c *comparison) create(name string) (io.WriteCloser, error) {
	c.computed[name] = true

	f, err := c.files.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		c.differs(name, "it is missing")
		return &comparedFile{settled: true}, nil
	}
	if err != nil {
		return nil, err
	}

	return &comparedFile{of: c, name: name, file: f, given: bufio.NewReaderSize(f, 64<<10), line: 1}, nil
}

// maxText is the limit of the file of a policy or a request in bytes. It leaves much room for indentation.
const maxText = 16 << 20

// text is the [textSource] of the files that were handed over.
func (c *comparison) text(name string, _ leaf.Hash) ([]byte, error) {
	f, err := c.files.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	return io.ReadAll(io.LimitReader(f, maxText))
}

// comparedFile reads a given file alongside the bytes that it should have.
type comparedFile struct {
	of      *comparison
	name    string
	file    fs.File
	given   *bufio.Reader
	buffer  []byte
	line    int
	settled bool // a difference was found
}

func (f *comparedFile) Write(want []byte) (int, error) {
	if f.settled {
		return len(want), nil
	}

	f.buffer = append(f.buffer[:0], want...)
	n, err := io.ReadFull(f.given, f.buffer)
	if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return 0, fmt.Errorf("%s: %w", f.name, err)
	}

	same := 0
	for same < n && f.buffer[same] == want[same] {
		same++
	}
	f.line += bytes.Count(want[:same], []byte("\n"))

	if same < len(want) {
		f.settled = true
		f.of.differs(f.name, "line %d is not what the log gives, which has %.300q there", f.line, lineAround(want, same))
	}
	return len(want), nil
}

// lineAround returns as much of the line at an offset as a piece of a text holds.
func lineAround(text []byte, offset int) []byte {
	start := bytes.LastIndexByte(text[:offset], '\n') + 1
	line, _, _ := bytes.Cut(text[start:], []byte("\n"))
	return bytes.TrimSuffix(line, []byte("\r"))
}

func (f *comparedFile) Close() error {
	if f.file == nil {
		return nil
	}
	defer f.file.Close()

	if f.settled {
		return nil
	}

	switch _, err := f.given.ReadByte(); {
	case err == nil:
		f.of.differs(f.name, "from line %d on it has more than the log gives", f.line)
	case !errors.Is(err, io.EOF):
		return fmt.Errorf("%s: %w", f.name, err)
	}
	return nil
}

// exportFile matches the files of an export (docs/reference/encodings.md#export-format).
var exportFile = regexp.MustCompile(`^(checkpoint|tile/(entries|\d)/(x\d{3}/)*\d{3}(\.p/\d+)?|` +
	`chancery/(export\.json|roster\.json|checkpoints|archived|(certificates|issuers|crls|evidence|openings|orphans)\.bin))$`)

// IsOfExport reports whether an export can have a file of this name.
func IsOfExport(name string) bool { return exportFile.MatchString(name) }

// fileManagerFile matches what macOS, Windows and KDE add to a folder that somebody opens, copies or zips.
var fileManagerFile = regexp.MustCompile(`(?i)(^|/)(\.DS_Store|\._[^/]*|Thumbs\.db|desktop\.ini|\.directory)$`)

// findStrangers notes a file that was not computed. A reader would take it for verified.
func (c *comparison) findStrangers() error {
	return fs.WalkDir(c.files, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}

		inExport, inLog := strings.CutPrefix(name, LogFolder+"/")
		known := c.computed[name] || inLog && IsOfExport(inExport)
		switch {
		case known:
		case fileManagerFile.MatchString(name):
			c.ignored = append(c.ignored, name)
		default:
			c.differs(name, "it is not a part of the evidence, and nothing vouches for it")
		}
		return nil
	})
}

// writeFile writes one whole file.
func writeFile(out output, name string, content []byte) error {
	f, err := out.create(name)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	return errors.Join(err, f.Close())
}
