package oldca

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// dates is the date format inferred from all dates of a table: 03/04/2027 alone is ambiguous.
type dates struct {
	dayFirst, monthFirst bool
	unclear              string // a date that can be read in both ways
}

var (
	// 31.12.2027, 12/31/2027 11:59 PM, 31-12-27
	numberedDate = regexp.MustCompile(`^([0-9]{1,2})([./-])([0-9]{1,2})[./-]([0-9]{4}|[0-9]{2})(?:,? +([0-9:. apmAPM]+))?$`)
	integer      = regexp.MustCompile(`^-?[0-9]+$`)
	excelDay     = regexp.MustCompile(`^[0-9]{5,6}(?:[.,][0-9]+)?$`)
)

// observe notes how a date is written.
func (d *dates) observe(text string) {
	m := numberedDate.FindStringSubmatch(tidy(text))
	if m == nil || m[2] == "." { // a date with dots always has the day first
		return
	}

	first, _ := strconv.Atoi(m[1])
	second, _ := strconv.Atoi(m[3])
	switch {
	case first > 12:
		d.dayFirst = true
	case second > 12:
		d.monthFirst = true
	case first != second:
		d.unclear = text
	}
}

// check refuses a table whose dates are ambiguous.
func (d *dates) check() error {
	orderKnown := d.dayFirst || d.monthFirst
	switch {
	case d.dayFirst && d.monthFirst:
		return fmt.Errorf("some of its dates have the day first and some the month; write them as 2027-01-31")
	case d.unclear != "" && !orderKnown:
		return fmt.Errorf("cannot determine whether %.30q has the day or the month first; write dates as 2027-01-31", d.unclear)
	}
	return nil
}

// tidy strips what spreadsheets put around values.
func tidy(text string) string {
	return strings.Trim(strings.ReplaceAll(text, "\u00a0", " "), " \t\r\n\"'=")
}

func isPlaceholder(text string) bool { return placeholders[tidy(text)] }

// layouts are how databases, openssl and users write times that cannot be mistaken.
var layouts = []string{
	time.RFC3339Nano, "2006-01-02 15:04:05.999999999Z07:00", "2006-01-02 15:04:05.999999999-07", "2006-01-02 15:04:05.999999999 -0700 MST",
	"2006-01-02 15:04:05.999999999 MST", "2006-01-02 15:04:05.999999999", "2006-01-02T15:04:05.999999999",
	"2006-01-02T15:04:05.999999999-0700", "2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02T15:04Z07:00", "2006-01-02",
	"2006/01/02 15:04:05", "2006/01/02 15:04", "2006/01/02", "2006/1/2 15:04:05", "2006/1/2 15:04", "2006/1/2",
	"Jan _2 15:04:05 2006 MST", "Jan _2 15:04:05 2006", time.RFC1123, time.RFC1123Z, time.ANSIC, time.UnixDate, "2 Jan 2006 15:04:05",
	"2 Jan 2006 15:04", "2 Jan 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006", "2 January 2006",
	"2006-01-02 15:04:05.999999999 -0700", "2006-01-02 15:04:05.999999999 -07:00", "Jan 2, 2006, 3:04:05 PM", "Jan 2, 2006 3:04:05 PM",
	"2006年1月2日", "2006年1月2日 15:04", "2006年1月2日 15:04:05",
}

// The range of plausible dates of certificates. X.509 dates from 1988.
var (
	earliest = time.Date(1988, 1, 1, 0, 0, 0, 0, time.UTC)
	latest   = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)
)

func isPlausible(t time.Time) bool { return !t.Before(earliest) && t.Before(latest) }

// placeholders are the values that mean "there is none": the values of spreadsheets, certutil, EJBCA (-1), Vault (0) and pg_dump.
var placeholders = map[string]bool{
	"":      true,
	"-":     true,
	"--":    true,
	"0":     true,
	"-1":    true,
	"null":  true,
	"NULL":  true,
	"EMPTY": true,
	"n/a":   true,
	"N/A":   true,
	"none":  true,
	"None":  true,
	"never": true,
	`\N`:    true,
}

// read reads a time. It returns the zero time if the text says that there is none.
func (d *dates) read(text string) (time.Time, error) {
	s := tidy(text)
	if placeholders[s] {
		return time.Time{}, nil
	}

	bad := fmt.Errorf("%.40q is not a time like 2027-01-31T12:00:00Z", text)
	if integer.MatchString(s) || excelDay.MatchString(s) {
		if t := timeOfNumber(s); isPlausible(t) {
			return t, nil
		}
		return time.Time{}, fmt.Errorf(
			"%.40q is not a time: neither as seconds nor milliseconds since 1970, nor as an Excel date, nor as 20270131", text)
	}

	if m := numberedDate.FindStringSubmatch(s); m != nil {
		return d.readNumbered(m, bad)
	}
	if t, err := indexTime(s); err == nil {
		return t, nil
	}

	for _, l := range layouts {
		t, err := time.Parse(l, s)
		if err != nil {
			continue
		}

		// Programs write the epoch or Go's zero time where they have no date.
		if t.Unix() <= 0 || t.Year() > 9999 {
			return time.Time{}, nil
		}
		return t.UTC(), nil
	}

	return time.Time{}, bad
}

// timeOfNumber reads a number as a time. Its length gives the unit, because for plausible dates each unit has different lengths.
// It returns the zero time if none fits.
func timeOfNumber(s string) time.Time {
	digits, _, _ := strings.Cut(strings.ReplaceAll(s, ",", "."), ".")
	n, err := strconv.ParseInt(digits, 10, 64)
	positive := err == nil && n > 0
	if !positive {
		return time.Time{}
	}

	switch len(digits) {
	case 5, 6: // days of Excel and LibreOffice, which count from 1899-12-30
		days, err := strconv.ParseFloat(strings.ReplaceAll(s, ",", "."), 64)
		if err != nil {
			return time.Time{}
		}
		return time.Date(1899, 12, 30, 0, 0, 0, 0, time.UTC).Add(time.Duration(days*86400) * time.Second)
	case 8:
		t, _ := time.Parse("20060102", digits) // else zero
		return t
	case 9, 10:
		return time.Unix(n, 0).UTC()
	case 12, 13:
		return time.UnixMilli(n).UTC()
	case 14:
		t, _ := time.Parse("20060102150405", digits)
		return t
	case 15, 16:
		return time.UnixMicro(n).UTC()
	case 18, 19:
		return time.Unix(0, n).UTC()
	}

	return time.Time{}
}

// clocks are the layouts of a time of day after a date.
var clocks = []string{"15:04:05", "15:04", "3:04:05 PM", "3:04 PM", "3:04:05PM", "3:04PM"}

// readNumbered reads a date of three numbers, from the groups that numberedDate has matched. If it cannot, it returns bad.
func (d *dates) readNumbered(m []string, bad error) (time.Time, error) {
	day, month := m[1], m[3]
	if m[2] != "." && !d.dayFirst {
		day, month = month, day
	}

	year := m[4]
	if len(year) == 2 {
		year = "20" + year
	}

	t, err := time.Parse("2006-1-2", year+"-"+strings.TrimLeft(month, "0")+"-"+strings.TrimLeft(day, "0"))
	if err != nil {
		return time.Time{}, bad
	}
	if !isPlausible(t) {
		return time.Time{}, bad
	}
	if m[5] == "" {
		return t, nil
	}

	for _, l := range clocks {
		if c, err := time.Parse(l, strings.ToUpper(strings.TrimSpace(m[5]))); err == nil {
			return t.Add(time.Duration(c.Hour())*time.Hour + time.Duration(c.Minute())*time.Minute +
				time.Duration(c.Second())*time.Second), nil
		}
	}

	return time.Time{}, bad
}
