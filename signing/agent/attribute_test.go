package agent_test

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/rsa"
	"encoding/binary"
	"testing"
)

// asked is what a program gets for one attribute: its length, its value and the code of the call.
type asked struct {
	valid  bool
	length uint32
	value  []byte // wire encoding
	code   uint64
}

// ask asks for an attribute of an object, with room for its value.
func ask(t *testing.T, object uint64, attribute, room uint32) (a asked) {
	t.Helper()

	signer, _ := newAgent(t, "1000=ec,rsa")
	got, err := signer.Talk(t.Context(), 1000,
		join(hello, session, frame(24, "uufA", u64(1), handle(object), u32(1), u32(attribute), u32(room))))
	if err != nil {
		t.Fatal(err)
	}

	at := bytes.LastIndex(got, join([]byte("aAu"), u32(1), u32(attribute)))
	if at < 0 {
		t.Fatalf("object %d, attribute %#x: %x", object, attribute, got)
	}

	rest := got[at+11:]
	a.code = binary.BigEndian.Uint64(rest[len(rest)-8:])
	if a.valid = rest[0] == 1; a.valid {
		a.length, a.value = binary.BigEndian.Uint32(rest[1:]), rest[5:len(rest)-8]
	}

	return a
}

// Attributes are those of PKCS #11 to the last byte: programs take a longer modulus for another number, and a point without
// its OCTET STRING for none.
func TestAttributes(t *testing.T) {
	ec, rs := keys()
	public := rs.Public().(*rsa.PublicKey)
	raw, err := ec.Public().(*ecdsa.PublicKey).Bytes()
	if err != nil {
		t.Fatal(err)
	}

	point := append([]byte{4, 65}, raw...)
	octets := func(b []byte) []byte { return join(u32(uint32(len(b))), b) }
	for name, x := range map[string]struct {
		object    uint64
		attribute uint32
		length    uint32
		value     []byte
	}{
		"class":                   {1, 0x0, 8, u64(3)},
		"label":                   {1, 0x3, 2, octets([]byte("ec"))},
		"point of the public key": {2, 0x181, 67, octets(point)},
		"curve":                   {1, 0x180, 10, octets([]byte{6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7})},
		"modulus":                 {4, 0x120, 256, octets(public.N.Bytes())},
		"bits of the modulus":     {4, 0x121, 8, u64(2048)},
		"exponent":                {3, 0x122, 3, octets([]byte{1, 0, 1})},
		"sensitive":               {3, 0x103, 1, []byte{1}},
		"extractable":             {3, 0x162, 1, []byte{0}},
	} {
		for _, room := range []uint32{0, x.length, 4096} {
			if got := ask(t, x.object, x.attribute, room); !got.valid || got.length != x.length ||
				!bytes.Equal(got.value, x.value) || got.code != 0 {
				t.Errorf("%s, with room for %d: %+v, want %d bytes %x", name, room, got, x.length, x.value)
			}
		}
		if got := ask(t, x.object, x.attribute, x.length-1); x.length > 1 && (got.valid || got.code != 0x150) {
			t.Errorf("%s, with too little room: %+v", name, got)
		}
	}

	if got := ask(t, 3, 0x123, 4096); got.valid || got.code != 0x11 {
		t.Errorf("a private exponent: %+v", got)
	}
	if got := ask(t, 3, 0x181, 4096); got.valid || got.code != 0x12 {
		t.Errorf("the point of an RSA key: %+v", got)
	}
}

// A request for the same attribute many times gets a refusal, and not an answer many times as long as it is.
func TestManyAttributes(t *testing.T) {
	signer, _ := newAgent(t, "1000=ec,rsa")
	for n, code := range map[int]uint64{256: 0, 257: 7, 100_000: 7} {
		sent := join(hello, session, frame(24, "uufA", u64(1), handle(4), u32(uint32(n)), bytes.Repeat(join(u32(0x120), u32(0)), n)))
		got, err := signer.Talk(t.Context(), 1000, sent)
		if err != nil {
			t.Fatal(err)
		}
		if _, c := answer(got); c != code || code != 0 && len(got) > 100 {
			t.Errorf("%d attributes: %d bytes with code %#x, want %#x", n, len(got), c, code)
		}
	}
}
