package batching

import (
	"context"
	"testing"

	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/internal/storetest"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/test/kit/expect"
)

func TestFullLaneRefusesAUse(t *testing.T) {
	spec := hsmstore.KeySpec{Name: "papers", Purpose: audit.PurposeDigest, Algorithm: "P-256"}
	c, _ := storetest.SimulatedCA(t, spec)
	lane := Lane{Key: c.Key(t, spec.Name), Op: audit.OpDigestBatch}

	// The lane has no goroutine, so its uses stay.
	g := &Batcher{queues: map[Lane]*queue{lane: queueOf(maxWaiting-1, Use{})}}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	for _, want := range []error{context.Canceled, hsmstore.ErrBusy} {
		_, err := g.Do(ctx, lane, Use{Message: keyuse.DigestMessage(make([]byte, 32))})
		expect.ErrorIs(t, "Do", err, want)
	}
}
