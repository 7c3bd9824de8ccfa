package formats

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
)

// Identify returns the SHA-256 and the size of a whole file, for [Statement].
func Identify(f *os.File) (sum []byte, size int64, err error) {
	info, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	h := sha256.New()
	if size, err = io.Copy(h, io.NewSectionReader(f, 0, info.Size())); err != nil {
		return nil, 0, fmt.Errorf("reading %s: %w", f.Name(), err)
	}
	return h.Sum(nil), size, nil
}
