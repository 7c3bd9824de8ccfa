package kit

import (
	"context"
	"encoding/csv"
	"errors"
	"io"
	"net/http"
	"time"

	"chancery/internal/plaintext"
	"chancery/web/console/urls"
)

// Sheet is a table that leaves the console, as CSV or as a report to print.
type Sheet struct {
	URL     urls.Path // of the report
	File    string    // name of the CSV file, without its extension
	Filter  []string  // pairs of text key and value that say what was selected; empty values are left out
	Columns []string  // keys of texts
	// Rows calls add for each row, and stops when it returns false.
	Rows func(ctx context.Context, add func(cells ...string) bool) error
}

// reportRows bounds a report, which says so when it is cut. CSV has no bound.
const reportRows = 2000

type reportData struct {
	Filter  []Row
	Columns []string
	Rows    [][]Verbatim
	Cut     bool
	To      urls.Path // the same as CSV
	Made    Timestamp
}

// SheetTime formats a time for a [Sheet]: in UTC, in a form that spreadsheets read as a date.
func SheetTime(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.UTC().Format(time.DateTime)
}

// Export sends a sheet: as CSV if the URL has format=csv, else as a page with the title of v.
func Export(w http.ResponseWriter, r *Request, v *View, s Sheet) error {
	if r.Method == http.MethodHead {
		return nil
	}

	ctx, cancel := r.UntilDisconnect(w)
	defer cancel()

	v.Lang.isCSV = r.URL.Query().Get("format") == "csv"

	var filter Explanation
	v.AddRows(&filter, s.Filter...)
	d := reportData{Filter: filter.Rows, Made: v.Timestamp(v.Now), To: s.URL.CSV()}
	for _, key := range s.Columns {
		d.Columns = append(d.Columns, v.Lang.Text(key))
	}

	if v.Lang.isCSV {
		if err := s.writeCSV(ctx, w, d.Columns); err != nil {
			r.Site.Log.Warn("export ends early", "id", r.ID, "err", err)
			panic(http.ErrAbortHandler) // a partial file must not look complete
		}
		return nil
	}

	err := s.Rows(ctx, func(cells ...string) bool {
		if d.Cut = len(d.Rows) == reportRows; d.Cut {
			return false
		}
		row := make([]Verbatim, len(cells))
		for i, c := range cells {
			row[i] = Verbatim(c)
		}
		d.Rows = append(d.Rows, row)
		return true
	})
	if err != nil {
		return err
	}

	v.Data = d
	return shared.Show(w, http.StatusOK, "sheet", v)
}

// writeCSV writes RFC 4180 after a byte order mark, without which Excel does not read UTF-8.
func (s Sheet) writeCSV(ctx context.Context, w http.ResponseWriter, header []string) error {
	w.Header().Set("Content-Type", "text/csv; charset=utf-8; header=present")
	w.Header().Set("Content-Disposition", `attachment; filename="`+s.File+`.csv"`)
	if _, err := io.WriteString(w, "\ufeff"); err != nil {
		return err
	}

	out := csv.NewWriter(w)
	out.UseCRLF = true

	add := func(cells ...string) bool {
		row := make([]string, len(cells))
		for i, c := range cells {
			row[i] = plaintext.Cell(Verbatim(c).String())
		}
		return out.Write(row) == nil
	}

	add(header...)
	err := s.Rows(ctx, add)
	out.Flush()
	return errors.Join(err, out.Error())
}
