package server

import (
	"fmt"
	"testing"
	"time"

	"chancery/test/kit/expect"
)

func TestRestBetweenChecksOfTables(t *testing.T) {
	const second = time.Second
	for _, c := range []struct{ sweep, took, protected, tagged time.Duration }{
		{sweep: 5 * second, took: time.Millisecond, protected: 5 * second, tagged: 15 * second},
		{sweep: time.Minute, took: time.Millisecond, protected: time.Minute, tagged: time.Minute},
		{sweep: 5 * second, took: 2 * second, protected: 40 * second, tagged: 100 * second},
		{sweep: 5 * second, took: 20 * second, protected: 80 * second, tagged: 1000 * second},
	} {
		w := &tableWatch{every: c.sweep}
		when := fmt.Sprintf("after a round of %v, with a sweep of %v", c.took, c.sweep)
		expect.Equal(t, "the rest of the protected tables "+when, w.restAfterProtected(c.took), c.protected)
		expect.Equal(t, "the rest of the large tables "+when, w.restAfterTagged(c.took), c.tagged)
	}
}
