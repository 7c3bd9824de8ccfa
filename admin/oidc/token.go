package oidc

import (
	"context"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"chancery/audit"
	"chancery/internal/plaintext"
)

// Limits on the token of a workload.
const (
	maxToken  = 16 << 10
	maxName   = 255 // of the subject
	maxClaim  = 256
	maxClaims = 4 << 10 // of all claims together: they travel in a header with every request

	earlyBy = 5 * time.Minute // how far the issuer's clock may be ahead
)

// TokenError tells the sender what is wrong with a token. It does not say what was expected, because anyone can send one.
type TokenError struct {
	Claim  string // "": the token as a whole
	Detail string
}

func (e *TokenError) Error() string { return e.Detail }

// TokenErrorf formats a [TokenError].
func TokenErrorf(claim, format string, args ...any) error {
	return &TokenError{claim, fmt.Sprintf(format, args...)}
}

// IssuerOf reads the issuer of a token without verifying it, only to choose the keys.
func IssuerOf(token string) (string, error) {
	parts := strings.Split(token, ".")
	if len(parts) != 3 || len(token) > maxToken {
		return "", TokenErrorf("", "it is not a signed JWT of at most %d bytes (RFC 7519): three parts in base64url with dots between them",
			maxToken)
	}

	var says struct {
		Issuer string `json:"iss"`
	}

	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err == nil {
		err = json.Unmarshal(payload, &says)
	}
	if err != nil {
		return "", TokenErrorf("", "its claims cannot be read; send the token as the CI system gave it")
	}

	return says.Issuer, nil
}

// Token is the verified token of a workload. Its audience is the caller's to check.
type Token struct {
	Subject  string
	Audience []string

	payload jsontext.Value
	members map[string]jsontext.Value // of the payload
}

// Verify checks the signature, issuer and times of a token. Errors: *TokenError, ErrUnavailable.
func (i *Issuer) Verify(ctx context.Context, token string, now time.Time) (*Token, error) {
	issuer, err := IssuerOf(token)
	if err != nil {
		return nil, err
	}
	if issuer == "" && i.trust.Issuer != "" {
		return nil, TokenErrorf("iss", "the token has no claim iss, but this login has an issuer")
	}
	if issuer != i.trust.Issuer {
		return nil, TokenErrorf("iss", "iss is %q, which is not the issuer of this login", plaintext.Clip(issuer, 200))
	}

	payload, err := i.signedPayload(ctx, token, now)
	if err != nil {
		return nil, err
	}

	var c claims
	if err := json.Unmarshal(payload, &c.all); err != nil {
		return nil, TokenErrorf("", "its claims cannot be read")
	}
	if own := c.duplicateClaim(); own != "" {
		return nil, TokenErrorf(own, "the token has the claim %s in another spelling too; remove it", own)
	}
	if err := c.checkTimes(now); err != nil {
		return nil, err
	}

	t := &Token{Subject: c.text("sub"), Audience: c.texts("aud"), payload: payload}
	if err := json.Unmarshal(payload, &t.members); err != nil {
		return nil, TokenErrorf("", "its claims cannot be read")
	}
	if t.Subject == "" || audit.Text(t.Subject, maxName) != t.Subject {
		return nil, TokenErrorf("sub", "sub must be plain text of 1 to %d bytes", maxName)
	}

	return t, nil
}

func (i *Issuer) signedPayload(ctx context.Context, token string, now time.Time) ([]byte, error) {
	var allowed []jose.SignatureAlgorithm
	for _, name := range algorithms {
		allowed = append(allowed, jose.SignatureAlgorithm(name))
	}

	signed, err := jose.ParseSignedCompact(token, allowed)
	if err != nil {
		return nil, TokenErrorf("", "the token is not valid: %s", audit.Text(err.Error(), 200))
	}

	// If no known key fits, the issuer may have rotated its keys, so the second pass fetches them again.
	id := signed.Signatures[0].Header.KeyID
	for _, missed := range []bool{false, true} {
		keys, err := i.currentKeys(ctx, now, missed)
		if err != nil {
			return nil, err
		}

		for _, key := range keys {
			bothHaveIDs := id != "" && key.KeyID != ""
			if bothHaveIDs && key.KeyID != id {
				continue
			}
			if payload, err := signed.Verify(key.Key); err == nil {
				return payload, nil
			}
		}
	}

	// While the issuer does not answer, a key that we do not know may be its new key.
	knowsID := slices.ContainsFunc(i.keys.Load().all, func(key jose.JSONWebKey) bool { return key.KeyID == id })
	if failure := i.failure.Load(); failure != nil && id != "" && !knowsID {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, *failure)
	}

	return nil, ErrNoKeyFits
}

// ErrNoKeyFits is the [TokenError] of a token that is forged, or signed by a key that is not known.
var ErrNoKeyFits = TokenErrorf("", "the token is not valid: no key of its issuer made its signature")

func (c claims) checkTimes(now time.Time) error {
	if c.all["exp"] == nil {
		return TokenErrorf("exp", "the token never expires; ask its issuer for one that does")
	}

	expires, isNumber := c.all["exp"].(float64)
	if !isNumber {
		return TokenErrorf("exp", "exp is not a number of seconds (RFC 7519 §4.1.4)")
	}
	if expires <= float64(now.Unix()) {
		return TokenErrorf("exp", "the token expired at %s; ask its issuer for a new one",
			time.Unix(int64(expires), 0).UTC().Format(time.RFC3339))
	}
	if starts, _ := c.all["nbf"].(float64); starts > float64(now.Add(earlyBy).Unix()) {
		return TokenErrorf("nbf", "the token is not valid yet; compare the clocks of its issuer and of this server")
	}

	return nil
}
