package ca

import (
	"maps"
	"sync"
)

// Issuance is a kind of certificate that is counted.
type Issuance struct{ Issuer, Profile string }

// tally counts the certificates that this process has issued.
type tally struct {
	mu     sync.Mutex
	counts map[Issuance]uint64
}

func (t *tally) add(of Issuance) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[Issuance]uint64{}
	}
	t.counts[of]++
}

// Issued returns how many certificates this process has issued.
func (a *Authority) Issued() map[Issuance]uint64 {
	a.issued.mu.Lock()
	defer a.issued.mu.Unlock()
	return maps.Clone(a.issued.counts)
}
