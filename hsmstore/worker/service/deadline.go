//go:build !failpoint

package service

import "time"

// deadline is how long a use of a key may wait for the server to show its entry. An honest server does so within a second.
func deadline() time.Duration { return 5 * time.Minute }
