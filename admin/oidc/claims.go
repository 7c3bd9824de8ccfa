package oidc

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"chancery/audit"
	"chancery/internal/plaintext"
)

// find returns a claim as its issuer wrote it, or nil. A name that begins with a slash is a JSON pointer (RFC 6901).
func (t *Token) find(name string) jsontext.Value {
	if !strings.HasPrefix(name, "/") {
		return t.members[name]
	}

	value := t.payload
	for step := range jsontext.Pointer(name).Tokens() {
		value = below(value, step)
	}
	return value
}

// below returns a member of an object or an element of a list, or nil.
func below(value jsontext.Value, step string) jsontext.Value {
	var members map[string]jsontext.Value
	if json.Unmarshal(value, &members) == nil {
		return members[step]
	}

	all := elements(value)
	index, err := strconv.ParseUint(step, 10, 16)
	if err != nil {
		return nil
	}
	if int(index) >= len(all) {
		return nil
	}
	return all[index]
}

// elements returns the elements of a list, and nil for any other value.
func elements(value jsontext.Value) (all []jsontext.Value) {
	if json.Unmarshal(value, &all) != nil {
		return nil
	}
	return all
}

// asText returns a string, number or boolean as policies write it.
func asText(value jsontext.Value) (text string, ok bool) {
	switch value.Kind() {
	case '"':
		err := json.Unmarshal(value, &text)
		return text, err == nil
	case 't', 'f':
		return string(value), true
	case '0':
		// Some issuers write 1000 as 1e3. Any other number keeps its digits, since a float64 could take it for its neighbour.
		n, err := strconv.ParseFloat(string(value), 64)
		isSmallInteger := err == nil && n == math.Trunc(n) && math.Abs(n) < 1<<53
		if isSmallInteger {
			return strconv.FormatFloat(n, 'f', -1, 64), true
		}
		return string(value), true
	}

	return "", false
}

// Claim returns a claim that is a string, number or boolean as text. A name that begins with a slash is a JSON pointer (RFC 6901).
func (t *Token) Claim(name string) (string, bool) { return asText(t.find(name)) }

// Values is like [Token.Claim], and for a list returns each such element. Providers send groups and roles as lists, and some
// leave out the brackets around a single one (hashicorp/vault-plugin-auth-jwt, claims.go).
func (t *Token) Values(name string) (values []string) {
	claim := t.find(name)
	for _, value := range append(elements(claim), claim) {
		if text, ok := asText(value); ok {
			values = append(values, text)
		}
	}
	return values
}

// Describe says what the token has under a name, as the beginning of a refusal.
func (t *Token) Describe(name string) string {
	claim := t.find(name)
	if claim == nil {
		missing := fmt.Sprintf("%s is missing from the token", audit.Text(name, 200))
		if pointer := pointerTo(t.payload, name); pointer != "" {
			missing += fmt.Sprintf(" (write the nested claim as %s)", audit.Text(string(pointer), 200))
		}
		return missing
	}

	shown := claim.Clone()
	_ = shown.Format() // it fails only for what is not JSON
	return fmt.Sprintf("%s is %s", audit.Text(name, 200), plaintext.Visible(plaintext.Clip(string(shown), 300)))
}

// pointerTo returns the pointer to the member of an object that a name like realm_access.roles is meant for, or "".
func pointerTo(object jsontext.Value, name string) jsontext.Pointer {
	var members map[string]jsontext.Value
	if json.Unmarshal(object, &members) != nil {
		return ""
	}
	if members[name] != nil {
		return jsontext.Pointer("").AppendToken(name)
	}

	// Any dot may be part of a member's name, as in kubernetes.io.
	for i, r := range name {
		if r != '.' && r != '/' {
			continue
		}
		if rest := pointerTo(members[name[:i]], name[i+1:]); rest != "" {
			return jsontext.Pointer("").AppendToken(name[:i]) + rest
		}
	}
	return ""
}

// KeptForPolicies reports whether [Token.ForPolicies] can have a claim with that name and value.
func KeptForPolicies(name, value string) bool {
	aboutTheToken := slices.Contains([]string{"iss", "aud", "exp", "iat", "nbf", "jti"}, name)
	isPointer := strings.HasPrefix(name, "/")
	isShortText := len(name)+len(value) <= maxClaim && audit.Text(value, maxClaim) == value
	return !aboutTheToken && !isPointer && isShortText
}

// ForPolicies returns the claims that policies can ask for after the login. Lists and what is too long are left out: a policy then
// does not find them, and refuses.
func (t *Token) ForPolicies() map[string]string {
	out := map[string]string{}
	size := 0
	for _, name := range slices.Sorted(maps.Keys(t.members)) {
		value, ok := t.Claim(name)
		if !ok || !KeptForPolicies(name, value) {
			continue
		}
		if size += len(name) + len(value); size > maxClaims {
			break
		}
		out[name] = value
	}

	return out
}
