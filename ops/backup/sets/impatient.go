package sets

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// answerTime is longer than the limit of a request to a bucket, which has the better error.
const answerTime = 70 * time.Second

var errNoAnswer = errors.New("it does not answer; a mount may hang")

// withTimeout is a [Place] whose calls end in time. A call to a hung NFS mount cannot be interrupted. It would silently hold up the
// backups to all destinations, and the server's shutdown.
type withTimeout struct {
	place Place
	limit time.Duration

	abandoned atomic.Int32 // calls that are still waiting; no further call joins them
}

// inTime returns the result of a call, or abandons the call.
func inTime[T any](ctx context.Context, p *withTimeout, call func() (T, error)) (T, error) {
	var none T
	if p.abandoned.Load() > 0 {
		return none, errNoAnswer
	}

	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := call()
		done <- result{value, err}
	}()

	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return none, ctx.Err()
	case <-time.After(p.limit):
	}

	p.abandoned.Add(1)
	go func() {
		<-done
		p.abandoned.Add(-1)
	}()
	return none, errNoAnswer
}

// do is [inTime] for a call without a result.
func (p *withTimeout) do(ctx context.Context, call func() error) error {
	_, err := inTime(ctx, p, func() (struct{}, error) { return struct{}{}, call() })
	return err
}

// Put implements [Place]. data must not be changed after an error.
func (p *withTimeout) Put(ctx context.Context, name string, data []byte) error {
	return p.do(ctx, func() error { return p.place.Put(ctx, name, data) })
}

// Get implements [Place].
func (p *withTimeout) Get(ctx context.Context, name string) ([]byte, error) {
	return inTime(ctx, p, func() ([]byte, error) { return p.place.Get(ctx, name) })
}

// List implements [Place].
func (p *withTimeout) List(ctx context.Context, folder string) ([]string, error) {
	return inTime(ctx, p, func() ([]string, error) { return p.place.List(ctx, folder) })
}
