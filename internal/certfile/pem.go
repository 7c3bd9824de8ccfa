package certfile

import (
	"bytes"
	"encoding/base64"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"chancery/internal/plaintext"
	"chancery/internal/textfile"
)

// Block is a PEM block and where it begins.
type Block struct {
	pem.Block
	Line int
}

const (
	begins = "-----BEGIN "
	ends   = "-----END "
	dashes = "-----"
)

// textOf returns a file as text. A file that was copied from a web page may have no-break spaces, even in its BEGIN line.
func textOf(b []byte) []byte { return textfile.PlainSpaces(textfile.Text(b)) }

// Blocks reads all PEM blocks of a text (RFC 7468), whatever surrounds them. encoding/pem silently skips a block if it does
// not start at the beginning of a line, as after a byte order mark, or when two files were joined without a line break; here
// each BEGIN gives a block or an error that names its line.
func Blocks(b []byte) (out []Block, err error) {
	text := string(textOf(b))
	line := 1
	for {
		before, rest, found := strings.Cut(text, begins)
		if !found {
			return out, nil
		}
		line += strings.Count(before, "\n")
		kind, rest, named := strings.Cut(rest, dashes)
		if !named || strings.ContainsAny(kind, "\r\n") {
			return nil, fmt.Errorf("line %d: the BEGIN line of a PEM block is not terminated", line)
		}

		end := ends + kind + dashes
		body, after, closed := strings.Cut(rest, end)
		if !closed || strings.Contains(body, begins) {
			return nil, fmt.Errorf("line %d: the PEM block %s has no line %q", line, plaintext.Clip(kind, 60), plaintext.Clip(end, 60))
		}

		block, err := decode(kind, body)
		if err != nil {
			return nil, fmt.Errorf("line %d: the PEM block %s: %w", line, plaintext.Clip(kind, 60), err)
		}
		out = append(out, Block{*block, line})
		line, text = line+strings.Count(body, "\n"), after
	}
}

var header = regexp.MustCompile(`(?m)^[ \t]*([A-Za-z0-9-]+):[ \t]*(.*?)[ \t\r]*$`)

// decode reads what is between BEGIN and END. Lines may be indented, or have lost their breaks.
func decode(kind, body string) (*pem.Block, error) {
	b := &pem.Block{Type: kind, Headers: map[string]string{}}
	if strings.Contains(body, ":") { // RFC 1421 headers end with an empty line
		head, rest, _ := strings.Cut(strings.ReplaceAll(body, "\r\n", "\n"), "\n\n")
		for _, h := range header.FindAllStringSubmatch(head, -1) {
			b.Headers[h[1]] = h[2]
		}
		body = rest
	}

	packed := strings.Join(strings.Fields(body), "")
	der, err := base64.StdEncoding.DecodeString(packed)
	if err != nil || len(der) == 0 {
		return nil, errors.New("it contains no valid base64")
	}
	b.Bytes = der
	return b, nil
}

// isPEM reports whether a file has PEM blocks.
func isPEM(text []byte) bool { return bytes.Contains(text, []byte(begins)) }

// decodeBareBase64 reads base64 without any BEGIN.
func decodeBareBase64(text []byte) []byte {
	der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(string(text)), ""))
	if err != nil || len(der) < 2 || der[0] != 0x30 {
		return nil
	}
	return der
}

// OnlyBlock returns the content of the only block of a kind; other blocks and text around it do not matter.
func OnlyBlock(b []byte, kind string) (der []byte, err error) {
	all, err := Blocks(b)
	if err != nil {
		return nil, err
	}

	var others strings.Builder
	for _, block := range all {
		switch {
		case block.Type != kind:
			others.WriteString(", " + plaintext.Clip(block.Type, 60))
		case der != nil:
			return nil, fmt.Errorf("it contains more than one PEM block %s", kind)
		default:
			der = block.Bytes
		}
	}

	if der == nil && others.String() != "" {
		return nil, fmt.Errorf("it contains no PEM block %s, but %s", kind, others.String()[2:])
	}
	if der == nil {
		return nil, fmt.Errorf("it contains no PEM block %s", kind)
	}

	return der, nil
}
