package admin

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// PassLife is how long a pass lasts. Passes cannot be revoked, because they are not stored.
const PassLife = 10 * time.Minute

// minSecret is the minimum secret length in bytes: with an empty one anyone could forge passes.
const minSecret = 32

// passPrefix marks passes, for scanners of leaked secrets and to distinguish them from other tokens.
const passPrefix = "chw_"

// Passes issues and reads the tokens of workloads. A pass carries its holder and roles under a MAC: all nodes that share the
// secret accept it, and no table grows with every build.
type Passes struct {
	Secret []byte           // 32 bytes, used for nothing else
	Now    func() time.Time // nil: time.Now
}

// pass is the content of a pass. Roles are as [ParseAssignment] reads them.
type pass struct {
	Name    string            `json:"n"`
	Roles   []string          `json:"r"`
	Claims  map[string]string `json:"c,omitempty"`
	Expires int64             `json:"e"` // seconds since 1970
}

// CheckWorkload checks that roles can be a workload's: it signs, and does nothing else.
func CheckWorkload(roles []Assignment) error {
	if len(roles) == 0 || slices.ContainsFunc(roles, func(a Assignment) bool { return a.Role != Signer }) {
		return fmt.Errorf("a workload must have the role %s, for all keys or for one: %s,key=release", Signer, Signer)
	}
	return CheckAssignments(roles)
}

// Issue makes the pass of a workload.
func (p Passes) Issue(who Principal) (string, error) {
	if len(p.Secret) < minSecret {
		return "", errors.New("issuing a pass: there is no secret for it")
	}
	if who.Kind != ByWorkload {
		return "", fmt.Errorf("issuing a pass for %s: only workloads get one", who.Requester())
	}
	if err := CheckWorkload(who.Assignments); err != nil {
		return "", fmt.Errorf("issuing a pass for %s: only workloads get one: %w", who.Requester(), err)
	}
	one := pass{Name: who.Name, Claims: who.Claims, Expires: p.now().Add(PassLife).Unix()}
	for _, a := range who.Assignments {
		one.Roles = append(one.Roles, a.String())
	}
	text, err := json.Marshal(one, json.Deterministic(true))
	if err != nil {
		return "", fmt.Errorf("encoding a pass: %w", err)
	}
	return passPrefix + base64.RawURLEncoding.EncodeToString(append(p.mac(text), text...)), nil
}

// IsPass distinguishes passes from other tokens.
func IsPass(token string) bool { return strings.HasPrefix(token, passPrefix) }

// Principal returns the holder of a pass, or ErrUnknownMachine.
func (p Passes) Principal(token string) (Principal, error) {
	raw, err := base64.RawURLEncoding.Strict().DecodeString(strings.TrimPrefix(token, passPrefix))
	if err != nil || len(p.Secret) < minSecret || !IsPass(token) || len(raw) < sha256.Size ||
		!hmac.Equal(raw[:sha256.Size], p.mac(raw[sha256.Size:])) {
		return Principal{}, ErrUnknownMachine
	}
	var one pass
	if err := json.Unmarshal(raw[sha256.Size:], &one); err != nil || p.now().Unix() >= one.Expires {
		return Principal{}, ErrUnknownMachine
	}
	who := Principal{Kind: ByWorkload, Name: one.Name, Claims: one.Claims}
	for _, text := range one.Roles {
		a, err := ParseAssignment(text)
		if err != nil {
			return Principal{}, ErrUnknownMachine
		}
		who.Assignments = append(who.Assignments, a)
	}
	if CheckWorkload(who.Assignments) != nil {
		return Principal{}, ErrUnknownMachine
	}
	return who, nil
}

func (p Passes) mac(text []byte) []byte {
	h := hmac.New(sha256.New, p.Secret)
	h.Write([]byte("chancery/pass/v1\n"))
	h.Write(text)
	return h.Sum(nil)
}

func (p Passes) now() time.Time {
	if p.Now != nil {
		return p.Now()
	}
	return time.Now()
}
