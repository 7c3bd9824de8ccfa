package period_test

import (
	"testing"

	"chancery/internal/period"
)

func TestDurationsInWords(t *testing.T) {
	for text, want := range map[string]string{
		"7 days": "7d", "1 Day": "1d", "2weeks": "14d", "36 hours": "1d12h", "1 year": "1y", "90d": "90d", "30s": "30s", "1y6h": "1y6h",
		"7日": "7d", "7日間": "7d", "12時間": "12h", "2週間": "14d",
		"3 months": "", "101 years": "", "999999999 years": "", "days": "", "-1 day": "", "7": "",
	} {
		got, err := period.ParseWords(text)
		if (err != nil) != (want == "") || err == nil && got.String() != want {
			t.Errorf("ParseWords(%q) = %v, %v; want %q", text, got, err, want)
		}
	}
}
