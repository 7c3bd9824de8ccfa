package oldca

import (
	"bytes"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"chancery/internal/certfile"
	"chancery/internal/serial"
	"chancery/internal/table"
)

// readIndex reads the database of openssl ca: a line per certificate, with the fields status, expiry, revocation, serial,
// file and subject separated by tabs. file gives the certificate of a serial as openssl writes it, or nil.
func readIndex(name string, r io.Reader, file func(serial string) ([]byte, error), yield Yield) error {
	return lines(r, func(n int, line []byte) error {
		where := fmt.Sprintf("%s:%d", name, n)
		c, number, err := indexLine(string(line))
		if err != nil {
			return yield(nil, &Mistake{where, err.Error()})
		}
		c.Where = where

		b, err := file(number)
		if err != nil {
			return err
		}

		// The file counts only if it is the certificate of this line. Without it, the line still gives the serial and the status.
		if all, err := certfile.Certificates(b); err == nil {
			fromFile := Certificate{DER: all[0]}
			if fromFile.complete() == nil && bytes.Equal(fromFile.Serial, c.Serial) {
				c.DER = fromFile.DER
			}
		}

		return yield(c, nil)
	})
}

// indexLine reads one line of index.txt. number is the serial as it is written there.
func indexLine(line string) (c *Certificate, number string, err error) {
	f := strings.Split(line, "\t")
	if len(f) != 6 {
		return nil, "", fmt.Errorf("it has %d tab-separated fields, openssl writes 6", len(f))
	}

	c = &Certificate{}
	number = f[3]
	if c.Serial, err = serial.ParseAs(serial.Hexadecimal, number); err != nil {
		return nil, "", err
	}
	if c.NotAfter, err = indexTime(f[1]); err != nil {
		return nil, "", fmt.Errorf("expiry: %w", err)
	}

	switch f[0] {
	case "V", "E":
		return c, number, nil
	case "R":
	default:
		return nil, "", fmt.Errorf("status %.8q is not one of V, R, E", f[0])
	}

	at, reason, _ := strings.Cut(f[2], ",")
	if c.RevokedAt, err = indexTime(at); err != nil {
		return nil, "", fmt.Errorf("revocation: %w", err)
	}
	reason, _, _ = strings.Cut(reason, ",") // what follows is an instruction or a time
	c.Reason, err = readReason(reason)
	return c, number, err
}

// indexTime reads a UTCTime or GeneralizedTime (RFC 5280 §4.1.2.5).
func indexTime(s string) (time.Time, error) {
	layout := "060102150405Z"
	if len(s) == len("20060102150405Z") {
		layout = "20060102150405Z"
	}

	t, err := time.Parse(layout, s)
	if err != nil {
		return t, fmt.Errorf("%.20q is not a time like 270131120000Z", s)
	}

	// In a UTCTime the years from 50 on are 19xx. Go takes them for 20xx up to 68.
	if layout[0] == '0' && t.Year() >= 2050 {
		t = t.AddDate(-100, 0, 0)
	}

	return t, nil
}

// The values of CRLReason that do not show that a revocation is permanent.
const (
	unspecified     = 0
	certificateHold = 6
	removeFromCRL   = 8
)

// reasons are the names of CRLReason (RFC 5280 §5.3.1), in lower case, and the names of openssl.
var reasons = map[string]int{
	"":                               0,
	"unspecified":                    0,
	"keycompromise":                  1,
	"cacompromise":                   2,
	"affiliationchanged":             3,
	"superseded":                     4,
	"cessationofoperation":           5,
	"certificatehold":                6,
	"holdinstruction":                6,
	"removefromcrl":                  8,
	"privilegewithdrawn":             9,
	"aacompromise":                   10,
	"keytime":                        1,
	"cakeytime":                      2,
	"changeofaffiliation":            3,
	"ceaseofoperation":               5,
	"certificateauthoritycompromise": 2,
	"hold":                           6,
}

// certutilReason is how Microsoft's certutil writes a reason: 0x1 (1) -- Reason: Key Compromise, or with 0x1 or 1 alone.
var certutilReason = regexp.MustCompile(`^(?:0x[0-9a-fA-F]+ \(|0x)?([0-9]+)\)?(?: --.*)?$`)

// isPermanent reports whether a text names a specific reason for a revocation that cannot be undone.
func isPermanent(text string) bool {
	reason, err := readReason(text)
	if err != nil {
		return false
	}
	return !slices.Contains([]int{unspecified, certificateHold, removeFromCRL}, reason)
}

// readReason reads the name of a reason, or its number.
func readReason(s string) (int, error) {
	s = tidy(s)
	if m := certutilReason.FindStringSubmatch(s); m != nil {
		s = m[1]
	}
	if r, ok := reasons[table.Column(s)]; ok {
		return r, nil
	}

	// EJBCA writes -1 for no reason.
	n, err := strconv.Atoi(s)
	inRange := n >= -1 && n <= 10
	valid := err == nil && inRange
	if !valid {
		return 0, fmt.Errorf("%.40q is not a reason from RFC 5280 §5.3.1, by name or number", s)
	}

	return max(n, 0), nil
}
