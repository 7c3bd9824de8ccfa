// Package pause waits in a way that a context can end.
package pause

import (
	"context"
	"time"
)

// For waits for a duration. If ctx is done first, it returns its error.
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
