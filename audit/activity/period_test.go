package activity_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"chancery/audit/activity"
)

var endOfMarch = time.Date(2028, 3, 31, 23, 0, 0, 0, time.UTC)

func TestPeriods(t *testing.T) {
	for in, want := range map[[3]string]string{
		{}: "2028-03-02 2028-03-31", {"Last-Month"}: "2028-02-01 2028-02-29", {"this-month"}: "2028-03-01 2028-03-31",
		{"12m"}: "2027-04-01 2028-03-31", {"", "2028/1/5"}: "2028-01-05 2028-03-31", {"", "", "2027-12-31"}: "1970-01-01 2027-12-31",
		{"soon"}: "the first and the last day", {"", "05.01.2028"}: "not a date", {"", "2028-02-02", "2028-02-01"}: "ends before",
		{"7d", "2028-01-01"}: "not both", {"0d"}: "not a period", {"2027-13"}: "not a period", {"7d"}: "2028-03-25 2028-03-31",
		{"yesterday"}: "2028-03-30 2028-03-30", {"90d"}: "2028-01-02 2028-03-31", {"1y"}: "2027-04-01 2028-03-31",
		{"last week"}: "2028-03-20 2028-03-26", {"this-year"}: "2028-01-01 2028-03-31", {"last-year"}: "2027-01-01 2027-12-31",
		{"1970"}: "1970-01-01 1970-12-31", {"1969"}: "not a period", {"", "2028-02-01", "2028-02-01"}: "2028-02-01 2028-02-01",
		{"2027-12"}: "2027-12-01 2027-12-31", {"2027-Q4"}: "2027-10-01 2027-12-31", {"2027"}: "2027-01-01 2027-12-31",
	} {
		p, err := activity.ParsePeriod(in[0], in[1], in[2], endOfMarch)
		if got := fmt.Sprint(p.From, p.To, err); !strings.Contains(got, want) {
			t.Errorf("ParsePeriod(%q) = %s, want %q in it", in, got, want)
		}
	}
}

func FuzzParsePeriod(f *testing.F) {
	f.Add("", "2028-01-05", "2028/2/1")
	f.Fuzz(func(t *testing.T, preset, from, to string) {
		if p, err := activity.ParsePeriod(preset, from, to, endOfMarch); err == nil && p.From > p.To {
			t.Errorf("%v ends before it begins", p)
		}
	})
}
