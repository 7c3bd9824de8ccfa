package lock

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/md5"
	"crypto/sha256"
	"fmt"
)

// forObject returns the key for one object (ISO 32000-1 §7.6.2, Algorithm 1; ISO 32000-2, Algorithm 1.A).
func (k *Key) forObject(m Method, num, gen int) []byte {
	if m == AES256 {
		return k.key
	}
	b := append(bytes.Clone(k.key), byte(num), byte(num>>8), byte(num>>16), byte(gen), byte(gen>>8))
	if m == AES128 {
		b = append(b, "sAlT"...)
	}
	sum := md5.Sum(b)
	return sum[:min(len(k.key)+5, 16)]
}

// Open decrypts a string or stream of an object. Errors: ErrBroken.
func (k *Key) Open(m Method, num, gen int, b []byte) ([]byte, error) {
	switch {
	case m == Plain || len(b) == 0:
		return b, nil
	case m == RC4:
		return stream(k.forObject(m, num, gen), b), nil
	case len(b) == aes.BlockSize: // only an IV, as some programs write empty strings
		return nil, nil
	case len(b)%aes.BlockSize != 0:
		return nil, ErrBroken
	}

	block, err := aes.NewCipher(k.forObject(m, num, gen))
	if err != nil {
		return nil, ErrBroken
	}

	out := make([]byte, len(b)-aes.BlockSize)
	cipher.NewCBCDecrypter(block, b[:aes.BlockSize]).CryptBlocks(out, b[aes.BlockSize:])
	pad := int(out[len(out)-1])
	if pad < 1 || pad > aes.BlockSize {
		return nil, ErrBroken
	}

	return out[:len(out)-pad], nil
}

// Seal encrypts a string or stream of an object.
func (k *Key) Seal(m Method, num, gen int, b []byte) ([]byte, error) {
	switch m {
	case Plain:
		return b, nil
	case RC4:
		return stream(k.forObject(m, num, gen), b), nil
	}

	block, err := aes.NewCipher(k.forObject(m, num, gen))
	if err != nil {
		return nil, err
	}

	pad := aes.BlockSize - len(b)%aes.BlockSize
	out := make([]byte, aes.BlockSize, aes.BlockSize+len(b)+pad)

	// The IV is synthetic, so that preparing a document twice gives the same bytes. Different data still get unrelated IVs.
	mac := hmac.New(sha256.New, k.forObject(m, num, gen))
	fmt.Fprintf(mac, "%d %d ", num, gen)
	mac.Write(b)
	copy(out, mac.Sum(nil))

	out = append(append(out, b...), bytes.Repeat([]byte{byte(pad)}, pad)...)
	cipher.NewCBCEncrypter(block, out[:aes.BlockSize]).CryptBlocks(out[aes.BlockSize:], out[aes.BlockSize:])
	return out, nil
}
