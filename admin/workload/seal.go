package workload

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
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
	Roles       []string            `json:"r,omitzero"` // the token never has more roles
	Claims      map[string]string   `json:"c,omitzero"`
	Marks       []byte              `json:"g"`          // digest of the marks of its scopes at the login
	Chain       []link              `json:"p"`          // its ancestors, then the token itself
	Nonce       string              `json:"u,omitzero"` // of a recorded token; it is in no row, so the token cannot be rebuilt from one

	notAfter int64  // when its origin expires; 0: not known
	record   string // the mark that its row must have; "": the MAC suffices
}

// link is one token of a chain. Times are seconds since 1970.
type link struct {
	ID      string `json:"i"`
	Issued  int64  `json:"a"`
	TTL     int64  `json:"d"` // in seconds: how long it lasts without a renewal, and at most after one
	EndsBy  int64  `json:"z"`
	Extends bool   `json:"n,omitzero"` // the token can be renewed
}

// ownLink returns the link of the token itself.
func (c content) ownLink() link { return c.Chain[len(c.Chain)-1] }

func contentOf(who admin.Principal) content {
	c := content{Kind: who.Kind, Subject: who.Requester(), Credential: who.Credential, Roles: roleTexts(who.Assignments)}
	if !who.Expires.IsZero() {
		c.notAfter = who.Expires.Unix()
	}
	return c
}

func roleTexts(roles []rbac.Assignment) (texts []string) {
	for _, a := range roles {
		texts = append(texts, a.String())
	}
	return texts
}

// Secret is the key of the MAC of short tokens. All nodes share it, and tokens end when it changes.
type Secret struct {
	Key []byte // at least 32 bytes that are used for nothing else

	// InDatabase means that Key follows from the database alone, so that anyone with a copy can compute the MAC. A token then counts
	// only if the server recorded its hash when it issued it, as with API tokens.
	InDatabase bool
}

// minSecret is in bytes: with an empty secret anyone could forge tokens.
const minSecret = 32

func (s *Service) secret(ctx context.Context) (Secret, error) {
	secret, err := s.cfg.Secret(ctx)
	if err != nil {
		return Secret{}, err
	}
	if len(secret.Key) < minSecret {
		return Secret{}, errors.New("there is no secret for short tokens")
	}
	return secret, nil
}

func (secret Secret) mac(text []byte) []byte {
	h := hmac.New(sha256.New, secret.Key)
	h.Write([]byte("chancery/pass/v2\n"))
	h.Write(text)
	return h.Sum(nil)
}

// recordOf returns the mark that the row of a token must have, or "" if it needs none.
func (secret Secret) recordOf(text []byte) string {
	if !secret.InDatabase {
		return ""
	}
	return fmt.Sprintf("issued %x", sha256.Sum256(text))
}

// seal makes the token for the last link of a chain, and records it if the secret requires that. It returns the token with its content.
func (s *Service) seal(ctx context.Context, c content) (string, content, error) {
	secret, err := s.secret(ctx)
	if err != nil {
		return "", content{}, err
	}

	// A child must not reveal the nonce of its parent.
	c.Nonce = ""
	if secret.InDatabase {
		c.Nonce = rand.Text()
	}
	text, err := json.Marshal(c, json.Deterministic(true))
	if err != nil {
		return "", content{}, fmt.Errorf("encoding a token: %w", err)
	}

	c.record = secret.recordOf(text)
	if c.record != "" {
		own := c.ownLink()
		row := State{ID: own.ID, Mark: c.record, Keep: own.Issued + own.TTL + maxSkew}
		if err := s.cfg.Ledger.Write(ctx, PutState{State: row, At: s.cfg.Now()}); err != nil {
			return "", content{}, fmt.Errorf("recording a token: %w", err)
		}
	}

	return prefix + base64.RawURLEncoding.EncodeToString(append(secret.mac(text), text...)), c, nil
}

func errForeign() *Denial {
	return &Denial{Told: "the token was not issued by this CA, or the key that protects tokens has changed", unproved: true}
}

// open checks the MAC of a token, and returns its content. That is not yet a reason to trust it: see [Service.checkShortToken].
func (s *Service) open(ctx context.Context, token string) (content, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(strings.TrimPrefix(token, prefix))
	hasMAC := err == nil && len(raw) >= sha256.Size
	if !hasMAC {
		return content{}, errForeign()
	}
	mac, text := raw[:sha256.Size], raw[sha256.Size:]

	secret, err := s.secret(ctx)
	if err != nil {
		return content{}, err
	}
	if !hmac.Equal(mac, secret.mac(text)) {
		return content{}, errForeign()
	}

	// Nothing is parsed before the MAC is verified.
	var c content
	if json.Unmarshal(text, &c) != nil || len(c.Chain) == 0 {
		return content{}, errForeign()
	}
	c.record = secret.recordOf(text)
	return c, nil
}
