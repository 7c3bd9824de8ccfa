// Package textfile reads text as users' programs save it: with a byte order mark, or in UTF-16.
package textfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"unicode/utf16"
	"unicode/utf8"
)

// Reader returns the text of a file in UTF-8 without its byte order mark. PowerShell 5 writes UTF-16 for >, and Notepad and
// Excel begin a file with the mark (RFC 3629 §6, RFC 2781 §3.2).
func Reader(r io.Reader) io.Reader { return toUTF8(bufio.NewReaderSize(r, 64<<10)) }

func toUTF8(b *bufio.Reader) io.Reader {
	head, _ := b.Peek(4) // a shorter head is enough too
	switch {
	case bytes.HasPrefix(head, []byte("\xef\xbb\xbf")):
		_, _ = b.Discard(3) // the bytes are in the buffer
	case bytes.HasPrefix(head, []byte("\xff\xfe")):
		_, _ = b.Discard(2)
		return &utf16Reader{from: b, order: binary.LittleEndian}
	case bytes.HasPrefix(head, []byte("\xfe\xff")):
		_, _ = b.Discard(2)
		return &utf16Reader{from: b, order: binary.BigEndian}
	case len(head) == 4 && head[0] != 0 && head[1] == 0 && head[2] != 0 && head[3] == 0:
		return &utf16Reader{from: b, order: binary.LittleEndian}
	case len(head) == 4 && head[0] == 0 && head[1] != 0 && head[2] == 0 && head[3] != 0:
		return &utf16Reader{from: b, order: binary.BigEndian}
	}

	return b
}

// utf16Reader reads UTF-16.
type utf16Reader struct {
	from  *bufio.Reader
	order binary.ByteOrder
	left  []byte // of a character that did not fit
}

func (w *utf16Reader) unit() (rune, error) {
	var two [2]byte
	if _, err := io.ReadFull(w.from, two[:]); err != nil {
		return 0, err
	}
	return rune(w.order.Uint16(two[:])), nil
}

func (w *utf16Reader) Read(p []byte) (n int, err error) {
	for n < len(p) {
		if len(w.left) == 0 {
			r, err := w.unit()
			if err == nil && utf16.IsSurrogate(r) {
				var low rune
				if low, err = w.unit(); err == nil {
					r = utf16.DecodeRune(r, low)
				}
			}
			if err == io.ErrUnexpectedEOF { // half a character at the end
				r, err = utf8.RuneError, nil
			}
			if err != nil {
				if n > 0 {
					return n, nil
				}
				return 0, err
			}
			w.left = utf8.AppendRune(w.left[:0], r)
		}

		c := copy(p[n:], w.left)
		n, w.left = n+c, w.left[c:]
	}

	return n, nil
}

// Text is [Reader] for a file that is in memory. Binary data is returned unchanged.
func Text(b []byte) []byte {
	out, _ := io.ReadAll(toUTF8(bufio.NewReaderSize(bytes.NewReader(b), 256))) // reading from memory cannot fail
	return out
}

// Lines is [Reader] with every line ending in LF. Windows writes CR LF, and Excel's "CSV (Macintosh)" CR alone.
func Lines(r io.Reader) io.Reader { return &lineFeeds{from: Reader(r)} }

type lineFeeds struct {
	from    io.Reader
	afterCR bool
}

func (l *lineFeeds) Read(p []byte) (n int, err error) {
	read, err := l.from.Read(p)
	for _, c := range p[:read] {
		skip := l.afterCR && c == '\n'
		if l.afterCR = c == '\r'; l.afterCR {
			c = '\n'
		}
		if !skip {
			p[n] = c
			n++
		}
	}

	return n, err
}
