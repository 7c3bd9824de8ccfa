package typeface

import (
	"bytes"
	"errors"
	"fmt"
)

// Package sfnt says that it is not hardened against malicious fonts, and the server reads fonts that signers upload.

// A glyph can include others, or call subroutines, many levels deep. Each inclusion is a read, so a budget of bytes for one character
// bounds both time and memory. TrueType gets less, because it can pack 128 points into a byte.
const (
	trueTypeBudget = 16 << 10
	cffBudget      = 1 << 20
)

var errIntricate = errors.New("the outline of the character is too intricate")

// meteredReader fails once a number of bytes has been read.
type meteredReader struct {
	*bytes.Reader
	left int
}

func (m *meteredReader) ReadAt(p []byte, offset int64) (int, error) {
	m.left -= max(1, len(p))
	if m.left < 0 {
		return 0, errIntricate
	}
	return m.Reader.ReadAt(p, offset)
}

// survive turns a panic into an error.
func survive(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("it is damaged: %v", cause)
	}
}
