package agent_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"chancery/signing/agent"
)

// Each caller gets the answer to its own digest, however the digests were grouped, and those beyond a quota get the refusal.
func TestGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		var sizes []int
		quota, refused := 40, 0
		g := agent.Groups{Send: func(_ context.Context, digests [][]byte) ([][]byte, error) {
			time.Sleep(time.Millisecond)
			mu.Lock()
			defer mu.Unlock()
			n := min(quota, len(digests))
			if sizes, quota = append(sizes, len(digests)), quota-n; n == 0 {
				return nil, agent.ErrRefused
			}
			return digests[:n], nil
		}}

		var callers sync.WaitGroup
		for i := range byte(50) {
			callers.Go(func() {
				got, err := g.Sign(t.Context(), []byte{i})
				mu.Lock()
				defer mu.Unlock()
				if errors.Is(err, agent.ErrRefused) {
					refused++
				} else if !slices.Equal(got, []byte{i}) {
					t.Errorf("caller %d got %v: %v", i, got, err)
				}
			})
			synctest.Wait()
		}

		callers.Wait()
		if !slices.Equal(sizes[:3], []int{1, 32, 17}) || refused != 10 {
			t.Errorf("requests of %v digests; %d callers were refused", sizes, refused)
		}
	})
}

func TestSlowGroupIsOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := agent.Groups{Send: func(_ context.Context, digests [][]byte) ([][]byte, error) {
			time.Sleep(time.Duration(digests[0][0]) * time.Second)
			return digests, nil
		}}
		var callers sync.WaitGroup
		for _, seconds := range []byte{9, 0} {
			callers.Go(func() {
				began := time.Now()
				if _, err := g.Sign(t.Context(), []byte{seconds}); err != nil || time.Since(began).Seconds() > float64(seconds)+0.1 {
					t.Errorf("a request of %d s took %v: %v", seconds, time.Since(began), err)
				}
			})
			synctest.Wait()
		}
		callers.Wait()
	})
}
