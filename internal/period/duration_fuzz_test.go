package period_test

import (
	"testing"

	"chancery/internal/period"
	"chancery/test/kit/expect"
)

func FuzzDuration(f *testing.F) {
	for _, seed := range []string{"90d", "1y6h", "0s", "100y1s", "4294967295s"} {
		f.Add(seed)
	}

	f.Fuzz(func(t *testing.T, text string) {
		d, err := period.Parse(text)
		if err != nil {
			return
		}

		again, err := period.Parse(d.String())
		expect.Outcome(t, "Parse of "+d.String(), err, "")
		expect.Equal(t, "the duration "+text+", written and read", again, d)
	})
}
