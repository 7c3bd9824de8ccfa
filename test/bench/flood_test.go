package bench

import (
	"net/http"
	"sync"
	"time"

	"chancery/test/kit/site"
)

// flood sends requests at a fixed rate, whatever becomes of the earlier requests.
type flood struct {
	ended   chan struct{}
	running sync.WaitGroup

	mu              sync.Mutex
	issued, refused []time.Duration
	refusal         error // the latest
	err             error // of an answer that is neither
}

// certificateRequest always sends the same CSR, so that the client needs little of the processor.
func certificateRequest(s *site.Site, client *http.Client) func() (status int, err error) {
	token := s.Token()
	body := members{"csr": must1(site.NewCSR(newHostName())), "profile": "tls-server"}
	return func() (int, error) { return s.API(client, token, "POST", "/api/v1/certificates", body, nil) }
}

func startFlood(perSecond int, request func() (status int, err error)) *flood {
	f := &flood{ended: make(chan struct{})}
	ask := func() {
		began := time.Now()
		status, err := request()
		f.note(status, err, time.Since(began))
	}

	ask()
	f.running.Go(func() {
		for next := time.Now(); ; next = next.Add(time.Second / time.Duration(perSecond)) {
			select {
			case <-f.ended:
				return
			case <-time.After(time.Until(next)):
				f.running.Go(ask)
			}
		}
	})
	return f
}

func (f *flood) note(status int, err error, took time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()

	switch {
	case err == nil:
		f.issued = append(f.issued, took)
	case status == http.StatusServiceUnavailable, status == http.StatusTooManyRequests:
		f.refused = append(f.refused, took)
		f.refusal = err
	default:
		f.err = err
	}
}

func (f *flood) lastRefusal() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.refusal
}

// forget returns the times of the answers since its last call.
func (f *flood) forget() (issued, refused []time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()

	issued, refused = f.issued, f.refused
	f.issued, f.refused = nil, nil
	return issued, refused
}

func (f *flood) stop() error {
	close(f.ended)
	f.running.Wait()
	return f.err
}
