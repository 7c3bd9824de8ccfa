package certprofile

import (
	"time"

	"chancery/internal/period"
)

// Duration is a span of time in a profile.
type Duration = period.Duration

// ParseDuration reads a [Duration], such as 90d.
func ParseDuration(s string) (Duration, error) { return period.Parse(s) }

const day = 24 * time.Hour
