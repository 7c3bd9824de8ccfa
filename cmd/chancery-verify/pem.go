package main

import (
	"encoding/base64"
	"fmt"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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

// toUTF8 removes a byte order mark, and converts the UTF-16 that PowerShell writes behind one.
func toUTF8(b []byte) []byte {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), b) // what cannot be decoded becomes U+FFFD
	return text
}
