package protection

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"chancery/internal/safefile"
)

// Mark is a file with the newest [Position] that a node has seen. The intent journal shows a rollback of entries. The mark also shows a
// rollback of changes that have no entry, such as a revoked short token, and that the protection was removed.
//
// It is written after the commit, so it is never ahead of an honest database. It is overwritten in place and fits into one sector,
// so a write is atomic and needs no free space.
type Mark struct{ file *os.File }

// ReadMark returns the position in a file, which is zero if there is no such file.
func ReadMark(path string) (Position, error) {
	var p Position
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return p, nil
	}
	if err != nil {
		return p, err
	}

	if _, err := binary.Decode(b, binary.BigEndian, &p); err != nil {
		return p, fmt.Errorf("%s is damaged; if you trust the database as it is now, delete that file", path)
	}
	return p, nil
}

// OpenMark opens or creates the file, and durably writes a position.
func OpenMark(path string, p Position) (*Mark, error) {
	if err := safefile.WriteInPlace(path, p.bytes()); err != nil {
		return nil, err
	}

	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return nil, err
	}
	return &Mark{file}, nil
}

func (p Position) bytes() []byte {
	b, _ := binary.Append(nil, binary.BigEndian, &p) // Append fails only for types without a fixed size
	return b
}

// Write replaces the position.
func (m *Mark) Write(p Position) error {
	_, err := m.file.WriteAt(p.bytes(), 0)
	return err
}

// Sync makes the position survive a power cut.
func (m *Mark) Sync() error { return m.file.Sync() }

// Close closes the file.
func (m *Mark) Close() error { return m.file.Close() }
