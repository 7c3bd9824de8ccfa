package signer

import (
	"testing"
	"time"
)

func TestPoolTellsDistanceFromSaturation(t *testing.T) {
	for _, c := range []struct {
		name      string
		others    int // requests that are in the module meanwhile
		saturated bool
	}{
		{"slower even alone", 0, false},
		{"slower behind others", 3, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			var p pool
			var key workerKey
			p.observe(&key, time.Millisecond, true)

			for range c.others {
				p.enter()
			}
			for range 20 {
				first := p.enter()
				p.observe(&key, 10*time.Millisecond, first)
				p.leave()
			}

			if saturated := p.slowdown > saturatedSlowdown; saturated != c.saturated {
				t.Errorf("saturated = %v at a slowdown of %.1f, want %v", saturated, p.slowdown, c.saturated)
			}
		})
	}
}
