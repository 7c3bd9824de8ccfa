package period

import (
	"fmt"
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
