package dbkey

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The kinds of values. Stored tags depend on this encoding, so it never changes.
const (
	kindNull = iota
	kindInteger
	kindBytes
	kindOther
)

// AppendValues encodes a list of nil, bool, int, int64, string and []byte, so that different lists have different bytes. As in SQL,
// a bool equals 0 or 1. Text equals its bytes, and a nil slice is empty. Any other type, which only a foreign row has,
// equals none of these.
func AppendValues(b []byte, values []any) []byte {
	b = binary.AppendUvarint(b, uint64(len(values)))
	for _, value := range values {
		switch v := value.(type) {
		case nil:
			b = append(b, kindNull)
		case bool:
			var n int64
			if v {
				n = 1
			}
			b = appendInteger(b, n)
		case int:
			b = appendInteger(b, int64(v))
		case int64:
			b = appendInteger(b, v)
		case string:
			b = appendBytes(b, v)
		case []byte:
			b = appendBytes(b, v)
		default:
			b = appendBytes(append(b, kindOther), fmt.Sprint(v))
		}
	}
	return b
}

func appendInteger(b []byte, n int64) []byte { return binary.AppendVarint(append(b, kindInteger), n) }

func appendBytes[T string | []byte](b []byte, v T) []byte {
	b = binary.AppendUvarint(append(b, kindBytes), uint64(len(v)))
	return append(b, v...)
}

var errMalformed = errors.New("malformed list of values")

// CutValues decodes the list with which b begins, as nil, int64 and parts of b. An empty list is nil.
func CutValues(b []byte) (values []any, rest []byte, err error) {
	count, b, err := cutLength(b)
	if err != nil {
		return nil, nil, err
	}
	if count == 0 {
		return nil, b, nil
	}

	values = make([]any, count)
	for i := range values {
		if values[i], b, err = cutValue(b); err != nil {
			return nil, nil, err
		}
	}
	return values, b, nil
}

func cutValue(b []byte) (value any, rest []byte, err error) {
	if len(b) == 0 {
		return nil, nil, errMalformed
	}

	switch kind, b := b[0], b[1:]; kind {
	case kindNull:
		return nil, b, nil

	case kindInteger:
		n, size := binary.Varint(b)
		if size <= 0 {
			return nil, nil, errMalformed
		}
		return n, b[size:], nil

	case kindBytes:
		length, b, err := cutLength(b)
		if err != nil {
			return nil, nil, err
		}
		return b[:length:length], b[length:], nil
	}

	return nil, nil, errMalformed
}

// cutLength decodes a number that is at most the number of bytes after it.
func cutLength(b []byte) (length int, rest []byte, err error) {
	n, size := binary.Uvarint(b)
	if size <= 0 || n > uint64(len(b)-size) {
		return 0, nil, errMalformed
	}
	return int(n), b[size:], nil
}
