package ber_test

import (
	"bytes"
	"testing"

	"chancery/internal/ber"
	"chancery/test/kit/expect"
)

// What comes out is DER, so a second pass changes nothing.
func FuzzToDER(f *testing.F) {
	f.Add([]byte{0x30, 0x80, 0x24, 0x80, 0x04, 0x01, 'a', 0x04, 0x81, 0x01, 'b', 0, 0, 0, 0, 0xff})
	f.Add([]byte{0x30, 0x03, 0x02, 0x01, 0x01})
	f.Add(bytes.Repeat([]byte{0x30, 0x80}, 50))

	f.Fuzz(func(t *testing.T, in []byte) {
		der, rest, err := ber.ToDER(in)
		if err != nil {
			return
		}
		if !bytes.HasSuffix(in, rest) {
			t.Errorf("the rest of %x is %x, want its end", in, rest)
		}

		again, rest, err := ber.ToDER(der)
		expect.Outcome(t, "ToDER of its own result", err, "")
		expect.Equal(t, "the second result", again, der)
		expect.Equal(t, "the length of its rest", len(rest), 0)
	})
}
