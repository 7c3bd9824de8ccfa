package openpgp

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"

	"chancery/formats"
)

// ASCII armor header and tail lines (RFC 9580 §6.2).
const (
	armorBegin     = "-----BEGIN PGP "
	armorEnd       = "-----END PGP "
	signatureBlock = "SIGNATURE"
	publicKeyBlock = "PUBLIC KEY BLOCK"
)

// armored writes packets as text, with the checksum: gpg 2.2 does not find the end of some data
// without it.
func armored(block string, data []byte) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s%s-----\n\n", armorBegin, block)
	text := base64.StdEncoding.EncodeToString(data)
	for len(text) > 64 {
		b.WriteString(text[:64] + "\n")
		text = text[64:]
	}

	sum := crc24(data)
	check := base64.StdEncoding.EncodeToString([]byte{byte(sum >> 16), byte(sum >> 8), byte(sum)})
	fmt.Fprintf(&b, "%s\n=%s\n%s%s-----\n", text, check, armorEnd, block)
	return b.Bytes()
}

// crc24 returns the checksum of §6.1.
func crc24(data []byte) uint32 {
	sum := uint32(0xb704ce)
	for _, b := range data {
		sum ^= uint32(b) << 16
		for range 8 {
			if sum <<= 1; sum&0x1000000 != 0 {
				sum ^= 0x1864cfb
			}
		}
	}
	return sum
}

// unarmored reads one block and refuses whatever surrounds it.
func unarmored(block string, text []byte) ([]byte, error) {
	lines := strings.Split(strings.ReplaceAll(string(bytes.TrimRight(text, "\r\n")), "\r\n", "\n"), "\n")
	last := len(lines) - 1
	if lines[0] != armorBegin+block+"-----" || last < 2 || lines[last] != armorEnd+block+"-----" {
		return nil, fmt.Errorf("%w: not exactly one PGP %s, from its first line to its last", formats.ErrMalformed, block)
	}
	lines = lines[1:last]
	for len(lines) > 0 && strings.Contains(lines[0], ": ") { // "Comment: …" and such
		lines = lines[1:]
	}

	if len(lines) == 0 || strings.TrimSpace(lines[0]) != "" {
		return nil, fmt.Errorf("%w: PGP %s: an empty line must precede the data", formats.ErrMalformed, block)
	}

	lines = lines[1:]
	if n := len(lines); n > 0 && len(lines[n-1]) == 5 && lines[n-1][0] == '=' { // checksum, which is ignored
		lines = lines[:n-1]
	}

	data, err := base64.StdEncoding.Strict().DecodeString(strings.Join(lines, ""))
	if err != nil {
		return nil, fmt.Errorf("%w: PGP %s: %v", formats.ErrMalformed, block, err)
	}

	return data, nil
}
