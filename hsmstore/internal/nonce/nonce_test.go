package nonce

import (
	"encoding/binary"
	"testing"

	"chancery/test/kit/expect"
)

func numbered(n int) (value [32]byte) {
	binary.BigEndian.PutUint32(value[:], uint32(n))
	return value
}

func TestNonceMayRecurOnlyForItsMessage(t *testing.T) {
	var recent Recent
	r := numbered(1)

	expect.ErrorIs(t, "the first use", recent.Check(r, numbered(10)), nil)
	expect.ErrorIs(t, "the same message", recent.Check(r, numbered(10)), nil)
	expect.ErrorIs(t, "another message", recent.Check(r, numbered(11)), ErrReused)
}

func TestOnlyTheOldestNonceIsForgotten(t *testing.T) {
	var recent Recent
	for n := range maxRecent + 1 {
		expect.ErrorIs(t, "a new nonce", recent.Check(numbered(n), numbered(0)), nil)
	}

	expect.ErrorIs(t, "the second nonce for another message", recent.Check(numbered(1), numbered(1)), ErrReused)
	expect.ErrorIs(t, "the first nonce for another message", recent.Check(numbered(0), numbered(1)), nil)
}
