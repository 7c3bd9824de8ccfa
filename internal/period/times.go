package period

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"chancery/internal/refusal"
)

// timeLayouts are the spellings of a time that [Start] and [End] read, after slashes and the space have been replaced. Dates that
// begin with the day or the month are not among them, because countries disagree on which comes first.
var timeLayouts = []string{time.RFC3339, "2006-1-2T15:04:05", "2006-1-2T15:04Z07:00", "2006-1-2T15:04"}

// Start reads a time, or a date as its first second. A text without a zone is read in the given one, and "" is the zero time.
func Start(text string, zone *time.Location) (time.Time, error) {
	t, _, err := readTime(text, zone)
	return t, err
}

// End is like [Start], but reads a date as its last second.
func End(text string, zone *time.Location) (time.Time, error) {
	t, isDate, err := readTime(text, zone)
	if isDate {
		t = t.AddDate(0, 0, 1).Add(-time.Second)
	}
	return t, err
}

func readTime(text string, zone *time.Location) (t time.Time, isDate bool, err error) {
	plain := strings.NewReplacer("/", "-", " ", "T").Replace(strings.ToUpper(strings.TrimSpace(text)))
	if plain == "" {
		return time.Time{}, false, nil
	}

	// The first instant of the year 1 would be taken for no time at all.
	isTime := func(t time.Time, err error) bool { return err == nil && t.Year() > 1 }
	if t, err := time.ParseInLocation("2006-1-2", plain, zone); isTime(t, err) {
		return t, true, nil
	}
	for _, layout := range timeLayouts {
		if t, err := time.ParseInLocation(layout, plain, zone); isTime(t, err) {
			return t, false, nil
		}
	}

	return time.Time{}, false, fmt.Errorf("%q is not a date or time; write it like 2027-01-31 or 2027-01-31T12:00:00Z", refusal.Clip(text))
}

// printedLayouts are times as other programs print them: git log --date=iso, and OpenSSL.
var printedLayouts = []string{"2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 -07:00", "Jan 2 15:04:05 2006 GMT"}

// Since reads the value of a flag such as --since: what [Start] reads in UTC, a time that another program has printed, or a duration
// that is counted back from now, such as 36h or "2w ago".
func Since(text string, now time.Time) (time.Time, error) { return readFlag(text, now, Start) }

// Until is like [Since], but reads a date as its last second.
func Until(text string, now time.Time) (time.Time, error) { return readFlag(text, now, End) }

func readFlag(text string, now time.Time, read func(string, *time.Location) (time.Time, error)) (time.Time, error) {
	plain := strings.ToUpper(strings.Join(strings.Fields(text), " "))
	if ago, err := parseAgo(strings.TrimSuffix(strings.ToLower(plain), " ago")); err == nil && ago > 0 {
		return now.Add(-ago.Std()), nil
	}

	for _, layout := range printedLayouts {
		if t, err := time.Parse(layout, plain); err == nil {
			return t, nil
		}
	}

	t, err := read(strings.TrimSuffix(plain, " UTC"), time.UTC)
	if err != nil {
		return t, fmt.Errorf("%q is not a time; write it like 2027-01-31, 2027-01-31T08:00:00+01:00 or 36h", refusal.Clip(text))
	}
	return t, nil
}

// parseAgo reads a duration, which may also be a number of weeks.
func parseAgo(text string) (Duration, error) {
	if number, isWeeks := strings.CutSuffix(text, "w"); isWeeks {
		if weeks, err := strconv.ParseUint(number, 10, 16); err == nil {
			text = fmt.Sprintf("%dd", 7*weeks)
		}
	}
	return Parse(text)
}
