package hsmstore

import (
	"errors"
	"maps"
	"sync"
	"time"

	"chancery/audit"
	"chancery/hsmstore/internal/process"
)

// Buckets are the upper bounds of the latency histogram of [HSMStats].
var Buckets = [...]time.Duration{
	100 * time.Microsecond, 250 * time.Microsecond, 500 * time.Microsecond, time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond,
	10 * time.Millisecond, 25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	500 * time.Millisecond, time.Second, 5 * time.Second,
}

// Use is one kind of use of an HSM.
type Use struct {
	Purpose   audit.Purpose
	Mechanism string // CKM_…
}

// HSMStats has the counters of one HSM since the start of the server.
type HSMStats struct {
	Signatures map[Use]uint64
	Latency    [len(Buckets) + 1]uint64 // signatures by time, request to answer; the last is beyond all Buckets
	Sum        time.Duration
	Failures   uint64 // attempts that gave no signature
	Deadlines  uint64 // how many of these failures were timeouts
}

// Count returns how many signatures were verified.
func (s *HSMStats) Count() (n uint64) {
	for _, c := range s.Latency {
		n += c
	}
	return n
}

// After returns what was counted since an earlier snapshot, except for Signatures.
func (s *HSMStats) After(before *HSMStats) (out HSMStats) {
	for i := range s.Latency {
		out.Latency[i] = s.Latency[i] - before.Latency[i]
	}
	out.Sum = s.Sum - before.Sum
	out.Failures = s.Failures - before.Failures
	out.Deadlines = s.Deadlines - before.Deadlines
	return out
}

// Quantile returns the time within which a share of the signatures was made, 0 < share < 1. It is interpolated linearly
// within a bucket, and capped at the last of [Buckets]. Without signatures it is 0.
func (s *HSMStats) Quantile(share float64) time.Duration {
	want := share * float64(s.Count())
	if want == 0 {
		return 0
	}

	below := 0.0
	low := time.Duration(0)
	for i, high := range Buckets {
		in := float64(s.Latency[i])
		if below+in >= want {
			return low + time.Duration(float64(high-low)*(want-below)/in)
		}
		below += in
		low = high
	}

	return low
}

// signatureCounter counts for one HSM. The zero value is ready, and safe for concurrent use.
type signatureCounter struct {
	mu    sync.Mutex
	soFar HSMStats
}

// Signed counts a verified signature that took the time d.
func (c *signatureCounter) Signed(use Use, d time.Duration) {
	i := 0
	for i < len(Buckets) && d > Buckets[i] {
		i++
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	if c.soFar.Signatures == nil {
		c.soFar.Signatures = map[Use]uint64{}
	}
	c.soFar.Signatures[use]++
	c.soFar.Latency[i]++
	c.soFar.Sum += d
}

// Failed counts an attempt that gave no signature.
func (c *signatureCounter) Failed(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.soFar.Failures++
	if errors.Is(err, process.ErrDeadline) {
		c.soFar.Deadlines++
	}
}

// Snapshot returns a copy of the counters.
func (c *signatureCounter) Snapshot() HSMStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := c.soFar
	out.Signatures = maps.Clone(out.Signatures)
	return out
}
