package yubihsm

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/subtle"
	"encoding/binary"
	"slices"
	"time"
)

// channel is the device's end of one session: GlobalPlatform's SCP03 (Amendment D) with AES-128.
type channel struct {
	enc, mac, rmac []byte
	host           []byte // the cryptogram that the host has yet to send; nil once it has
	chain          []byte
	counter        uint64
	used           time.Time
}

// newChannel derives the session keys (§6.2.1) and returns the card's cryptogram (§6.2.2).
func newChannel(static, challenges []byte) (c *channel, cryptogram []byte) {
	derive := func(key []byte, constant byte, size int) []byte {
		return cmac(key, slices.Concat(make([]byte, 11), []byte{constant, 0, 0, byte(8 * size), 1}, challenges))[:size]
	}
	c = &channel{
		enc: derive(static[:16], 4, 16), mac: derive(static[16:], 6, 16), rmac: derive(static[16:], 7, 16),
		chain: make([]byte, aes.BlockSize), used: time.Now(),
	}
	c.host = derive(c.mac, 1, 8)
	return c, derive(c.mac, 0, 8)
}

// accept checks the MAC of a message (§6.2.4) and returns what lies between the session's number and the MAC.
func (c *channel) accept(message []byte) (body []byte, ok bool) {
	end := len(message) - 8
	c.chain, c.used = cmac(c.mac, slices.Concat(c.chain, message[:end])), time.Now()
	return message[4:end], bytes.Equal(c.chain[:8], message[end:])
}

// exchange decrypts a command, and encrypts and authenticates its answer (§6.2.5 to §6.2.7).
func (c *channel) exchange(id byte, body []byte, answer func(command byte, data []byte) []byte) []byte {
	c.counter++
	block, iv := must(aes.NewCipher(c.enc)), binary.BigEndian.AppendUint64(make([]byte, 8), c.counter)
	block.Encrypt(iv, iv)
	cipher.NewCBCDecrypter(block, iv).CryptBlocks(body, body)
	out := pad(answer(body[0], body[3:3+binary.BigEndian.Uint16(body[1:])]))
	cipher.NewCBCEncrypter(block, iv).CryptBlocks(out, out)
	out = reply(sessionMessage, []byte{id}, out, make([]byte, 8))
	copy(out[len(out)-8:], cmac(c.rmac, slices.Concat(c.chain, out[:len(out)-8])))
	return out
}

func pad(b []byte) []byte {
	return slices.Concat(b, []byte{0x80}, make([]byte, aes.BlockSize-1-len(b)%aes.BlockSize))
}

// cmac is AES-CMAC (RFC 4493) of a message that is not empty.
func cmac(key, message []byte) []byte {
	block, subkey := must(aes.NewCipher(key)), make([]byte, aes.BlockSize)
	block.Encrypt(subkey, subkey)

	double := func() {
		high, low := binary.BigEndian.Uint64(subkey), binary.BigEndian.Uint64(subkey[8:])
		binary.BigEndian.PutUint64(subkey, high<<1|low>>63)
		binary.BigEndian.PutUint64(subkey[8:], low<<1^high>>63*0x87)
	}

	double()
	if message = bytes.Clone(message); len(message)%aes.BlockSize != 0 {
		message = pad(message)
		double()
	}

	last := message[len(message)-aes.BlockSize:]
	subtle.XORBytes(last, last, subkey)
	cipher.NewCBCEncrypter(block, make([]byte, aes.BlockSize)).CryptBlocks(message, message)
	return last
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err) // net/http ends the request, and the module reports a failure
	}
	return v
}
