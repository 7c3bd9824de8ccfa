package dbstore_test

import (
	"bytes"
	"errors"
	"maps"
	"testing"
	"time"

	"chancery/audit"
	"chancery/hsmstore/batching"
	"chancery/signing"
)

// A signature is found by its value, and not by one that merely has the same ending.
func TestSignatureEntry(t *testing.T) {
	r := newACMERoom(t)
	if err := r.led.Genesis(t.Context(),
		audit.Genesis{Random: [32]byte{1}, Dev: true, Domain: "d.example", Acts: []string{"x"}}); err != nil {
		t.Fatal(err)
	}

	value := append([]byte("head"), bytes.Repeat([]byte{0xff, 0}, 2000)...)
	leaf, err := r.led.Append(t.Context(), audit.Event(audit.OpConfig, nil),
		signing.PutSignature{ID: [32]byte{1}, Key: "release", Format: "cms", Value: value, At: time.Unix(1790000000, 0)})
	if err != nil {
		t.Fatal(err)
	}
	if at, err := r.store.Signing().SignatureEntry(t.Context(), value); err != nil || at != leaf.Index {
		t.Errorf("%d %v, want %d", at, err, leaf.Index)
	}

	for _, other := range [][]byte{value[1:], value[:40], value[len(value)-32:], {1}, nil} {
		if at, err := r.store.Signing().SignatureEntry(t.Context(), other); !errors.Is(err, audit.ErrNotFound) {
			t.Errorf("%d bytes of another: %d %v", len(other), at, err)
		}
	}

	if made, err := r.store.Signing().Signatures(t.Context(), 0, 5); err != nil || len(made) != 1 || made[0].Key != "release" ||
		made[0].Done != leaf.Index || made[0].Format != "cms" {
		t.Errorf("the list has %+v %v", made, err)
	}
	if made, err := r.store.Signing().Signatures(t.Context(), leaf.Index, 5); err != nil || len(made) != 0 {
		t.Errorf("below the first: %+v %v", made, err)
	}
}

func TestQuotasUsed(t *testing.T) {
	r := newACMERoom(t)
	busy, idle, unused := [32]byte{1}, [32]byte{2}, [32]byte{3}
	before := r.now.Add(-time.Second)
	r.write(nil, batching.Spend{Counter: busy, Uses: 5, At: before})
	r.write(nil, batching.Spend{Counter: busy, Uses: 2, At: r.now})
	r.write(nil, batching.Spend{Counter: idle, Uses: 3, At: before})

	got, err := r.store.Uses().QuotasUsed(t.Context(), [][32]byte{busy, idle, unused}, r.now)
	if err != nil {
		t.Fatal(err)
	}
	if want := (map[[32]byte]batching.Used{busy: {InHour: 2, InAll: 7}, idle: {InAll: 3}}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
