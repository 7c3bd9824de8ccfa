// Package table reads tables as spreadsheets and databases write them: with a heading somewhere near the top, any usual
// separator, titles above and empty rows between.
package table

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"chancery/internal/textfile"
)

// Heading reports whether a row names the columns. An error stops reading.
type Heading func(row []string) (bool, error)

// titles is how many rows may be above the heading.
const titles = 30

// ErrNoHeading means that no row names the columns.
var ErrNoHeading = errors.New("no row names the columns")

// Column normalizes a column name to lower-case letters and digits: "Revoked at", revoked_at and RevokedAt are the same.
func Column(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}

// Read yields each row below the heading by the names of its columns, as [Column] writes them; nil for a row with a different
// number of fields. An empty table has none.
func Read(r io.Reader, heading Heading, take func(line int, row map[string]string) error) error {
	b := bufio.NewReaderSize(textfile.Reader(r), 64<<10)
	if !bytes.ContainsRune(peek(b), '\n') { // otherwise a CR may be data: mysql --batch does not escape it
		b = bufio.NewReaderSize(textfile.Lines(b), b.Size())
	}

	sep := separator(peek(b), heading)
	c := csv.NewReader(b)
	c.ReuseRecord, c.FieldsPerRecord, c.Comma = true, -1, sep
	c.LazyQuotes = sep == '\t' // mysql --batch does not quote

	var columns []string
	first := ""
	for n := 0; ; {
		record, err := c.Read()
		if errors.Is(err, io.EOF) && (columns != nil || n == 0) {
			return nil
		}
		if errors.Is(err, io.EOF) || columns == nil && n == titles {
			return fmt.Errorf("%w. It begins with %.80q", ErrNoHeading, first)
		}
		if err != nil {
			return err
		}

		if columns == nil {
			n++
			if first == "" {
				first = strings.Join(record, string(sep))
			}

			found, err := heading(record)
			if err != nil {
				line, _ := c.FieldPos(0)
				return fmt.Errorf("line %d: %w", line, err)
			}

			if found {
				for _, h := range record {
					columns = append(columns, Column(h))
				}
			}

			continue
		}

		if !slices.ContainsFunc(record, func(f string) bool { return strings.TrimSpace(f) != "" }) {
			continue
		}

		line, _ := c.FieldPos(0)
		if err := take(line, fieldsByColumn(columns, record)); err != nil {
			return err
		}
	}
}

// peek returns the beginning of a text: as much as the buffer holds, or all.
func peek(b *bufio.Reader) []byte {
	for n := 512; ; n *= 2 {
		head, err := b.Peek(min(n, b.Size()))
		if err != nil || n >= b.Size() {
			return head
		}
	}
}

// separator returns what is between the fields: German and French Excel write semicolons, mysql --batch tabs. The heading
// shows it.
func separator(head []byte, heading Heading) rune {
	for line := range bytes.Lines(head) {
		for _, sep := range []rune{'\t', ';', ',', '|'} {
			fields := strings.Split(strings.TrimRight(string(line), "\r\n"), string(sep))
			for i, f := range fields {
				fields[i] = strings.Trim(f, `" `)
			}
			if found, err := heading(fields); len(fields) > 1 && (found || err != nil) {
				return sep
			}
		}
	}

	return ','
}

// fieldsByColumn gives the fields of a record their names; nil: there are more or fewer.
func fieldsByColumn(columns, record []string) map[string]string {
	for len(record) > len(columns) && strings.TrimSpace(record[len(record)-1]) == "" { // spreadsheets write as many as their widest row has
		record = record[:len(record)-1]
	}
	if len(record) != len(columns) {
		return nil
	}

	one := map[string]string{}
	for i, v := range record {
		if columns[i] != "" && one[columns[i]] == "" {
			one[columns[i]] = v
		}
	}

	return one
}
