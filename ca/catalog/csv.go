package catalog

import (
	"encoding/csv"
	"io"
	"strconv"
	"strings"
	"time"

	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/plaintext"
)

// CSV writes certificates as a table for spreadsheets (RFC 4180).
type CSV struct{ w *csv.Writer }

// NewCSV starts a table and writes its header.
func NewCSV(w io.Writer) *CSV {
	t := &CSV{csv.NewWriter(w)}
	t.w.UseCRLF = true

	// The header only goes into the writer's buffer. If writing that fails later, End reports it.
	_ = t.w.Write([]string{
		"serial", "issuer", "profile", "names", "requester", "not_before", "not_after", "renewed", "revoked_at", "revocation_reason",
		"common_name",
	})
	return t
}

// Add writes one row.
func (t *CSV) Add(c *ca.Certificate) error {
	var names []string
	for _, n := range c.Names {
		names = append(names, n.String())
	}

	var at, reason string
	if c.Revoked != nil {
		at = c.Revoked.At.UTC().Format(time.RFC3339)
		reason = c.Revoked.Reason.String()
	}

	cells := []string{
		c.Serial, c.Issuer, c.Profile, strings.Join(names, " "), c.Requester, c.NotBefore.UTC().Format(time.RFC3339),
		c.NotAfter.UTC().Format(time.RFC3339), strconv.FormatBool(c.Renewed), at, reason, certfile.CommonName(c.DER),
	}

	// Requesters choose some of these texts. They are escaped so that a spreadsheet does not run one as a formula.
	for i := range cells {
		cells[i] = plaintext.Cell(cells[i])
	}

	return t.w.Write(cells)
}

// End flushes buffered rows.
func (t *CSV) End() error {
	t.w.Flush()
	return t.w.Error()
}
