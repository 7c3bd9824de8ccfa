//go:build failpoint

package service

import (
	"os"
	"time"
)

// deadline can be shortened in test builds, so that a test need not wait five minutes for an alarm.
func deadline() time.Duration {
	if short, err := time.ParseDuration(os.Getenv("CHANCERY_TEST_SIGNER_DEADLINE")); err == nil {
		return short
	}
	return 5 * time.Minute
}
