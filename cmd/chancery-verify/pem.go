package main

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
)

type pemBlock struct {
	kind string
	der  []byte
}

// pemBlocks reads all blocks of a text, even after a byte order mark or in files that were joined without a line break. A
// block that encoding/pem silently skips would appear to have been checked.
func pemBlocks(b []byte) (out []pemBlock, err error) {
	if len(b) > 1 && (b[0] == '{' || b[0] == 0x30 && b[1] >= 0x80) { // a report, or DER: what appears inside is part of it
		return nil, nil
	}

	text := string(toUTF8(b))
	for n := 1; ; n++ {
		_, rest, found := strings.Cut(text, "-----BEGIN ")
		if !found {
			return out, nil
		}

		kind, rest, _ := strings.Cut(rest, "-----")
		body, after, whole := strings.Cut(rest, "-----END "+kind+"-----")
		if !whole || strings.Contains(body, "-----BEGIN ") {
			return nil, fmt.Errorf("PEM block %d is not terminated", n)
		}
		if _, behind, headers := strings.Cut(strings.ReplaceAll(body, "\r", ""), "\n\n"); headers && strings.Contains(body, ":") {
			body = behind
		}

		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if err != nil || len(der) == 0 {
			return nil, fmt.Errorf("PEM block %d cannot be read", n)
		}
		out, text = append(out, pemBlock{kind, der}), after
	}
}

// toUTF8 converts UTF-16 text, as PowerShell writes it, to UTF-8.
func toUTF8(b []byte) []byte {
	order := binary.ByteOrder(binary.LittleEndian)
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		order = binary.BigEndian
	default:
		return b
	}

	var units []uint16
	for b = b[2:]; len(b) > 1; b = b[2:] {
		units = append(units, order.Uint16(b))
	}

	return []byte(string(utf16.Decode(units)))
}
