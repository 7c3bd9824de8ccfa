package period_test

import (
	"testing"
	"time"

	"chancery/internal/period"
	"chancery/test/kit/expect"
)

func TestTimesAsPeopleWriteThem(t *testing.T) {
	tokyo := time.FixedZone("JST", 9*60*60)
	for text, want := range map[string][2]string{
		"2027-01-31":                {"2027-01-30T15:00:00Z", "2027-01-31T14:59:59Z"},
		" 2027/1/31 ":               {"2027-01-30T15:00:00Z", "2027-01-31T14:59:59Z"},
		"2027-01-31 12:00":          {"2027-01-31T03:00:00Z", "2027-01-31T03:00:00Z"},
		"2027-01-31t12:00:30z":      {"2027-01-31T12:00:30Z", "2027-01-31T12:00:30Z"},
		"2027-01-31T12:00:00+01:00": {"2027-01-31T11:00:00Z", "2027-01-31T11:00:00Z"},
	} {
		start, err := period.Start(text, tokyo)
		expect.Outcome(t, "Start of "+text, err, "")
		end, err := period.End(text, tokyo)
		expect.Outcome(t, "End of "+text, err, "")
		expect.Equal(t, "start and end of "+text, [2]string{start.UTC().Format(time.RFC3339), end.UTC().Format(time.RFC3339)}, want)
	}

	for _, text := range []string{"01/02/2027", "31.01.2027", "2027-02-30", "tomorrow", "0001-01-01"} {
		_, err := period.End(text, time.UTC)
		expect.Error(t, "End of "+text, err, "write it like 2027-01-31")
	}
}

func FuzzTimes(f *testing.F) {
	f.Add("2027-01-31")
	f.Add("2027/1/31 12:00+01:00")
	f.Fuzz(func(t *testing.T, text string) {
		start, err := period.Start(text, time.UTC)
		if err != nil {
			return
		}
		end, err := period.End(text, time.UTC)
		expect.Outcome(t, "End of a text that Start reads", err, "")
		if span := end.Sub(start); span != 0 && span != 24*time.Hour-time.Second {
			t.Errorf("%q spans %v, want an instant or a day", text, span)
		}
	})
}

func TestFlagsForTheEndsOfAPeriod(t *testing.T) {
	now := time.Date(2027, 2, 1, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string][2]string{
		"2027/1/31":                {"2027-01-31T00:00:00Z", "2027-01-31T23:59:59Z"},
		"2027-01-31 08:30 utc":     {"2027-01-31T08:30:00Z", "2027-01-31T08:30:00Z"},
		"Jan 30 23:00:00 2027 GMT": {"2027-01-30T23:00:00Z", "2027-01-30T23:00:00Z"},
		"1W ago":                   {"2027-01-25T12:00:00Z", "2027-01-25T12:00:00Z"},
	} {
		since, err := period.Since(text, now)
		expect.Outcome(t, "Since of "+text, err, "")
		until, err := period.Until(text, now)
		expect.Outcome(t, "Until of "+text, err, "")
		expect.Equal(t, "the ends of "+text, [2]string{since.UTC().Format(time.RFC3339), until.UTC().Format(time.RFC3339)}, want)
	}

	_, err := period.Since("soon", now)
	expect.Error(t, "Since of soon", err, `"soon" is not a time`)
}
