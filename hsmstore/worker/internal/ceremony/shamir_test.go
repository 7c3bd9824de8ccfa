package ceremony

import (
	"bytes"
	"testing"

	"chancery/test/kit/expect"
)

// A share has one encoding, so that nobody can hand in the same share twice.
func FuzzShare(f *testing.F) {
	f.Add(bytes.Repeat([]byte{1}, 1+scalarSize))
	f.Add(bytes.Repeat([]byte{0xff}, 1+scalarSize))
	f.Add(make([]byte, 1+scalarSize))

	f.Fuzz(func(t *testing.T, b []byte) {
		share, err := decodeShare(b)
		if err != nil {
			return
		}

		again, err := encodeShare(int(b[0]), share.Value)
		expect.Outcome(t, "encodeShare", err, "")
		expect.Equal(t, "the share, encoded again", again, b)
		expect.Equal(t, "it is the secret itself", share.ID.IsZero(), false)
	})
}
