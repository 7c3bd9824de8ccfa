package workload

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
)

// prefix marks short tokens, for scanners of leaked secrets and to distinguish them from other tokens.
const prefix = "chw_"

// IsToken distinguishes short tokens from others.
func IsToken(token string) bool { return strings.HasPrefix(token, prefix) }

// content is what a token says under its MAC. The names are short, as it travels with every request.
type content struct {
	Kind        admin.PrincipalKind `json:"k"`
	Login       string              `json:"l,omitzero"` // "": a build, or the child of a token that is not short
	Role        string              `json:"o,omitzero"`
	Terms       []byte              `json:"t,omitzero"` // digest of the role at the login
	Subject     string              `json:"s,omitzero"` // of a service account: its requester name
	Credential  string              `json:"m,omitzero"` // of a service account
	Certificate []byte              `json:"x,omitzero"` // with which it logged in
	Roles       []string            `json:"r,omitzero"` // it never has more
	Claims      map[string]string   `json:"c,omitzero"`
	Marks       []byte              `json:"g"` // digest of the marks of its scopes at the login
	Chain       []link              `json:"p"` // its ancestors, then the token itself

	notAfter int64 // when its origin ends; 0: not known
}

// link is one token of a chain. Times are seconds since 1970.
type link struct {
	ID      string `json:"i"`
	Issued  int64  `json:"a"`
	TTL     int64  `json:"d"` // in seconds: how long it lasts without a renewal, and at most after one
	EndsBy  int64  `json:"z"`
	Extends bool   `json:"n,omitzero"` // it can be renewed
}

func contentOf(who admin.Principal) content {
	c := content{Kind: who.Kind, Subject: who.Requester(), Credential: who.Credential, Roles: roleTexts(who.Assignments)}
	if !who.Expires.IsZero() {
		c.notAfter = who.Expires.Unix()
	}
	return c
}

func roleTexts(roles []admin.Assignment) (texts []string) {
	for _, a := range roles {
		texts = append(texts, a.String())
	}
	return texts
}

func (s *Service) seal(ctx context.Context, c content) (string, error) {
	text, err := json.Marshal(c, json.Deterministic(true))
	if err != nil {
		return "", fmt.Errorf("encoding a token: %w", err)
	}
	mac, err := s.mac(ctx, text)
	if err != nil {
		return "", err
	}
	return prefix + base64.RawURLEncoding.EncodeToString(append(mac, text...)), nil
}

func (s *Service) open(ctx context.Context, token string) (c content, err error) {
	foreign := deny("the token was not issued by this CA, or the key that protects tokens has changed")
	raw, err := base64.RawURLEncoding.Strict().DecodeString(strings.TrimPrefix(token, prefix))
	if err != nil || len(raw) < sha256.Size {
		return c, foreign
	}
	text := raw[sha256.Size:]
	mac, err := s.mac(ctx, text)
	if err != nil {
		return c, err
	}
	if !hmac.Equal(raw[:sha256.Size], mac) || json.Unmarshal(text, &c) != nil || len(c.Chain) == 0 {
		return content{}, foreign
	}
	return c, nil
}

// minSecret is in bytes: with an empty secret anyone could forge tokens.
const minSecret = 32

func (s *Service) mac(ctx context.Context, text []byte) ([]byte, error) {
	secret, err := s.cfg.Secret(ctx)
	if err != nil {
		return nil, err
	}
	if len(secret) < minSecret {
		return nil, errors.New("there is no secret for short tokens")
	}
	h := hmac.New(sha256.New, secret)
	h.Write([]byte("chancery/pass/v2\n"))
	h.Write(text)
	return h.Sum(nil), nil
}
