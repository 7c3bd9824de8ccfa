// Package yamlfile reads the YAML files that users write: strictly, with the position of a mistake, and within limits, so that a small file
// cannot take all memory.
package yamlfile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"chancery/internal/phrase"
	"chancery/internal/textfile"
)

// MaxSize is how long a file may be, in bytes.
const MaxSize = 1 << 20

// Decode reads a document into a struct; an empty document changes nothing. Unknown and repeated members are mistakes.
func Decode(b []byte, into any) error {
	b, _, err := safeText(b)
	if err != nil {
		return err
	}
	if len(bytes.TrimSpace(b)) == 0 {
		return nil
	}
	return withPosition(b, yaml.NewDecoder(bytes.NewReader(b), yaml.Strict(), yaml.DisallowUnknownField()).Decode(into))
}

// DecodePart is [Decode] for a reader that knows only some members of a document, and skips the other members.
func DecodePart(b []byte, into any) error {
	b, _, err := safeText(b)
	if err != nil {
		return err
	}
	return withPosition(b, yaml.Unmarshal(b, into))
}

// JSON returns the document as JSON; an empty document is null.
func JSON(b []byte) ([]byte, error) {
	b, _, err := safeText(b)
	if err != nil {
		return nil, err
	}
	var v any
	if err := yaml.Unmarshal(b, &v); err != nil {
		return nil, withPosition(b, err)
	}
	return json.Marshal(v) // yaml.YAMLToJSON escapes strings as Go does, not as JSON
}

// Parse returns the values of a document with their positions.
func Parse(b []byte) (*ast.File, error) {
	_, file, err := safeText(b)
	return file, err
}

// safeText returns the text in UTF-8, if it can be read without harm.
func safeText(b []byte) ([]byte, *ast.File, error) {
	if len(b) > MaxSize {
		return nil, nil, phrase.Errorf("it has more than %d bytes", MaxSize)
	}
	// The parser counts CR LF after a comment as two lines. Reading from memory cannot fail.
	b, _ = io.ReadAll(textfile.Lines(bytes.NewReader(b)))
	// YAML 1.2 §5.1; the decoder accepts them.
	if i := bytes.IndexFunc(b, func(r rune) bool { return r < ' ' && r != '\t' && r != '\n' && r != '\r' }); i >= 0 {
		line, column := lineAndColumn(b, i)
		return nil, nil, phrase.Errorf("line %d, column %d: there is the control character %#02x; save the file as UTF-8 text",
			line, column, b[i])
	}

	tokens, err := scan(b)
	if err != nil {
		return nil, nil, err
	}
	if err := checkSpaces(b, tokens); err != nil {
		return nil, nil, err
	}
	if err := checkColons(tokens); err != nil {
		return nil, nil, err
	}

	file, err := parser.Parse(tokens, 0)
	if err != nil {
		return nil, nil, withPosition(b, err)
	}
	if err := singleDocument(file); err != nil {
		return nil, nil, err
	}
	return b, file, checkExpandedSize(file)
}

// singleDocument rejects a second document, which the decoder would silently ignore along with any limits in it.
func singleDocument(file *ast.File) error {
	seen := false
	for _, doc := range file.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.DirectiveType {
			continue
		}
		if seen {
			return phrase.Errorf("line %d: a second document begins; remove the --- or ... above it", doc.Body.GetToken().Position.Line)
		}
		seen = true
	}

	return nil
}

func lineAndColumn(b []byte, at int) (line, column int) {
	return bytes.Count(b[:at], []byte("\n")) + 1, at - bytes.LastIndexByte(b[:at], '\n')
}

// withPosition is the first line of the decoder's message, "[line:column] what", in words; the lines after it show the file's
// text, which may hold secrets. An invisible character in that line is named too, as it is the likely cause.
func withPosition(text []byte, err error) error {
	if err == nil {
		return nil
	}

	first, _, _ := strings.Cut(yaml.FormatError(err, false, false), "\n")
	var line, column int
	if n, _ := fmt.Sscanf(first, "[%d:%d]", &line, &column); n == 2 {
		_, what, _ := strings.Cut(first, "] ")
		if invisible := invisibleInLine(text, line); invisible != nil {
			what += "; " + invisible.Error()
		}
		return phrase.Errorf("line %d, column %d: %s", line, column, phrase.Message(what))
	}

	return errors.New(first)
}
