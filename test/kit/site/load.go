package site

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"chancery/test/kit/await"
)

// Load issues and revokes certificates from several clients until it is stopped,
// and remembers what the server acknowledged.
type Load struct {
	s    *Site
	stop context.CancelFunc
	wg   sync.WaitGroup

	Mu      sync.Mutex
	Issued  []string
	Revoked []string
	Errors  []error
	served  []atomic.Int64 // certificates by client
	started chan struct{}  // closed with the first acknowledged certificate
	once    sync.Once
}

func (s *Site) Load(clients int) *Load {
	s.T.Helper()

	ctx, stop := context.WithCancel(context.Background())
	l := &Load{s: s, stop: stop, served: make([]atomic.Int64, clients), started: make(chan struct{})}
	s.T.Cleanup(l.End) // after a failure it would starve all later tests

	client, token := s.Client(), s.Token()
	for i := range clients {
		l.wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				c, err := s.Issue(client, token, fmt.Sprintf("c%d-%d.example.lab", i, n))
				l.note(&l.Issued, c.Serial, err)
				if err != nil {
					time.Sleep(20 * time.Millisecond) // leaves the cores to whatever has to come back
					continue
				}
				if l.served[i].Add(1); n%5 != 0 {
					continue
				}

				_, err = s.API(client, token, "POST", "/api/v1/certificates/"+c.Serial+"/revoke",
					map[string]string{"reason": "superseded"}, nil)
				l.note(&l.Revoked, c.Serial, err)
			}
		})
	}

	return l
}

func (l *Load) note(list *[]string, serial string, err error) {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if err != nil {
		if len(l.Errors) < 100 {
			l.Errors = append(l.Errors, err)
		}
		return
	}
	*list = append(*list, serial)
	l.once.Do(func() { close(l.started) })
}

// Begun waits for the first acknowledged certificate.
func (l *Load) Begun() {
	l.s.T.Helper()

	await.Until(l.s.T, "a certificate is issued", func() bool {
		select {
		case <-l.started:
			return true
		default:
		}

		// On a loaded machine, hundreds of clients do not all finish their first handshake in time. They try again.
		if errs := slices.DeleteFunc(l.Failed(), func(err error) bool { return errors.As(err, new(*url.Error)) }); len(errs) >= 100 {
			l.s.T.Fatalf("each request fails: %v", errs[0])
		}

		return false
	})
}

// AllServed waits until each client has got a certificate that it asked for from now on.
func (l *Load) AllServed() {
	l.s.T.Helper()
	for i := range l.served {
		before := l.served[i].Load()
		await.Until(l.s.T, "each client is served", func() bool { return l.served[i].Load() > before+1 })
	}
}

func (l *Load) End() {
	l.stop()
	l.wg.Wait()
}

func (l *Load) Snapshot() []string {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return l.Issued
}

// Concurrently has callers share n calls, and returns how long each took, sorted.
func Concurrently(callers, n int, call func() error) ([]time.Duration, error) {
	var next atomic.Int64
	var g errgroup.Group
	times := make([]time.Duration, n)
	for range callers {
		g.Go(func() error {
			for i := next.Add(1); i <= int64(n); i = next.Add(1) {
				began := time.Now()
				if err := call(); err != nil {
					return err
				}
				times[i-1] = time.Since(began)
			}
			return nil
		})
	}

	err := g.Wait()
	slices.Sort(times)
	return times, err
}

func (l *Load) Failed() []error {
	l.Mu.Lock()
	defer l.Mu.Unlock()
	return slices.Clone(l.Errors)
}
