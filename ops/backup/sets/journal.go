package sets

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"io"
	"os"
)

// journal is a file of lines that grows while it is read.
type journal struct {
	*os.File
	size int64 // up to the end of its last whole line: the server may take back a line that it could not finish
}

func openJournal(path string) (*journal, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}

	info, err := f.Stat()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	size, err := endOfLines(f, info.Size())
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &journal{File: f, size: size}, nil
}

// endOfLines returns the offset after the last newline below size, or 0.
func endOfLines(f io.ReaderAt, size int64) (int64, error) {
	block := make([]byte, 4096)
	for size > 0 {
		from := max(size-int64(len(block)), 0)
		n, err := f.ReadAt(block[:size-from], from)
		if err != nil && !errors.Is(err, io.EOF) {
			return 0, err
		}

		if last := bytes.LastIndexByte(block[:n], '\n'); last >= 0 {
			return from + int64(last) + 1, nil
		}
		size = from
	}
	return 0, nil
}

// position is how much of a journal a place has.
type position struct {
	Size int64 `json:"size"`
	// End is the SHA-256 of the last bytes. If the file has others there, it has been trimmed, or has lost lines in a power cut.
	End []byte `json:"end"`
}

// endLength covers several lines, each of which has a hash or a signature.
const endLength = 1024

func (j *journal) positionAt(size int64) (position, error) {
	from := max(size-endLength, 0)
	hash := sha256.New()
	_, err := io.Copy(hash, io.NewSectionReader(j, from, size-from))
	return position{Size: size, End: hash.Sum(nil)}, err
}

// continues reports whether the file begins with what a place has.
func (j *journal) continues(sent position) (bool, error) {
	if sent.Size == 0 {
		return true, nil
	}
	if sent.Size > j.size {
		return false, nil
	}

	here, err := j.positionAt(sent.Size)
	return bytes.Equal(here.End, sent.End), err
}
