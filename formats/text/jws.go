package text

import (
	"encoding/base64"
	"encoding/json/v2"
	"fmt"
	"os"
	"strings"

	"chancery/formats"
	"chancery/internal/signedtext"
)

// JWS signs small files as a compact JSON Web Signature (RFC 7515 §3.1), with the file in it, or without (RFC 7797) if the
// signature must be detached. Its options are "typ", which says what is signed (the default is "JOSE"), and "kid", which
// names the key in place of its certificate.
type JWS struct{}

// Name returns "jws".
func (JWS) Name() string { return "jws" }

// Detect recognizes signed files by their usual ending.
func (JWS) Detect(_ []byte, name string) bool { return strings.HasSuffix(name, ".jws") }

const fieldHeader = "header"

// Prepare writes the header and reads the file.
func (j JWS) Prepare(f *os.File, o formats.Options) (formats.Prepared, error) {
	a, err := checkOptions(o, j.Name(), "typ", "kid")
	if err != nil {
		return nil, err
	}

	payload, err := readAll(f, MaxPayload)
	if err != nil {
		return nil, err
	}

	h := signedtext.Header{Algorithm: a.jws, Type: o.Fields["typ"], KeyID: o.Fields["kid"]}
	if h.Type == "" {
		h.Type = "JOSE"
	}
	if h.KeyID == "" {
		h.Certificates = []string{base64.StdEncoding.EncodeToString(o.Signer.Raw)}
	}
	if o.Detached {
		h.Plain, h.Critical = new(bool), []string{"b64"}
	}

	if err := h.Check(); err != nil {
		return nil, fmt.Errorf("%w: %v", formats.ErrUnsupported, err)
	}

	header, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}

	statement, err := payloadStatement(j.Name(), o, payload, map[string]string{fieldHeader: string(header)})
	if err != nil {
		return nil, err
	}
	text, err := j.text(statement)
	if err != nil {
		return nil, err
	}

	return &prepared{statement, text, o.Signer.PublicKey, ".jws", func(signature []byte) ([]byte, error) {
		value, err := toFixedSize(signature, o.Signer.PublicKey)
		first := string(text.Message)
		if o.Detached { // RFC 7515, appendix F
			first = base64.RawURLEncoding.EncodeToString(header) + "."
		}
		return []byte(first + "." + base64.RawURLEncoding.EncodeToString(value)), err
	}}, nil
}

// Frame refuses headers of tokens.
func (j JWS) Frame(s formats.Statement) (formats.Frame, error) { return j.text(s) }

func (j JWS) text(s formats.Statement) (*formats.Text, error) {
	payload, err := payloadOf(s, j.Name(), fieldHeader)
	if err != nil {
		return nil, err
	}

	var h signedtext.Header
	if err := json.Unmarshal([]byte(s.Fields[fieldHeader]), &h, json.RejectUnknownMembers(true)); err != nil {
		return nil, fmt.Errorf("%w: field header: %v", formats.ErrStatement, err)
	}

	message, err := signedtext.JWS(h, payload)
	if err != nil {
		return nil, fmt.Errorf("%w: field header: %v", formats.ErrStatement, err)
	}

	return &formats.Text{Kind: formats.JWS, Message: message}, nil
}

// Signatures reads a signed file, or a signature and the file beside it.
func (j JWS) Signatures(f *os.File, detached []byte) ([]formats.Signature, error) {
	envelope, payload, err := open(f, detached)
	if err != nil {
		return nil, err
	}

	parts := strings.Split(strings.TrimRight(string(envelope), "\r\n"), ".")
	if len(parts) != 3 {
		return nil, fmt.Errorf("%w: not a compact JWS, which has three parts with dots between them", formats.ErrUnsigned)
	}

	text, err := base64.RawURLEncoding.Strict().DecodeString(parts[0])
	if err != nil {
		return nil, fmt.Errorf("%w: JWS header: %v", formats.ErrMalformed, err)
	}

	var h signedtext.Header // other headers are ignored (RFC 7515 §4)
	if err := json.Unmarshal(text, &h); err != nil {
		return nil, fmt.Errorf("%w: JWS header: %v", formats.ErrMalformed, err)
	}
	if err := h.Check(); err != nil {
		return nil, fmt.Errorf("%w: JWS header: %v", formats.ErrUnsupported, err)
	}

	value, err := base64.RawURLEncoding.Strict().DecodeString(parts[2])
	if err != nil {
		return nil, fmt.Errorf("%w: JWS signature: %v", formats.ErrMalformed, err)
	}
	if value, err = fromFixedSize(value, strings.HasPrefix(h.Algorithm, "ES")); err != nil {
		return nil, err
	}

	message := parts[0] + "." + parts[1]
	switch {
	case parts[1] == "" && payload == nil:
		return nil, fmt.Errorf("%w: the JWS is detached: give it together with the file that it signs", formats.ErrUnsigned)
	case parts[1] == "" && h.Detached():
		message += string(payload)
	case parts[1] == "":
		message += base64.RawURLEncoding.EncodeToString(payload)
	case h.Detached():
		return nil, fmt.Errorf("%w: a JWS with b64 false must be detached", formats.ErrUnsupported)
	}

	var ders [][]byte
	for _, c := range h.Certificates {
		der, err := base64.StdEncoding.Strict().DecodeString(c)
		if err != nil {
			return nil, fmt.Errorf("%w: JWS x5c: %v", formats.ErrMalformed, err)
		}
		ders = append(ders, der)
	}

	chain, key, err := chainOf(ders...)
	if err != nil {
		return nil, err
	}
	if a, err := algorithmOf(key); key != nil && (err != nil || a.jws != h.Algorithm) {
		return nil, fmt.Errorf("%w: alg %s is not that of the signer's key", formats.ErrMalformed, h.Algorithm)
	}

	one := checkedSignature(&formats.Text{Kind: formats.JWS, Message: []byte(message)}, value, key, chain...)
	if inside, err := base64.RawURLEncoding.Strict().DecodeString(parts[1]); err != nil {
		return nil, fmt.Errorf("%w: JWS payload: %v", formats.ErrMalformed, err)
	} else if parts[1] != "" && one.Err == nil {
		one.Err = checkSameContent(payload, inside)
	}

	one.Notes = []string{"typ " + h.Type}
	return []formats.Signature{one}, nil
}
