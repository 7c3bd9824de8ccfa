package envelope_test

import (
	"bytes"
	"encoding/hex"
	"slices"
	"testing"

	"chancery/kms/envelope"
	"chancery/test/kit/expect"
)

var key = make([]byte, 32)

func encrypt(t testing.TB, content []byte) []byte {
	var out bytes.Buffer
	if err := envelope.Encrypt(&out, bytes.NewReader(content), envelope.Header{Key: []byte("k")}, key); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func open(encrypted []byte) ([]byte, error) {
	var out bytes.Buffer
	err := envelope.Open(&out, bytes.NewReader(encrypted), func(envelope.Header) ([]byte, error) { return key, nil })
	return out.Bytes(), err
}

const head = "chancery-sealed/v1\n{\"key\":\"aw==\"}\n"

func TestFormat(t *testing.T) {
	body, _ := bytes.CutPrefix(encrypt(t, []byte("hi")), []byte(head))
	expect.Equal(t, "what follows the header", hex.EncodeToString(body), "41a8ba26d870f474585a07999fa7ded4b4c2")
}

func TestChunks(t *testing.T) {
	const chunk, first, second = 64 << 10, len(head) + 64<<10 + 16, len(head) + 128<<10 + 32
	var encrypted []byte
	for _, size := range []int{0, chunk - 1, chunk, chunk + 1, 2 * chunk} {
		content := bytes.Repeat([]byte{7}, size)
		encrypted = encrypt(t, content)
		if got, err := open(encrypted); err != nil || !bytes.Equal(got, content) {
			t.Errorf("opening %d bytes = %v, want the content as it was", size, err)
		}
	}

	for name, changed := range map[string][]byte{
		"cut after a chunk": encrypted[:second],
		"extended":          slices.Concat(encrypted, []byte{0}),
		"reordered":         slices.Concat([]byte(head), encrypted[first:second], encrypted[len(head):first], encrypted[second:]),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := open(changed)
			expect.ErrorIs(t, "open", err, envelope.ErrDamaged)
		})
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(encrypt(f, []byte("hi")))
	f.Fuzz(func(t *testing.T, encrypted []byte) {
		if got, err := open(encrypted); err == nil && string(got) != "hi" {
			t.Errorf("it opens as %q", got)
		}
	})
}
