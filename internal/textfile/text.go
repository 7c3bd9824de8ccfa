// Package textfile reads text as users' programs save it: in UTF-8, or in UTF-16 with a byte order mark.
package textfile

import (
	"io"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// Reader returns the text of a file in UTF-8 without its byte order mark. PowerShell 5 writes UTF-16 for >, and Notepad and
// Excel begin a file with the mark (RFC 3629 §6, RFC 2781 §3.2).
func Reader(r io.Reader) io.Reader { return transform.NewReader(r, unicode.BOMOverride(transform.Nop)) }

// Text is [Reader] for a file that is in memory. Data without a byte order mark is returned unchanged.
func Text(b []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // what cannot be decoded becomes U+FFFD
	return text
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
