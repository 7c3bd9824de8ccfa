package revocation

import (
	"testing"
	"time"

	"chancery/test/kit/expect"
)

func TestNextUpdateStaysWithinTheSigningLimitOfASlowClock(t *testing.T) {
	const validity = 24 * time.Hour
	this := time.Date(2027, time.January, 10, 12, 0, 0, 0, time.UTC)

	for _, c := range []struct {
		name         string
		behind, want time.Duration // want counts from thisUpdate
	}{
		{"a correct clock", -5 * time.Minute, validity},
		{"an hour slow", time.Hour, 23 * time.Hour},
		{"a quarter of the validity slow", 6 * time.Hour, 18 * time.Hour},
		{"too slow to renew a shorter CRL", 6*time.Hour + time.Second, validity},
	} {
		expect.Equal(t, "nextUpdate with "+c.name, nextUpdate(this, this.Add(-c.behind), validity).Sub(this), c.want)
	}
}
