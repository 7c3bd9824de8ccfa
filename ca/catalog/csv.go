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
	// stays in its buffer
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

	at, reason := "", ""
	if c.Revoked != nil {
		at, reason = c.Revoked.At.UTC().Format(time.RFC3339), c.Revoked.Reason.String()
	}

	cells := []string{
		c.Serial, c.Issuer, c.Profile, strings.Join(names, " "), c.Requester, c.NotBefore.UTC().Format(time.RFC3339),
		c.NotAfter.UTC().Format(time.RFC3339), strconv.FormatBool(c.Renewed), at, reason, certfile.CommonName(c.DER),
	}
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
