package agent_test

import (
	"context"
	"crypto"
	"crypto/rsa"
	"testing"

	"chancery/signing/agent"
)

func (s *software) Decrypt(_ context.Context, _ string, ciphertext []byte, oaep *rsa.OAEPOptions) ([]byte, error) {
	if s.calls++; oaep == nil || oaep.Hash != crypto.SHA256 || oaep.MGFHash != crypto.SHA1 || string(oaep.Label) != "l" {
		return nil, agent.ErrCiphertext
	}
	return ciphertext[:20], nil
}

func TestDecrypt(t *testing.T) {
	oaep := join(u64(0x250), u64(1), u64(1), u32(1), []byte("l"))
	begin := func(key uint64, mechanism ...[]byte) []byte {
		return frame(33, "uMu", u64(1), join(mechanism...), handle(key))
	}

	decrypt := func(room uint32) []byte {
		return frame(34, "uayfy", u64(1), []byte{1}, u32(256), make([]byte, 256), u32(room))
	}
	for name, x := range map[string]struct {
		uid, size, calls int
		code             uint64
		sent             []byte
	}{
		"asked three times": {1000, 20, 1, 0, join(begin(3, u32(9), oaep), decrypt(0), decrypt(5), decrypt(20))},
		"newer p11-kit":     {1000, 20, 1, 0, join(begin(3, u32(9), []byte{1}, oaep), decrypt(256))},
		"invalid":           {1000, 0, 1, 0x40, join(begin(3, u32(1)), decrypt(256))},
		"somebody else":     {1001, 0, 0, 0x101, join(begin(3, u32(9), oaep), decrypt(256))},
		"short parameters":  {1000, 0, 0, 0x71, begin(3, u32(9), oaep[:9])},
		"bare RSA":          {1000, 0, 0, 0x70, begin(3, u32(3))},
		"a signing key":     {1000, 0, 0, 0x60, begin(5, u32(9), oaep)},
		"signing with it":   {1000, 0, 0, 0x60, signInit(3, mechanismRSA)},
	} {
		a, s := newAgent(t, "1000=rsa,pss")
		a.Decrypter, a.Keys[1].Decrypts = s, true
		got, err := a.Talk(t.Context(), x.uid, join(hello, session, x.sent))
		if size, code := answer(got); err != nil || size != x.size || code != x.code || s.calls != x.calls {
			t.Errorf("%s: %d bytes, code %#x, %d uses, %v", name, size, code, s.calls, err)
		}
	}
}
