package evidence

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
)

// rowsPerFile keeps each file of a table within the 1,048,576 rows of a spreadsheet.
const rowsPerFile = 1_000_000

// rowsInReport is how many rows of a table the report shows.
const rowsInReport = 200

// table writes rows as CSV (RFC 4180), and keeps the first rows for the report. A long table continues in NAME-2.csv, and so on. Its first
// error is sticky, and close returns it.
type table struct {
	out     output
	name    string
	columns []string

	rows uint64
	head [][]string

	file io.WriteCloser
	csv  *csv.Writer
	err  error
}

func newTable(out output, name string, columns ...string) *table {
	t := &table{out: out, name: name, columns: columns}
	t.beginFile(name + ".csv")
	return t
}

func (t *table) beginFile(name string) {
	if t.file, t.err = t.out.create(name); t.err != nil {
		return
	}

	// Without a byte order mark, Excel does not read UTF-8.
	if _, t.err = io.WriteString(t.file, "\ufeff"); t.err != nil {
		return
	}

	t.csv = csv.NewWriter(t.file)
	t.csv.UseCRLF = true
	t.err = t.csv.Write(t.columns)
}

// add writes a row. Cells beyond the table's columns are left out, as are the cells of personal data unless that data was requested.
func (t *table) add(cells ...string) {
	if t.rows > 0 && t.rows%rowsPerFile == 0 && t.close() == nil {
		t.beginFile(fmt.Sprintf("%s-%d.csv", t.name, t.rows/rowsPerFile+1))
	}
	if t.err != nil {
		return
	}

	cells = cells[:len(t.columns)]
	for i, cell := range cells {
		cells[i] = visible(cell)
	}
	if t.rows < rowsInReport {
		t.head = append(t.head, slices.Clone(cells))
	}

	for i, cell := range cells {
		cells[i] = inert(cell)
	}
	t.err = t.csv.Write(cells)
	t.rows++
}

// close ends the current file. It may be called again.
func (t *table) close() error {
	if t.file == nil {
		return t.err
	}

	if t.err == nil {
		t.csv.Flush()
		t.err = t.csv.Error()
	}
	if err := t.file.Close(); !errors.Is(t.err, err) {
		t.err = errors.Join(t.err, err)
	}

	t.file = nil
	return t.err
}
