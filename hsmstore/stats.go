package hsmstore

import (
	"time"
)

// Stats is a snapshot of the cluster's counters since the start of the server.
type Stats struct {
	HSMs      []HSMSnapshot
	Failovers uint64        // attempts that failed or were too slow
	Waiting   map[Class]int // operations that wait for a slot, by class
	Running   int           // signatures in progress
	Findings  int           // of the last check of keys; see [Drift]
}

// HSMSnapshot is an HSM with its counters.
type HSMSnapshot struct {
	HSMStatus
	HSMStats
}

// Stats takes a snapshot.
func (s *Store) Stats() Stats {
	out := Stats{Failovers: s.signingPath.failovers.Load(), Waiting: map[Class]int{}}
	waiting, running := s.cluster.queue.Depth()
	out.Running = running

	for c, n := range waiting {
		out.Waiting[Class(c)] = n
	}
	for _, m := range s.cluster.list() {
		out.HSMs = append(out.HSMs, HSMSnapshot{HSMStatus: m.publicStatus(), HSMStats: m.stats.Snapshot()})
	}
	if d, ok := s.Drift.LastDrift(); ok {
		out.Findings = len(d.Findings)
	}

	return out
}

// LastOverload returns when [Key.CheckLoad] last found the HSMs at their limit, or zero if it never has.
func (s *Store) LastOverload() time.Time {
	if at := s.signingPath.lastOverload.Load(); at != nil {
		return *at
	}
	return time.Time{}
}
