package authenticode

import (
	"bytes"
	"crypto"
	"encoding/base64"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"chancery/formats"
)

// language is a kind of script of the Windows Script Host. Microsoft does not publish how they are signed; this follows jsign
// (net.jsign.script) and scripts that SignTool has signed.
type language struct {
	first, prefix, last string // the lines of a signature, and what precedes each line of Base64
	guid                string // of its component in wshext.dll
	before              string // what follows the signature; "": the signature ends the file
}

var (
	vbScript = &language{
		first: "'' SIG '' Begin signature block", prefix: "'' SIG '' ", last: "'' SIG '' End signature block",
		guid: "\x4e\xf0\x29\x16\x99\x27\xb5\x4d\x8f\xe5\xac\xe1\x0f\x17\xeb\xab",
	}
	jScript = &language{
		first: "// SIG // Begin signature block", prefix: "// SIG // ", last: "// SIG // End signature block",
		guid: "\x10\xe0\xc9\x06\xce\x38\xd4\x11\xa2\xa3\x00\x10\x4b\xd3\x50\x90",
	}
	scriptFile = &language{
		first: "<signature>", prefix: "** SIG ** ", last: "</signature>", before: "</job>",
		guid: "\x70\x05\x61\x1a\xce\x38\xd4\x11\xa2\xa3\x00\x10\x4b\xd3\x50\x90",
	}
)

func (l *language) info() []byte { return sipInfo(1, l.guid) }

func isVBScript(_ []byte, name string) bool   { return hasExtension(name, ".vbs") }
func isScriptFile(_ []byte, name string) bool { return hasExtension(name, ".wsf") }

// never is for JScript, which must be asked for: most files named .js are for browsers and Node.js.
func never([]byte, string) bool { return false }

// hostObjects are the objects that scripts use only under the Windows Script Host.
var hostObjects = regexp.MustCompile(`\bWScript\.[A-Za-z]`)

// LooksLikeJScript reports whether a file's name and beginning suggest a script for the Windows Script Host.
func LooksLikeJScript(head []byte, name string) bool {
	return hasExtension(name, ".js") && hostObjects.Match(bytes.ReplaceAll(head, []byte{0}, nil))
}

// IsSignedJScript reports whether a file ends as a signed JScript does.
func IsSignedJScript(f *os.File) bool {
	info, err := f.Stat()
	if err != nil {
		return false
	}

	tail := make([]byte, min(info.Size(), 128))
	if _, err := f.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
		return false
	}

	end := jScript.last + "\r\n"
	return bytes.HasSuffix(tail, []byte(end)) || bytes.HasSuffix(tail, encode(end, true))
}

// hostScript is a script of the Windows Script Host. The digest covers its text in UTF-16LE, without byte order mark and
// signature, and then the place of the signature in it.
type hostScript struct {
	nesting
	*language
	mark       string // the byte order mark, or ""
	wide       bool   // the file is in UTF-16LE
	head, tail string // the text before and after the signature
	found      []byte // signature in CMS
	lost       error  // errConverted, or nil
}

func (l *language) open(f *os.File, size int64) (subject, error) {
	raw, err := readScript(f, size)
	if err != nil {
		return nil, err
	}

	s := &hostScript{language: l, wide: bytes.HasPrefix(raw, []byte{0xff, 0xfe})}
	text, err := decode(raw, s.wide)
	if err != nil {
		return nil, malformed("script: it must be ASCII, or UTF-8 or UTF-16LE with a byte order mark, because Windows reads other text " +
			"by each machine's code page; save it as UTF-16LE with byte order mark")
	}
	if rest, marked := strings.CutPrefix(text, "\ufeff"); marked {
		s.mark, text = "\ufeff", rest
	}

	s.head = text
	if l.before != "" {
		if strings.Count(strings.ToLower(text), l.before) != 1 || !strings.Contains(text, l.before) {
			return nil, fmt.Errorf("%w: script: it must have exactly one job, which ends with %s in lower case, and that text nowhere else",
				formats.ErrUnsupported, l.before)
		}
		at := strings.Index(text, l.before)
		s.head, s.tail = text[:at], text[at:]
	}

	return s, s.split()
}

// split separates the signature from the text. As with PowerShell, anything that looks like one anywhere else is refused.
func (s *hostScript) split() error {
	if head, converted := cutConvertedBlock(s.head, s.first, s.last, comment{open: s.prefix}); converted {
		s.head = head
		s.lost = errConverted
	}

	head, block, signed := strings.Cut(s.head, "\r\n"+s.first+"\r\n")
	misplaced := malformed("script: %q appears outside a signature, or the signature is not in its place; "+
		"one is allowed, with lines that end in CR LF", s.first)
	if strings.Contains(strings.ToLower(head+s.tail), strings.ToLower(s.first)) {
		return misplaced
	}
	if !signed {
		return nil
	}

	block, closed := strings.CutSuffix(block, s.last+"\r\n")
	found, ok := decodeBlock(block, comment{open: s.prefix})
	if !closed || !ok {
		return misplaced
	}

	s.head, s.found = head, found
	return nil
}

func (s *hostScript) digest(h crypto.Hash) ([]byte, error) {
	head := encode(s.head, true)
	return sum(h, slices.Concat(head, encode(s.tail, true), le.AppendUint32(nil, uint32(len(head)/2)))), nil
}

func (s *hostScript) signatures() ([][]byte, error) {
	if s.found == nil {
		return nil, s.lost
	}
	return [][]byte{s.found}, nil
}

// hostLine is the length of a line of Base64, as SignTool writes it.
const hostLine = 44

func (s *hostScript) embed(w io.Writer, signatures [][]byte) error {
	var b strings.Builder
	b.WriteString(s.mark + s.head + "\r\n" + s.first + "\r\n")
	for line := range slices.Chunk([]byte(base64.StdEncoding.EncodeToString(signatures[0])), hostLine) {
		b.WriteString(s.prefix + string(line) + "\r\n")
	}
	b.WriteString(s.last + "\r\n" + s.tail)

	_, err := w.Write(encode(b.String(), s.wide))
	return err
}
