package lock

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/md5"
	"crypto/rc4"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/binary"
	"slices"
)

// padding pads passwords (ISO 32000-1 §7.6.3.3, Algorithm 2). A document without a password uses only the padding.
const padding = "\x28\xbf\x4e\x5e\x4e\x75\x8a\x41\x64\x00\x4e\x56\xff\xfa\x01\x08" +
	"\x2e\x2e\x00\xb6\xd0\x68\x3e\x80\x2f\x0c\xa9\xfe\x64\x53\x69\x7a"

// Key decrypts and encrypts a document's content.
type Key struct{ key []byte }

// Open finds the key of a document that needs no password. Errors: ErrPassword, ErrBroken.
func Open(d Dictionary) (*Key, error) {
	if d.Revision >= 5 {
		return openLong(d)
	}
	if len(d.Owner) < 32 || len(d.User) < 32 || d.Bytes < 5 || d.Bytes > 16 {
		return nil, ErrBroken
	}

	key := shortKey(d)
	if !bytes.HasPrefix(d.User, proof(d, key)) {
		return nil, ErrPassword
	}

	return &Key{key}, nil
}

// shortKey is Algorithm 2.
func shortKey(d Dictionary) []byte {
	h := md5.New()
	h.Write([]byte(padding))
	h.Write(d.Owner[:32])
	h.Write(binary.LittleEndian.AppendUint32(nil, uint32(d.Allowed)))
	h.Write(d.ID)
	if d.Revision >= 4 && !d.Metadata {
		h.Write([]byte("\xff\xff\xff\xff"))
	}

	key := h.Sum(nil)[:d.Bytes]
	if d.Revision >= 3 {
		for range 50 {
			sum := md5.Sum(key)
			key = sum[:d.Bytes]
		}
	}

	return key
}

// proof is how /U begins if the key is right (Algorithms 4 and 5).
func proof(d Dictionary, key []byte) []byte {
	if d.Revision < 3 {
		return stream(key, []byte(padding))
	}

	sum := md5.Sum(append([]byte(padding), d.ID...))
	b := sum[:]
	for i := range byte(20) {
		turned := bytes.Clone(key)
		for j := range turned {
			turned[j] ^= i
		}
		b = stream(turned, b)
	}

	return b
}

// stream encrypts or decrypts by RC4.
func stream(key, b []byte) []byte {
	out := make([]byte, len(b))
	c, err := rc4.NewCipher(key)
	if err != nil { // keys have 5 to 16 bytes
		panic(err)
	}
	c.XORKeyStream(out, b)
	return out
}

// openLong is Algorithm 2.A of ISO 32000-2, and what revision 5 had before it.
func openLong(d Dictionary) (*Key, error) {
	if len(d.User) < 48 || len(d.UserKey) < 32 {
		return nil, ErrBroken
	}

	hash := hardened
	if d.Revision == 5 {
		hash = func(salt []byte) []byte { sum := sha256.Sum256(salt); return sum[:] }
	}
	if !bytes.Equal(hash(d.User[32:40]), d.User[:32]) {
		return nil, ErrPassword
	}

	block, err := aes.NewCipher(hash(d.User[40:48]))
	if err != nil {
		return nil, err
	}

	key := make([]byte, 32)
	cipher.NewCBCDecrypter(block, make([]byte, aes.BlockSize)).CryptBlocks(key, d.UserKey[:32])
	return &Key{key}, nil
}

// hardened is Algorithm 2.B for the empty password.
func hardened(salt []byte) []byte {
	first := sha256.Sum256(salt)
	k := first[:]
	for round, last := 0, byte(0); round < 64 || int(last) > round-32; round++ {
		block, err := aes.NewCipher(k[:16])
		if err != nil {
			panic(err)
		}

		e := bytes.Repeat(k, 64)
		cipher.NewCBCEncrypter(block, k[16:32]).CryptBlocks(e, e)
		rest := 0
		for _, b := range e[:16] { // 256 mod 3 is 1, so the sum of the bytes has the same remainder as the number
			rest += int(b)
		}

		switch last = e[len(e)-1]; rest % 3 {
		case 0:
			sum := sha256.Sum256(e)
			k = sum[:]
		case 1:
			sum := sha512.Sum384(e)
			k = sum[:]
		default:
			sum := sha512.Sum512(e)
			k = sum[:]
		}
	}

	return slices.Clone(k[:32])
}
