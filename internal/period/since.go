package period

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"chancery/internal/refusal"
)

// printedLayouts are times as other programs print them: git log --date=iso, and OpenSSL.
var printedLayouts = []string{"2006-01-02 15:04:05 -0700", "2006-01-02 15:04:05 -07:00", "Jan 2 15:04:05 2006 GMT"}

// ParseSince reads the value of a flag such as --since: what [Start] reads in UTC, a time that another program has printed, or a
// duration that is counted back from now, such as 36h or "2w ago".
func ParseSince(text string, now time.Time) (time.Time, error) {
	return parseTime(text, now, Start)
}

// ParseUntil is like [ParseSince], but reads a date as its last second.
func ParseUntil(text string, now time.Time) (time.Time, error) {
	return parseTime(text, now, End)
}

func parseTime(text string, now time.Time, read func(string, *time.Location) (time.Time, error)) (time.Time, error) {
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
