package acme

import (
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"io"
	"mime"
	"net/http"
	"strings"
)

// maxBody bounds a request: a CSR for 100 names is below 10 KiB.
const maxBody = 64 << 10

// envelope is a JWS in flattened JSON serialization (RFC 7515 §7.2.2), parsed but not yet verified.
type envelope struct {
	protected, payload string // base64url
	signature          []byte
	header             header
	content            []byte // payload, decoded; empty: POST-as-GET (RFC 8555 §6.3)
}

// header holds the fields that RFC 8555 §6.2 requires in the protected header. Other members are ignored (RFC 7515 §4), except members that
// would change the meaning of the JWS. These are read only in order to refuse them.
type header struct {
	Alg   string         `json:"alg"`
	Nonce string         `json:"nonce"`
	URL   string         `json:"url"`
	KID   *string        `json:"kid"`
	JWK   jsontext.Value `json:"jwk"`
	Crit  jsontext.Value `json:"crit"` // RFC 7515 §4.1.11: we support no extensions
	B64   jsontext.Value `json:"b64"`  // RFC 7797 §7: not in ACME
	Zip   jsontext.Value `json:"zip"`  // RFC 7516 §4.1.3: no JWE here
}

// readBody reads the JWS of a request.
func readBody(r *http.Request) ([]byte, error) {
	if !isJOSEContentType(r.Header.Get("Content-Type")) {
		return nil, problem(http.StatusUnsupportedMediaType, Malformed, "Content-Type must be application/jose+json (RFC 8555 §6.2)")
	}
	if r.Header.Get("Content-Encoding") != "" {
		return nil, problem(http.StatusUnsupportedMediaType, Malformed, "Content-Encoding is not supported; send the JWS unencoded")
	}

	large := func() error {
		return problem(http.StatusRequestEntityTooLarge, Malformed, "the request is larger than %d bytes", maxBody)
	}
	if r.ContentLength > maxBody {
		return nil, large()
	}

	// A chunked body announces no length. Reading one byte more than the limit shows whether it is too large.
	body, err := io.ReadAll(io.LimitReader(r.Body, maxBody+1))
	if err != nil {
		return nil, malformed("the request's body could not be read completely")
	}
	if len(body) > maxBody {
		return nil, large()
	}

	return body, nil
}

func isJOSEContentType(contentType string) bool {
	media, params, err := mime.ParseMediaType(contentType)
	if err != nil {
		return false
	}
	return media == "application/jose+json" && len(params) == 0
}

// parseJWS parses a JWS strictly: one signature, everything protected, no duplicate members, no trailing data.
func parseJWS(body []byte) (*envelope, error) {
	var flat struct {
		Protected  *string        `json:"protected"`
		Payload    *string        `json:"payload"`
		Signature  *string        `json:"signature"`
		Header     jsontext.Value `json:"header"`
		Signatures jsontext.Value `json:"signatures"`
	}
	if err := json.Unmarshal(body, &flat); err != nil {
		return nil, malformed("the body is not a JWS in flattened JSON serialization (RFC 7515 §7.2.2): %s", jsonFault(err))
	}

	switch {
	case flat.Signatures != nil:
		return nil, malformed("a JWS must have one signature in the member signature; signatures is not allowed (RFC 8555 §6.2)")
	case flat.Header != nil:
		return nil, malformed("a JWS must have no unprotected header; put its members into protected (RFC 8555 §6.2)")
	case flat.Protected == nil, flat.Payload == nil, flat.Signature == nil:
		return nil, malformed("a JWS needs the string members protected, payload and signature")
	}

	env := &envelope{protected: *flat.Protected, payload: *flat.Payload}
	protected, err := decode64("protected", env.protected)
	if err != nil {
		return nil, err
	}
	if env.content, err = decode64("payload", env.payload); err != nil {
		return nil, err
	}

	if env.signature, err = decode64("signature", *flat.Signature); err != nil {
		return nil, err
	}
	if err := json.Unmarshal(protected, &env.header); err != nil {
		return nil, malformed("the protected header is not a JSON object as required by RFC 8555 §6.2: %s", jsonFault(err))
	}

	return env, env.header.check()
}

func (h *header) check() error {
	switch {
	case !isAllowedAlgorithm(h.Alg):
		return badAlgorithm("alg %s is not accepted", quote(h.Alg))
	case h.Crit != nil:
		return malformed("crit names extensions (RFC 7515 §4.1.11); this server supports none: leave it out")
	case h.B64 != nil:
		return malformed("b64 (RFC 7797) is not allowed in ACME: leave it out")
	case h.Zip != nil:
		return malformed("zip is not allowed in a JWS: leave it out")
	case h.KID != nil && h.JWK != nil:
		return malformed("jwk and kid are mutually exclusive (RFC 8555 §6.2)")
	case h.KID == nil && h.JWK == nil:
		return malformed("the protected header needs kid, or jwk for a new account (RFC 8555 §6.2)")
	}

	return nil
}

// verify checks the signature with the key (RFC 8555 §6.2).
func (e *envelope) verify(k *accountKey) error {
	// The sender chooses alg, so it must fit the type of the key. That rules out algorithm confusion.
	if !k.allows(e.header.Alg) {
		return badAlgorithm("alg %s does not match the account key; for this key use %s",
			e.header.Alg, strings.Join(k.algorithms(), " or "))
	}
	if !k.verifies(e.header.Alg, []byte(e.protected+"."+e.payload), e.signature) {
		return malformed("the signature does not verify with the key of the account; sign protected + \".\" + payload with it")
	}
	return nil
}

// decodeObject decodes the payload into v. It must be one JSON object.
func (e *envelope) decodeObject(v any) error {
	if len(e.content) == 0 {
		return malformed("the payload is empty, which is a POST-as-GET (RFC 8555 §6.3); this URL needs a JSON object")
	}

	// Unmarshal alone would accept null for an object.
	if jsontext.Value(e.content).Kind() != jsontext.KindBeginObject {
		return malformed("the payload must be one JSON object (RFC 8555 §6.2)")
	}
	if err := json.Unmarshal(e.content, v); err != nil {
		return malformed("the payload is not the JSON object that this URL needs: %s", jsonFault(err))
	}
	return nil
}

// decode64 decodes base64url without padding, in its one canonical form.
func decode64(member, s string) ([]byte, error) {
	b, err := base64.RawURLEncoding.Strict().DecodeString(s)

	// Even the strict decoder skips line breaks, which only the length reveals.
	canonical := err == nil && base64.RawURLEncoding.EncodedLen(len(b)) == len(s)
	if !canonical {
		return nil, malformed("%s must be base64url without padding (RFC 7515 §2)", member)
	}
	return b, nil
}

// jsonFault describes an error of the JSON decoder in fixed words, because the decoder's own text quotes the untrusted input.
func jsonFault(err error) string {
	text := err.Error()
	switch {
	case strings.Contains(text, "duplicate"):
		return "a member appears twice"
	case strings.Contains(text, "UTF-8"):
		return "it is not UTF-8"
	case strings.Contains(text, "after top-level value"):
		return "it has trailing data"
	case strings.Contains(text, "cannot unmarshal"):
		return "a member has the wrong JSON type"
	case strings.Contains(text, "EOF"):
		return "it ends too early"
	}

	return "it is not valid JSON"
}
