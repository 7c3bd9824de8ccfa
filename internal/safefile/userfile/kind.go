package userfile

import (
	"bytes"
	"regexp"
)

// Kind is a kind of file. A command replaces only files of the kind that it writes, and empty files.
type Kind struct {
	Name    string                 // with its article, as "a certificate request"
	Matches func(head []byte) bool // head is the file's first MiB
}

// Matching returns the kind of the files whose content matches a regular expression.
func Matching(name, pattern string) *Kind {
	return &Kind{Name: name, Matches: regexp.MustCompile(pattern).Match}
}

// PEM returns the kind of the files that have only one PEM block, with this label (RFC 7468).
func PEM(name, label string) *Kind {
	return Matching(name, `^\s*-----BEGIN `+label+`-----[^-]*-----END `+label+`-----\s*$`)
}

// JSON returns the kind of the files that begin with a JSON object, and have a member of this name.
func JSON(name, member string) *Kind {
	return Matching(name, `(?s)^\s*\{.*?"`+member+`"\s*:`)
}

// Own is the kind of the files in a folder that the command has checked to be its own, and of files whose names only it would choose.
var Own = &Kind{Matches: func([]byte) bool { return true }}

// privateKey matches the keys of RFC 7468 and OpenSSL, OpenSSH, OpenPGP (RFC 9580 §6.2), age and PuTTY.
var privateKey = regexp.MustCompile(`-----BEGIN [A-Z0-9 ]*PRIVATE KEY( BLOCK)?-----|(?m)^AGE-SECRET-KEY-|^PuTTY-User-Key-File-`)

// hasPrivateKey finds a key in a text, also beside content of the expected kind. Programs often contain these words, and a binary
// key is of no kind that a command replaces.
func hasPrivateKey(head []byte) bool {
	isText := !bytes.Contains(head, []byte{0})
	return isText && privateKey.Match(head)
}
