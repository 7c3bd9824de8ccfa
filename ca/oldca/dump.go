package oldca

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"

	"chancery/internal/table"
)

// maxRow bounds one row of a dump, in bytes: a certificate with its request is far shorter.
const maxRow = 8 << 20

// isDump distinguishes a plain SQL file of pg_dump from CSV and JSON by its first bytes.
func isDump(head []byte) bool {
	t := bytes.TrimLeft(head, " \t\r\n")
	return bytes.HasPrefix(t, []byte("--")) || bytes.HasPrefix(t, []byte("COPY "))
}

// readDump reads the rows of some tables from what pg_dump wrote: blocks that begin with COPY and end with a line of \.
// (COPY, text format, in the PostgreSQL documentation). All else is skipped.
func readDump(name string, r *bufio.Reader, tables []string, handle func(string, row) error) error {
	var columns []string // the columns of the block that is being read; nil: none, or a block that does not matter
	for n := 1; ; n++ {
		line, err := readLine(r)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s:%d: %w", name, n, err)
		}

		switch {
		case columns == nil:
			columns = copyColumns(string(line), tables)

		case string(line) == `\.`:
			columns = nil

		default:
			// \N is NULL. A row with the wrong number of fields is passed on as nil, and becomes a Mistake.
			fields := strings.Split(string(line), "\t")
			one := row{}
			for i, f := range fields {
				if len(fields) != len(columns) {
					one = nil
					break
				}
				if f != `\N` {
					one[columns[i]] = unescape.Replace(f)
				}
			}

			if err := handle(fmt.Sprintf("%s:%d", name, n), one); err != nil {
				return err
			}
		}
	}
}

// copyColumns returns the columns of a COPY statement for one of the tables; nil for all other lines.
func copyColumns(line string, tables []string) []string {
	// The statement is: COPY schema.table (column, …) FROM stdin;
	head, rest, opened := strings.Cut(line, " (")
	list, source, closed := strings.Cut(rest, ") FROM ")
	name, isCopy := strings.CutPrefix(head, "COPY ")
	hasColumns := opened && closed
	copiesIn := isCopy && strings.HasPrefix(source, "stdin")
	if !hasColumns || !copiesIn {
		return nil
	}

	name = strings.Trim(name[strings.LastIndexByte(name, '.')+1:], `"`)
	for _, t := range tables {
		if strings.EqualFold(t, name) {
			var columns []string
			for c := range strings.SplitSeq(list, ", ") {
				columns = append(columns, table.Column(strings.Trim(c, `"`)))
			}
			return columns
		}
	}

	return nil
}

var unescape = strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r", `\t`, "\t")

// readLine reads a line of at most maxRow bytes, without its line ending.
func readLine(r *bufio.Reader) ([]byte, error) {
	var line []byte
	for {
		part, err := r.ReadSlice('\n')
		if line = append(line, part...); len(line) > maxRow {
			return nil, fmt.Errorf("a line is longer than %d MiB", maxRow>>20)
		}

		switch {
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && len(line) > 0, err == nil:
			return bytes.TrimRight(line, "\r\n"), nil
		default:
			return nil, err
		}
	}
}
