package dbstore_test

import (
	"testing"

	"chancery/audit"
)

// Events come newest first, without the uses of keys between them.
func TestEvents(t *testing.T) {
	r := newACMERoom(t)
	ctx := t.Context()
	if err := r.led.Genesis(ctx, audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	var want []uint64
	for range 3 {
		if _, err := r.led.Begin(ctx, audit.Intent{Op: audit.OpCMS, Purpose: audit.PurposeDocument, MaxAttempts: 1}); err != nil {
			t.Fatal(err)
		}
		a, err := r.led.Append(ctx, audit.Event(audit.OpConfig, nil))
		if err != nil {
			t.Fatal(err)
		}
		want = append([]uint64{a.Index}, want...)
	}

	for below, rest := range map[uint64][]uint64{audit.NoIndex >> 1: want[:2], want[0]: want[1:], want[2]: nil} {
		got, err := r.store.Events(ctx, below, 2)
		if err != nil || len(got) != len(rest) {
			t.Fatalf("below %d: %d events, want %d, %v", below, len(got), len(rest), err)
		}
		for i, l := range got {
			if leaf, err := audit.DecodeLeaf(l.Bytes); err != nil || l.Index != rest[i] || leaf.Op != audit.OpConfig {
				t.Errorf("below %d: entry %d, want %d, %v", below, l.Index, rest[i], err)
			}
		}
	}
}
