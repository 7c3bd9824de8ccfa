package signedtext

import (
	"bytes"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Header is the protected header of a JWS (RFC 7515 §4.1).
type Header struct {
	Algorithm string `json:"alg"` // RS256, ES256 or ES384
	// Plain is false, and not nil, if the payload is signed as it is and appears elsewhere (RFC 7797).
	Plain    *bool    `json:"b64,omitzero"`
	Critical []string `json:"crit,omitzero"` // "b64" if that is set
	// Type keeps signatures of files apart from tokens (RFC 8725 §3.11).
	Type         string   `json:"typ"`
	KeyID        string   `json:"kid,omitzero"`
	Certificates []string `json:"x5c,omitzero"` // DER in base64, the signer's first
}

var jwsAlgorithms = []string{"RS256", "ES256", "ES384"}

// Detached reports whether the payload is signed as it is.
func (h Header) Detached() bool { return h.Plain != nil && !*h.Plain }

// Check refuses headers that a signature of a file must not have, above all the headers of tokens.
func (h Header) Check() error {
	switch {
	case !slices.Contains(jwsAlgorithms, h.Algorithm):
		return fmt.Errorf("alg is %.20q; %q are allowed", h.Algorithm, jwsAlgorithms)
	case !mediaType(h.Type):
		return errors.New("typ must say what is signed, such as \"JOSE\" or \"sbom+json\"")
	case strings.Contains(strings.ToLower(h.Type), "jwt"):
		return fmt.Errorf("typ %q is that of a token, which gives access; files are signed with another, such as \"JOSE\"", h.Type)
	case h.Plain != nil && *h.Plain, h.Detached() != slices.Equal(h.Critical, []string{"b64"}), !h.Detached() && h.Critical != nil:
		return errors.New("crit must be [\"b64\"] where b64 is false, and both be absent elsewhere (RFC 7797 §6)")
	}

	return nil
}

// JWS returns the signing input of a payload (RFC 7515 §5.1).
func JWS(h Header, payload []byte) ([]byte, error) {
	if err := h.Check(); err != nil {
		return nil, err
	}

	text, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}

	b := append(base64.RawURLEncoding.AppendEncode(nil, text), '.')
	if h.Detached() {
		return append(b, payload...), nil
	}

	return base64.RawURLEncoding.AppendEncode(b, payload), nil
}

func checkJWS(message []byte) error {
	first, payload, _ := bytes.Cut(message, []byte("."))
	text, err := base64.RawURLEncoding.DecodeString(string(first))
	if err != nil {
		return fmt.Errorf("header: %w", err)
	}

	var h Header
	if err := json.Unmarshal(text, &h, json.RejectUnknownMembers(true)); err != nil {
		return fmt.Errorf("header: %w", err)
	}

	if !h.Detached() {
		if payload, err = base64.RawURLEncoding.DecodeString(string(payload)); err != nil {
			return fmt.Errorf("payload: %w", err)
		}
	}

	again, err := JWS(h, payload)
	if err == nil && !bytes.Equal(again, message) {
		err = errors.New("its header is not encoded the way this program writes it")
	}

	return err
}
