// Package signedtext builds the texts that keys sign as they are, and reports whether a message is exactly
// one of them.
//
// Each text begins with a prefix that identifies its format, so the signature cannot be mistaken for anything else. There is
// one way to write each, and [Check] refuses all others. The package uses only the standard library, since it also runs in
// the process that reaches the keys.
package signedtext

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Kinds of texts, as formats.TextKind has them.
const (
	KindDSSE = "dsse"
	KindSSH  = "sshsig"
	KindJWS  = "jws"
	KindCOSE = "cose"
	KindXML  = "xml"
	KindAPK  = "apk"
)

// Check checks that a message is a text of a kind, and nothing else.
func Check(kind string, message []byte) error {
	checks := map[string]func([]byte) error{
		KindDSSE: checkDSSE,
		KindSSH:  checkSSH,
		KindJWS:  checkJWS,
		KindCOSE: checkCOSE,
		KindXML:  checkXML,
		KindAPK:  checkAPK,
	}

	check, ok := checks[kind]
	if !ok {
		return fmt.Errorf("%.32q is not a kind of signed text", kind)
	}
	if err := check(message); err != nil {
		return fmt.Errorf("not a signed text of kind %s: %w", kind, err)
	}

	return nil
}

// mediaType reports whether a name has the form of a media type (RFC 6838 §4.2), with or without the
// part before the slash.
func mediaType(s string) bool { return isPlainName(s, "!#$&-^_.+/") }

// isPlainName reports whether a name has only letters, digits and the given characters.
func isPlainName(s, signs string) bool {
	for _, c := range []byte(s) {
		letter := 'a' <= c|0x20 && c|0x20 <= 'z'
		if !letter && (c < '0' || c > '9') && strings.IndexByte(signs, c) < 0 {
			return false
		}
	}
	return s != "" && len(s) <= 127
}

const dsseMagic = "DSSEv1"

// DSSE returns the pre-authentication encoding of a payload ("DSSE Protocol" of secure-systems-lab, v1).
func DSSE(payloadType string, payload []byte) ([]byte, error) {
	if !mediaType(payloadType) {
		return nil, fmt.Errorf("payload type %.40q is not a media type such as application/vnd.in-toto+json", payloadType)
	}
	return append(fmt.Appendf(nil, "%s %d %s %d ", dsseMagic, len(payloadType), payloadType, len(payload)), payload...), nil
}

func checkDSSE(message []byte) error {
	parts := bytes.SplitN(message, []byte(" "), 5)
	if len(parts) != 5 {
		return errors.New("five parts are expected")
	}
	again, err := DSSE(string(parts[2]), parts[4])
	if err == nil && !bytes.Equal(again, message) {
		err = errors.New("a length does not match, or the beginning is not " + strconv.Quote(dsseMagic))
	}
	return err
}
