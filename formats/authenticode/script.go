package authenticode

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"chancery/formats"
)

// script is a PowerShell script, or another text that PowerShell signs. Its signature is a block of comments that ends it,
// and the digest covers the text before that in UTF-16LE, whatever the file's encoding.
type script struct {
	nesting
	text    string // with the byte order mark, without the signature
	wide    bool   // the file is in UTF-16LE
	comment comment
	found   []byte // signature in CMS
	lost    error  // errConverted, or nil
}

// comment is what surrounds each line of the signature.
type comment struct{ open, close string }

// comments are the comment styles by file extension (script.c of osslsigncode 2.9).
var comments = map[string]comment{
	".ps1": shell, ".psm1": shell, ".psd1": shell,
	".ps1xml": markup, ".psc1": markup, ".cdxml": markup,
	".mof": {"/* ", " */"},
}

var (
	shell  = comment{"# ", ""}
	markup = comment{"<!-- ", " -->"}
)

// commentOf picks the comment style by file name or, without one, by content.
func commentOf(name, text string) comment {
	if c, ok := comments[strings.ToLower(filepath.Ext(name))]; ok {
		return c
	}

	for _, c := range comments { // a signed file is read back under a temporary name
		if strings.HasSuffix(text, "\r\n"+c.line(blockEnd)) {
			return c
		}
	}

	if text = strings.TrimLeft(text, "\ufeff \t\r\n"); strings.HasPrefix(text, "<") && !strings.HasPrefix(text, "<#") {
		return markup
	}

	return shell
}

const (
	blockBegin = "SIG # Begin signature block"
	blockEnd   = "SIG # End signature block"
	blockLine  = 64 // characters of Base64

	// maxScript is the maximum size of a script, in bytes: it is held in memory.
	maxScript = 16 << 20
)

func (c comment) line(text string) string { return c.open + text + c.close + "\r\n" }

func isScript(_ []byte, name string) bool {
	_, ok := comments[strings.ToLower(filepath.Ext(name))]
	return ok
}

// scriptLines are line beginnings typical of PowerShell and rare elsewhere: statements about the script, declarations, and
// commands with approved verbs ("Approved Verbs for PowerShell Commands").
var scriptLines = regexp.MustCompile(`(?m)^\s*(?i:#requires\s+-|param\s*\(|\[cmdletbinding|function\s+[a-z]+-[a-z]+|@\{\s*$)|` +
	`^\s*(?:\$[\w:]+\s*=\s*)?(?:Add|Clear|Copy|Disable|Enable|Export|Get|Import|Install|Invoke|Move|New|Register|Remove|Restart|Set|` +
	`Start|Stop|Test|Uninstall|Update|Write)-[A-Z]\w+`)

// LooksLikeScript reports whether a text begins like a PowerShell script, for files whose name is not known.
func LooksLikeScript(head []byte) bool {
	if bytes.HasPrefix(head, []byte{0xff, 0xfe}) {
		head = bytes.ReplaceAll(head[2:], []byte{0}, nil)
	}
	return !bytes.Contains(head, []byte{0}) && scriptLines.Match(bytes.TrimPrefix(head, []byte("\ufeff")))
}

func readScript(f *os.File, size int64) ([]byte, error) {
	if size > maxScript {
		return nil, fmt.Errorf("%w: script of %d bytes; at most 16 MiB are allowed", formats.ErrUnsupported, size)
	}

	raw := make([]byte, size)
	_, err := io.ReadFull(io.NewSectionReader(f, 0, size), raw)
	return raw, err
}

func openScript(f *os.File, size int64) (subject, error) {
	raw, err := readScript(f, size)
	if err != nil {
		return nil, err
	}

	s := &script{wide: bytes.HasPrefix(raw, []byte{0xff, 0xfe})}
	if s.text, err = decode(raw, s.wide); err != nil {
		return nil, err
	}

	s.comment = commentOf(f.Name(), s.text)
	return s, s.split()
}

// utf16LE treats the byte order mark as a character, because the digest of a script covers it.
var utf16LE = unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)

// decode reads a script only if all versions of PowerShell read the same text in it.
func decode(raw []byte, wide bool) (string, error) {
	text := string(raw)
	if bytes.HasPrefix(raw, []byte{0xfe, 0xff}) {
		return "", malformed(
			"script: it is big-endian UTF-16, which programs hash differently; save it as UTF-8 with byte order mark")
	}

	if wide {
		text, _ = utf16LE.NewDecoder().String(text) // what it cannot decode becomes U+FFFD, and so fails the comparison
		if !bytes.Equal(encode(text, true), raw) {
			return "", malformed("script: it is not valid UTF-16LE, despite its byte order mark; save it as UTF-8 with byte order mark")
		}
	}

	marked := wide || strings.HasPrefix(text, "\ufeff")
	ascii := !strings.ContainsFunc(text, func(r rune) bool { return r >= utf8.RuneSelf })
	if strings.Contains(text, "\x00") || !utf8.ValidString(text) || !marked && !ascii {
		return "", malformed(
			"script: without a byte order mark its non-ASCII characters mean one thing to Windows PowerShell and another to PowerShell " +
				"7; save it as UTF-8 with byte order mark")
	}

	return text, nil
}

func encode(text string, wide bool) []byte {
	if !wide {
		return []byte(text)
	}
	raw, _ := utf16LE.NewEncoder().Bytes([]byte(text)) // every text can be encoded
	return raw
}

// split separates the signature from the text. Anything that looks like one anywhere else is refused: programs do not agree
// on where it begins then.
func (s *script) split() error {
	if !strings.Contains(strings.ToLower(s.text), strings.ToLower(blockBegin)) {
		return nil
	}

	lineOf := func(text string) string { return s.comment.open + text + s.comment.close }
	if text, converted := cutConvertedBlock(s.text, lineOf(blockBegin), lineOf(blockEnd), s.comment); converted {
		s.text = text
		s.lost = errConverted
		return nil
	}

	text, block, ok := strings.Cut(s.text, "\r\n"+s.comment.line(blockBegin))
	block, closed := strings.CutSuffix(block, s.comment.line(blockEnd))
	found, decoded := decodeBlock(block, s.comment)
	if !ok || !closed || !decoded || strings.Contains(strings.ToLower(text), strings.ToLower(blockBegin)) {
		return malformed(
			"script: %q appears outside a signature, or something follows the signature; one block may end the file, "+
				"with lines that end in CR LF", blockBegin)
	}
	s.text, s.found = text, found
	return nil
}

var errConverted = malformed("script: the lines of its signature no longer end in CR LF; mark signed scripts -text in .gitattributes")

// cutConvertedBlock removes a signature that ends a text, if its line endings were converted to LF, as git does it.
func cutConvertedBlock(text, first, last string, c comment) (string, bool) {
	before, block, found := strings.Cut(text, "\n"+first+"\n")
	block, closed := strings.CutSuffix(block, last+"\n")
	_, decoded := decodeBlock(strings.ReplaceAll(block, "\n", "\r\n"), c)

	marker := strings.TrimSuffix(strings.TrimPrefix(first, c.open), c.close)
	hasAnother := strings.Contains(strings.ToLower(before), strings.ToLower(marker))
	return before, found && closed && decoded && !hasAnother
}

// decodeBlock reads lines of Base64, each in a comment.
func decodeBlock(block string, c comment) ([]byte, bool) {
	var encoded strings.Builder
	for line := range strings.Lines(block) {
		content, isComment := strings.CutPrefix(line, c.open)
		content, isLine := strings.CutSuffix(content, c.close+"\r\n")
		if !isComment || !isLine {
			return nil, false
		}
		encoded.WriteString(content)
	}

	found, err := base64.StdEncoding.Strict().DecodeString(encoded.String())
	return found, err == nil && len(found) > 0
}

func (s *script) digest(h crypto.Hash) ([]byte, error) {
	return sum(h, encode(s.text, true)), nil
}

func (s *script) signatures() ([][]byte, error) {
	if s.found == nil {
		return nil, s.lost
	}
	return [][]byte{s.found}, nil
}

func (s *script) embed(w io.Writer, signatures [][]byte) error {
	var b strings.Builder
	b.WriteString(s.text + "\r\n" + s.comment.line(blockBegin))
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signatures[0])), blockLine) {
		b.WriteString(s.comment.line(string(line)))
	}
	b.WriteString(s.comment.line(blockEnd))
	_, err := w.Write(encode(b.String(), s.wide))
	return err
}
