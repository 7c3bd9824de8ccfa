package period_test

import (
	"testing"
	"time"

	"chancery/internal/period"
	"chancery/test/kit/expect"
)

func TestFlagsForTheEndsOfAPeriod(t *testing.T) {
	now := time.Date(2027, 2, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string][2]string{
		"2027/1/31":                {"2027-01-31T00:00:00Z", "2027-01-31T23:59:59Z"},
		"2027-01-31 08:30 utc":     {"2027-01-31T08:30:00Z", "2027-01-31T08:30:00Z"},
		"Jan 30 23:00:00 2027 GMT": {"2027-01-30T23:00:00Z", "2027-01-30T23:00:00Z"},
		"1W ago":                   {"2027-01-25T12:00:00Z", "2027-01-25T12:00:00Z"},
	} {
		since, err := period.ParseSince(text, now)
		expect.Outcome(t, "Since of "+text, err, "")
		until, err := period.ParseUntil(text, now)
		expect.Outcome(t, "Until of "+text, err, "")
		expect.Equal(t, "the ends of "+text, [2]string{since.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339)}, want)
	}

	_, err := period.ParseSince("soon", now)
	expect.Error(t, "Since of soon", err, `"soon" is not a time`)
}
