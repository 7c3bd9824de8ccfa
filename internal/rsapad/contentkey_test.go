package rsapad

import (
	"bytes"
	"crypto"
	"slices"
	"testing"
)

func TestContentKeyShowsNothingOfAnotherBlock(t *testing.T) {
	key := []byte("0123456789abcdef")
	good := slices.Concat([]byte{0, 2}, bytes.Repeat([]byte{7}, 256-3-len(key)), []byte{0}, key)
	if got := ContentKey(good, 0, len(key)); !bytes.Equal(got, key) {
		t.Errorf("ContentKey of a good block = %x, want %x", got, key)
	}

	signature := slices.Concat([]byte{0, 1}, good[2:])
	others := [][]byte{ContentKey(signature, 0, 16), ContentKey(good, 0, 8), ContentKey(good, 0, 32), ContentKey(good, crypto.SHA1, 16)}
	for i, got := range others {
		if bytes.Contains(good, got[len(got)-4:]) || i > 0 && bytes.Equal(got[:4], others[i-1][:4]) {
			t.Errorf("answer %d is %x, want nothing of the block or of the previous answer in it", i, got)
		}
	}

	if !bytes.Equal(ContentKey(signature, 0, 16), others[0]) {
		t.Error("asking twice tells a wrong block from a right one")
	}
}
