package cmdline

import (
	"cmp"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/internal/plaintext"
)

// Table declares the columns of a list of rows. On a terminal it is shortened to fit; other output is always complete.
type Table[Row any] []Column[Row]

// Column is a heading, and how a row fills the cell below it.
type Column[Row any] struct {
	layout
	cell func(w io.Writer, row Row) cell
}

// layout says how a column behaves on a terminal.
type layout struct {
	heading string
	whole   bool // never cut
	minor   bool // left out if cutting the others is not enough
	colored bool
}

// cell is a text that is escaped already.
type cell struct {
	text  string
	short string // in place of text, if there is little room
}

func textCell(text string) cell { return cell{text: cmp.Or(plaintext.Visible(text), "-")} }

// Text returns a column of texts, which may have come from anyone.
func Text[Row any](heading string, text func(Row) string) Column[Row] {
	return Column[Row]{layout{heading: heading}, func(_ io.Writer, row Row) cell { return textCell(text(row)) }}
}

// ID returns a column that users copy into commands, and that is therefore never cut.
func ID[Row any](heading string, id func(Row) string) Column[Row] {
	c := Text(heading, id)
	c.whole = true
	return c
}

// Number returns a column of whole numbers.
func Number[Row any, N int | int64 | uint64](heading string, number func(Row) N) Column[Row] {
	return ID(heading, func(row Row) string { return strconv.FormatInt(int64(number(row)), 10) })
}

// Time returns a column of times in UTC. The zero time is shown as the text none, or else as a dash.
func Time[Row any](heading, none string, at func(Row) time.Time) Column[Row] {
	return Column[Row]{layout{heading: heading}, func(_ io.Writer, row Row) cell {
		t := at(row).UTC()
		if t.IsZero() {
			return textCell(none)
		}

		short := t.Format(time.DateOnly)
		if short == time.Now().UTC().Format(time.DateOnly) {
			short = t.Format("15:04 UTC")
		}
		return cell{text: t.Format(time.RFC3339), short: short}
	}}
}

// State returns the column of a row's stored state. A terminal shows its label, in colour.
func State[Row any](labels States, stored func(Row) string) Column[Row] {
	return Column[Row]{layout{heading: "STATE", colored: true}, func(w io.Writer, row Row) cell {
		return cell{text: cmp.Or(labels.Shown(w, stored(row)), "-")}
	}}
}

// Minor returns the column as one that a narrow terminal may leave out.
func (c Column[Row]) Minor() Column[Row] {
	c.minor = true
	return c
}

// Write writes the headings and the rows.
func (t Table[Row]) Write(w io.Writer, rows []Row) error {
	var g grid
	for _, c := range t {
		cells := []cell{{text: c.heading}}
		for _, row := range rows {
			cells = append(cells, c.cell(w, row))
		}
		g = append(g, filledColumn{c.layout, cells})
	}

	var dropped []string
	if width := terminalWidth(w); width > 0 {
		g, dropped = g.fit(width)
	}

	text := g.aligned(takesColor(w))
	if len(dropped) > 0 {
		text += "(no room for " + strings.ToLower(strings.Join(dropped, ", ")) + ")\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// Print is [Table.Write] for an [Aligned], whose Flush returns the error.
func (t Table[Row]) Print(w io.Writer, rows []Row) { _ = t.Write(w, rows) }

// gap is the number of spaces between columns.
const gap = 2

// The widths below which the first column, and any other, is not cut.
const (
	narrowestFirst = 24
	narrowest      = 12
)

// filledColumn has the cell of the heading, and then one for each row.
type filledColumn struct {
	layout
	cells []cell
}

type grid []filledColumn

// fit abbreviates times, cuts the widest columns, and if that is not enough drops minor ones, whose headings it returns.
func (g grid) fit(width int) (_ grid, dropped []string) {
	if _, total := g.widths(); total <= width {
		return g, nil
	}

	for _, c := range g {
		for i, one := range c.cells {
			c.cells[i].text = cmp.Or(one.short, one.text)
		}
	}

	widths, fits := g.narrowed(width)
	for i := len(g) - 1; i > 0 && !fits; i-- {
		if g[i].minor {
			dropped = slices.Insert(dropped, 0, g[i].heading)
			g = slices.Delete(g, i, i+1)
			widths, fits = g.narrowed(width)
		}
	}

	for i, c := range g {
		for row, one := range c.cells {
			c.cells[row].text = cut(one.text, widths[i])
		}
	}
	return g, dropped
}

// narrowed returns the widths of the columns, as near to a total as they may come.
func (g grid) narrowed(width int) (widths []int, fits bool) {
	widths, total := g.widths()
	for ; total > width; total-- {
		widest := -1
		for i, w := range widths {
			mayCut := !g[i].whole && (w > narrowestFirst || i > 0 && w > narrowest)
			if mayCut && (widest < 0 || w >= widths[widest]) {
				widest = i
			}
		}

		if widest < 0 {
			return widths, false
		}
		widths[widest]--
	}

	return widths, true
}

func (g grid) widths() (widths []int, total int) {
	for _, c := range g {
		widest := 0
		for _, one := range c.cells {
			widest = max(widest, displayWidth(one.text))
		}
		widths = append(widths, widest)
		total += widest + gap
	}
	return widths, total - gap
}

func (g grid) aligned(inColor bool) string {
	widths, _ := g.widths()
	var out strings.Builder
	for row := range g[0].cells {
		padding := 0
		for i, c := range g {
			text := c.cells[row].text
			out.WriteString(strings.Repeat(" ", padding))
			padding = widths[i] + gap - displayWidth(text)

			if inColor && c.colored && row > 0 {
				text = paint(text)
			}
			out.WriteString(text)
		}
		out.WriteString("\n")
	}
	return out.String()
}
