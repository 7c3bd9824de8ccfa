// Package period reads and writes spans of time as users write them in policies.
package period

import (
	"encoding/json/v2"
	"fmt"
	"strconv"
	"strings"
	"time"

	"chancery/internal/phrase"
	"chancery/internal/refusal"
)

// Duration is a span of whole seconds that users write as "90d", "12h" or "1y6h": years of 365 days, days, hours, minutes, seconds, largest
// first, each once.
type Duration time.Duration

// durationUnits, largest first.
var durationUnits = []struct {
	name byte
	unit time.Duration
}{{'y', 365 * day}, {'d', day}, {'h', time.Hour}, {'m', time.Minute}, {'s', time.Second}}

// maxDuration keeps sums of times within what a certificate can encode.
const maxDuration = 100 * 365 * day

// Parse reads what [Duration.String] writes.
func Parse(s string) (Duration, error) {
	bad := phrase.Errorf("%q is not a duration; use e.g. 90d, 12h or 1y6h (units y, d, h, m, s, largest first, at most 100y)",
		refusal.Clip(s))
	var sum time.Duration
	rest := s
	for _, u := range durationUnits {
		i := strings.IndexByte(rest, u.name)
		if i < 0 {
			continue
		}

		n, err := strconv.ParseUint(rest[:i], 10, 32)
		if err != nil || time.Duration(n) > maxDuration/u.unit {
			return 0, bad
		}
		sum += time.Duration(n) * u.unit
		rest = rest[i+1:]
	}

	if rest != "" || s == "" || sum > maxDuration {
		return 0, bad
	}

	return Duration(sum), nil
}

// Std returns the same span for package time.
func (d Duration) Std() time.Duration { return time.Duration(d) }

func (d Duration) String() string {
	if d == 0 {
		return "0s"
	}

	var b strings.Builder
	rest := time.Duration(d)
	for _, u := range durationUnits {
		if n := rest / u.unit; n > 0 {
			fmt.Fprintf(&b, "%d%c", n, u.name)
			rest -= n * u.unit
		}
	}

	return b.String()
}

// MarshalText implements [encoding.TextMarshaler].
func (d Duration) MarshalText() ([]byte, error) { return []byte(d.String()), nil }

// UnmarshalText implements [encoding.TextUnmarshaler].
func (d *Duration) UnmarshalText(text []byte) (err error) {
	*d, err = Parse(string(text))
	return err
}

// UnmarshalJSON says what is expected of a number too, which other products read as seconds.
func (d *Duration) UnmarshalJSON(b []byte) error {
	text := string(b)
	if text == "null" {
		*d = 0
		return nil
	}
	_ = json.Unmarshal(b, &text) // what is not a string is refused as it was written
	return d.UnmarshalText([]byte(text))
}

const day = 24 * time.Hour
