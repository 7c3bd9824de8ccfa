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
