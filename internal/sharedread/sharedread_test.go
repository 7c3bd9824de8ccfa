package sharedread

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"chancery/test/kit/expect"
)

func TestWhichReadsAreShared(t *testing.T) {
	for name, c := range map[string]struct {
		takes time.Duration
		err   error
		reads int32
	}{
		"the next read serves all that waited": {takes: time.Millisecond, reads: 2},
		"a failure serves nobody":              {takes: time.Millisecond, err: io.EOF, reads: 5},
		"a slow one is shared too":             {takes: 150 * time.Millisecond, reads: 3},
		"nobody waits for one that hangs":      {takes: time.Hour, reads: 5},
	} {
		synctest.Test(t, func(t *testing.T) {
			var reads atomic.Int32
			read := func() error {
				reads.Add(1)
				<-time.After(c.takes)
				return c.err
			}

			shared := New()
			var callers sync.WaitGroup
			for range 5 {
				callers.Go(func() { expect.ErrorIs(t, name, shared.Do(t.Context(), read), c.err) })
				synctest.Wait()
			}

			callers.Wait()
			expect.Equal(t, name+": the reads", reads.Load(), c.reads)
		})
	}
}

func TestOneReadServesAWholeRequest(t *testing.T) {
	reads := 0
	shared := New()
	do := func(ctx context.Context, result error) {
		_ = shared.Do(ctx, func() error {
			reads++
			return result
		})
	}

	do(t.Context(), nil)
	request := AsOfNow(t.Context())
	do(request, io.EOF)
	expect.Equal(t, "the reads after one from before the request", reads, 2)

	do(request, nil)
	expect.Equal(t, "the reads after a failure", reads, 3)

	do(request, nil)
	expect.Equal(t, "the reads after a success", reads, 3)

	do(AsOfNow(request), nil)
	expect.Equal(t, "the reads after a later request", reads, 4)
}
