package kit

import (
	"net/http/httptest"
	"slices"
	"testing"
	"time"

	"chancery/test/kit/expect"
)

func englishView(t *testing.T, now time.Time) *View {
	t.Helper()
	site := &Site{Now: func() time.Time { return now }}
	if err := site.Add(Table{Bundle: shared}); err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest("GET", "/console/", nil)
	return (&Request{Request: r, Site: site, Lang: site.Language(r)}).View("", "nav", nil)
}

func TestTimesAreRoundedToTheNearestUnit(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 12, 25, 22, 30, 0, 0, time.UTC)
	v := englishView(t, now)
	for d, want := range map[time.Duration]string{
		90*day - time.Minute:     "25 Mar 2027 in 90 days",
		5*365*day - time.Hour:    "24 Dec 2031 in 5 years",
		2*365*day - time.Hour:    "24 Dec 2028 in 2 years",
		365*day - time.Minute:    "25 Dec 2027 in 365 days",
		day - time.Minute:        "26 Dec 2026, 22:29 in 24 hours",
		-2*day + time.Minute:     "23 Dec 2026, 22:31 2 days ago",
		-2*time.Minute + 1000000: "25 Dec 2026, 22:28 2 minutes ago",
	} {
		if got := v.Timestamp(now.Add(d)); got.Day+" "+got.Ago != want {
			t.Errorf("%v: %s %s, want %s", d, got.Day, got.Ago, want)
		}
	}
}

func TestChartAxes(t *testing.T) {
	c := NewChart("", []Bar{{Label: "Mon", Value: 1}, {Label: "Tue"}, {Label: "Wed", Value: 3000, Alert: 1000}})
	if want := []chartTick{{"100.00%", "0"}, {"50.00%", "1.5k"}, {"0.00%", "3k"}}; !slices.Equal(c.Values, want) {
		t.Errorf("the values are %v, want %v", c.Values, want)
	}
	if len(c.Times) != 3 || c.Times[1] != (chartTick{"50.00%", "Tue"}) {
		t.Errorf("the times are %v, want three, with Tue in the middle", c.Times)
	}

	low, high := c.Columns[0], c.Columns[1]
	expect.Equal(t, "the chart: height of the low column", low.Height, "2.00%")
	expect.Equal(t, "the chart: height of the high column", high.Height, "100.00%")
	expect.Equal(t, "the chart: height of its alerts", high.AlertHeight, "33.33%")
	expect.Equal(t, "the chart: its text", high.Text, "Wed: 3,000")

	if empty := NewChart("", nil); len(empty.Values) != 3 {
		t.Errorf("an empty chart: %v", empty)
	}
}
