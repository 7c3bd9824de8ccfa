package pgptrailer_test

import (
	"bytes"
	"crypto"
	"slices"
	"testing"

	"chancery/internal/pgptrailer"
	"chancery/test/kit/expect"
)

func message(t testing.TB, data string, tr pgptrailer.Trailer) []byte {
	t.Helper()
	h := tr.Hash.New()
	h.Write([]byte(data))
	state, err := pgptrailer.Save(h)
	if err != nil {
		t.Fatal(err)
	}
	return append(state, tr.Bytes()...)
}

func TestDigest(t *testing.T) {
	data := string(bytes.Repeat([]byte("x"), 200))
	for _, h := range []crypto.Hash{crypto.SHA256, crypto.SHA384, crypto.SHA512} {
		for _, kind := range []byte{pgptrailer.Binary, pgptrailer.Text, pgptrailer.Certification} {
			tr := pgptrailer.Trailer{Type: kind, Algorithm: pgptrailer.RSA, Hash: h, Time: 1}
			whole := h.New()
			whole.Write([]byte(data))
			whole.Write(tr.Bytes())
			digest, of, err := pgptrailer.Digest(message(t, data, tr))
			if err != nil || of != h || !bytes.Equal(digest, whole.Sum(nil)) {
				t.Errorf("Digest with %v and the type %d = %x, %v, %v; want %x", h, kind, digest, of, err, whole.Sum(nil))
			}
		}
	}
}

// Anything that is not a file signature, or says more than a trailer may, is not signed.
func TestAttack_SIG_13_MessageOfAnotherKind(t *testing.T) {
	good := message(t, "data", pgptrailer.Trailer{Algorithm: pgptrailer.ECDSA, Hash: crypto.SHA256})
	const state = 108
	const noState, tooShort, saysMore = "hash state: not SHA-256", "bytes; at least", "only the time, the key's fingerprint"
	for name, c := range map[string]struct {
		change func(b []byte) []byte
		reason string
	}{
		"empty":            {func(b []byte) []byte { return nil }, noState},
		"state alone":      {func(b []byte) []byte { return b[:state] }, tooShort},
		"trailer alone":    {func(b []byte) []byte { return b[state:] }, noState},
		"one byte more":    {func(b []byte) []byte { return append(b, 0) }, saysMore},
		"one byte less":    {func(b []byte) []byte { return b[:len(b)-1] }, tooShort},
		"SHA-1":            {func(b []byte) []byte { b[state+3] = 2; return b }, "hash function 2 is not allowed"},
		"another hash":     {func(b []byte) []byte { b[state+3] = 10; return b }, "but the hash state is SHA-256"},
		"standalone":       {func(b []byte) []byte { b[state+1] = 2; return b }, "type 0x02 is not allowed"},
		"binds a subkey":   {func(b []byte) []byte { b[state+1] = 0x18; return b }, "type 0x18 is not allowed"},
		"version 3":        {func(b []byte) []byte { b[state] = 3; return b }, saysMore},
		"other subpacket":  {func(b []byte) []byte { b[state+7] = 3; return b }, saysMore},
		"wrong length":     {func(b []byte) []byte { b[len(b)-1]++; return b }, saysMore},
		"data in the gap":  {func(b []byte) []byte { b[state-9] = 1; return b }, "extra bytes after the data"},
		"2^63 bytes":       {func(b []byte) []byte { b[state-8] = 0x80; return b }, "bytes were hashed"},
		"magic":            {func(b []byte) []byte { b[3] = 2; return b }, noState},
		"a certificate":    {func(b []byte) []byte { return []byte{0x30, 0x82, 1, 0, 0xa0, 3, 2, 1, 2} }, noState},
		"flags for a file": {func(b []byte) []byte { return slices.Insert(b, len(b)-6, 2, 27, 2) }, saysMore},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := pgptrailer.Digest(c.change(bytes.Clone(good)))
			expect.Error(t, "Digest", err, c.reason)
		})
	}
}

func FuzzDigest(f *testing.F) {
	for _, h := range []crypto.Hash{crypto.SHA256, crypto.SHA384} {
		f.Add(message(f, "data", pgptrailer.Trailer{Algorithm: pgptrailer.ECDSA, Hash: h}))
	}

	f.Fuzz(func(t *testing.T, b []byte) {
		if _, _, err := pgptrailer.Digest(b); err != nil {
			return
		}
		state, tr, err := pgptrailer.Split(b)
		if err != nil || !bytes.Equal(append(bytes.Clone(state), tr.Bytes()...), b) {
			t.Errorf("a message has two forms: %x", b)
		}
	})
}
