package integrity

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"chancery/audit"
	"chancery/internal/table"
)

// SignatureCount is what an HSM, or its log, reports for one key on one token.
type SignatureCount struct {
	Token string    // serial number (CK_TOKEN_INFO)
	Key   [32]byte  // SHA-256 of the public key's SPKI
	Count uint64    // signatures made with it
	From  time.Time // zero: since the key was put on the token
	To    time.Time // when it was counted
	Line  int       // of the file
}

// countColumns are the columns of a counts file. All are required, in any order.
var countColumns = []string{"token_serial", "key_spki_sha256", "count", "from", "to"}

// ReadCounts reads a file of counts: a table, possibly saved from a spreadsheet, with the header
//
//	token_serial,key_spki_sha256,count,from,to
//
// key_spki_sha256 is 64 hex digits; from and to are RFC 3339 times; an empty from means since the key was put on the token.
// An error names the line.
//
// The file is trusted. Its author can raise a false alarm, or omit a key, which "audit surplus" notes. The file must not be a pipe or
// endless.
func ReadCounts(r io.Reader) ([]SignatureCount, error) {
	headed := false
	heading := func(row []string) (bool, error) {
		there := map[string]int{}
		for _, name := range row {
			there[table.Column(name)]++
		}

		found := 0
		for _, name := range countColumns {
			switch there[table.Column(name)] {
			case 0:
			case 1:
				found++
			default:
				return true, fmt.Errorf("column %q appears twice", name)
			}
		}

		// A row with several of the names is meant as the header. A row with fewer names is treated as a title above the table.
		if found > 1 && found < len(countColumns) {
			return true, fmt.Errorf("a column is missing; needed: %s", strings.Join(countColumns, ", "))
		}

		headed = found == len(countColumns)
		return headed, nil
	}

	var out []SignatureCount
	seen := map[keyOnToken]int{}
	err := table.Read(r, heading, func(line int, row map[string]string) error {
		if row == nil {
			return fmt.Errorf("line %d: it has a different number of fields from the header", line)
		}

		c, err := parseCount(func(column string) string { return strings.TrimSpace(row[table.Column(column)]) })
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		c.Line = line
		if before, twice := seen[keyOnToken{c.Token, c.Key}]; twice {
			return fmt.Errorf("line %d: line %d counts the same key on the same token; one line for each", line, before)
		}

		seen[keyOnToken{c.Token, c.Key}] = line
		out = append(out, c)
		return nil
	})

	endedWithoutHeading := err == nil && !headed
	if endedWithoutHeading || errors.Is(err, table.ErrNoHeading) {
		return nil, fmt.Errorf("the header %q is missing", strings.Join(countColumns, ","))
	}
	if err == nil && len(out) == 0 {
		return nil, errors.New("it has no counts below its header, as after an export that failed")
	}

	return out, err
}

func parseCount(get func(column string) string) (c SignatureCount, err error) {
	if c.Token = get("token_serial"); c.Token == "" || audit.Text(c.Token, 64) != c.Token {
		return c, fmt.Errorf("token_serial: %q is not a token serial number", audit.Text(c.Token, 64))
	}

	key, err := hex.DecodeString(get("key_spki_sha256"))
	isHash := err == nil && len(key) == len(c.Key)
	if !isHash {
		return c, fmt.Errorf("key_spki_sha256: %q is not a SHA-256; write 64 hex digits, as chancery key list --json shows them",
			audit.Text(get("key_spki_sha256"), 80))
	}
	c.Key = [32]byte(key)
	if c.Count, err = strconv.ParseUint(get("count"), 10, 63); err != nil {
		return c, fmt.Errorf("count: %q is not a whole number", audit.Text(get("count"), 32))
	}

	if from := get("from"); from != "" {
		if c.From, err = parseCountTime(from); err != nil {
			return c, fmt.Errorf(
				"from: %q is not a time; write e.g. 2026-07-01T00:00:00Z, or leave it empty to count from when the key "+
					"was put on the token", audit.Text(from, 64))
		}
	}

	if c.To, err = parseCountTime(get("to")); err != nil {
		return c, fmt.Errorf("to: %q is not a time; write e.g. 2026-07-01T00:00:00Z", audit.Text(get("to"), 64))
	}
	if !c.From.Before(c.To) {
		return c, errors.New("to must be later than from")
	}

	return c, nil
}

// CountsBetween returns what was counted between an earlier and a later reading of the same counters. A counter that began after the
// earlier reading is returned as it is. A counter that does not continue its earlier reading, as after a reset, is returned in reset
// instead.
func CountsBetween(earlier, later []SignatureCount) (between []SignatureCount, reset []SignatureCount) {
	before := map[keyOnToken]SignatureCount{}
	for _, c := range earlier {
		before[keyOnToken{c.Token, c.Key}] = c
	}

	for _, c := range later {
		b, ok := before[keyOnToken{c.Token, c.Key}]
		sameCounter := ok && c.From.Before(b.To)
		extendsSpan := c.From.Equal(b.From) && b.To.Before(c.To)
		switch {
		case !sameCounter:
		case c.Count < b.Count || !extendsSpan:
			reset = append(reset, c)
			continue
		default:
			c.Count -= b.Count
			c.From = b.To
		}

		between = append(between, c)
	}

	return between, reset
}

// parseCountTime reads RFC 3339, also with a space for the T and with the shorter offsets of strftime and PostgreSQL.
func parseCountTime(text string) (t time.Time, err error) {
	for _, zone := range []string{"Z07:00", "Z0700", "Z07"} {
		if t, err = time.Parse("2006-01-02T15:04:05"+zone, strings.Replace(text, " ", "T", 1)); err == nil {
			break
		}
	}
	return t, err
}
