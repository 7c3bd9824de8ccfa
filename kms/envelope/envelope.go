// Package envelope encrypts a file of any size under a data key that is used for nothing else. Only the data key goes to the
// server. After a line that names the format and a line of JSON come chunks of AES-256-GCM. The IV of each holds its number and
// whether it is the last, so chunks cannot be reordered or cut off (the STREAM construction of Hoang et al., 2015).
package envelope

import (
	"bufio"
	"bytes"
	"crypto/cipher"
	"encoding/binary"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"

	"chancery/kms/blob"
)

const (
	firstLine = "chancery-sealed/v1\n"
	chunkSize = 64 << 10
)

// Errors for input that cannot be opened.
var (
	ErrFormat  = errors.New("it is not a file that chancery encrypt wrote")
	ErrDamaged = errors.New("the file was changed or is incomplete")
)

// Header holds what the server needs to return the data key. The encrypted key authenticates the context.
type Header struct {
	Key     []byte            `json:"key"`
	Context map[string]string `json:"context,omitempty"`
}

func (h Header) write(to io.Writer) error {
	text, err := json.Marshal(h, json.Deterministic(true))
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(to, "%s%s\n", firstLine, text)
	return err
}

func readHeader(in *bufio.Reader) (Header, error) {
	line, err := readLine(in, ErrFormat)
	if err != nil {
		return Header{}, err
	}
	if string(line) != firstLine {
		return Header{}, ErrFormat
	}

	line, err = readLine(in, ErrDamaged)
	if err != nil {
		return Header{}, err
	}

	var h Header
	if err := json.Unmarshal(line, &h); err != nil {
		return Header{}, ErrDamaged
	}

	return h, nil
}

// readLine returns the error noLine for a line that has no end. An error of the reader says nothing about the file.
func readLine(in *bufio.Reader, noLine error) ([]byte, error) {
	line, err := in.ReadSlice('\n')
	if errors.Is(err, io.EOF) || errors.Is(err, bufio.ErrBufferFull) {
		return nil, noLine
	}
	return line, err
}

// Begins reports whether data is the start of an encrypted file.
func Begins(data []byte) bool { return bytes.HasPrefix(data, []byte(firstLine)) }

// Encrypt writes the header and the encrypted content.
func Encrypt(to io.Writer, from io.Reader, h Header, dataKey []byte) error {
	if err := h.write(to); err != nil {
		return err
	}
	return eachChunk(to, from, dataKey, chunkSize, func(gcm cipher.AEAD, iv, chunk []byte) ([]byte, error) {
		return gcm.Seal(chunk[:0], iv, chunk, nil), nil
	})
}

// Reencrypt copies an encrypted file with a new ciphertext of its data key. The content is neither decrypted nor checked.
func Reencrypt(to io.Writer, from io.Reader, reencrypt func(Header) (key []byte, err error)) error {
	in := bufio.NewReaderSize(from, chunkSize)
	h, err := readHeader(in)
	if err != nil {
		return err
	}
	if h.Key, err = reencrypt(h); err != nil {
		return err
	}
	if err := h.write(to); err != nil {
		return err
	}

	_, err = io.Copy(to, in)
	return err
}

// Open writes the content of an encrypted file. What it wrote before an error is authentic, but not all.
func Open(to io.Writer, from io.Reader, unseal func(Header) (dataKey []byte, err error)) error {
	in := bufio.NewReaderSize(from, chunkSize)
	h, err := readHeader(in)
	if err != nil {
		return err
	}

	dataKey, err := unseal(h)
	if err != nil {
		return err
	}

	return eachChunk(to, in, dataKey, chunkSize+blob.TagSize, func(gcm cipher.AEAD, iv, chunk []byte) ([]byte, error) {
		return gcm.Open(chunk[:0], iv, chunk, nil)
	})
}

// eachChunk transforms a stream. The last chunk is the first chunk that is not full; it may have no content.
func eachChunk(to io.Writer, from io.Reader, key []byte, size int, transform func(cipher.AEAD, []byte, []byte) ([]byte, error)) error {
	gcm, err := blob.GCM(key)
	if err != nil {
		return ErrDamaged
	}

	buffer := make([]byte, size, size+blob.TagSize)
	iv := make([]byte, 12) // three zeros, the number of the chunk, and 1 for the last chunk
	for number := uint64(0); iv[11] == 0; number++ {
		n, err := io.ReadFull(from, buffer)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			iv[11] = 1
		} else if err != nil {
			return err
		}

		binary.BigEndian.PutUint64(iv[3:], number)
		out, err := transform(gcm, iv, buffer[:n])
		if err != nil {
			return ErrDamaged
		}
		if _, err := to.Write(out); err != nil {
			return err
		}
	}

	return nil
}
