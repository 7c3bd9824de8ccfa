package acme

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"hash"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
)

// Binding is an external account key, with which an administrator lets someone create an account (external account binding,
// RFC 8555 §7.3.4).
type Binding struct {
	ID          string // the kid: 22 base64url characters
	Provisioner string
	Key         []byte       // MAC key, 32 bytes; empty if it was lost with the database secret
	Label       string       // human-readable: who it was given to
	Group       string       // provisioner group, or ""; its accounts get the group's rights
	Reusable    bool         // for any number of accounts; otherwise for one
	Creator     string       // requester
	Origin      admin.Origin `json:",omitzero"` // the credential with which Creator created it; zero if officers did, or an earlier release
	Created     time.Time
	Expires     time.Time
	Revoked     time.Time // zero: not
	Accounts    int       // number created with it
}

// isValidAt reports whether the key is neither revoked nor expired.
func (b Binding) isValidAt(now time.Time) bool { return b.Revoked.IsZero() && b.Expires.After(now) }

// PutBinding stores a new binding.
type PutBinding struct{ Binding }

// RevokeBinding revokes an external account key; its accounts are unaffected. It fails with audit.ErrConflict if the key is
// already revoked or does not exist.
type RevokeBinding struct {
	ID string
	At time.Time
}

// RowChange marks the types as audit.RowChange; dbstore applies them.
func (PutBinding) RowChange()    {}
func (RevokeBinding) RowChange() {}

var macs = map[string]func() hash.Hash{"HS256": sha256.New, "HS384": sha512.New384, "HS512": sha512.New}

// isEmptyBinding reports whether an externalAccountBinding is absent or empty. Clients that always write the member send null,
// "", {}, or a JWS of empty strings.
func isEmptyBinding(text jsontext.Value) bool {
	var one string
	if text == nil || json.Unmarshal(text, &one) == nil {
		return one == ""
	}

	var members map[string]string
	if json.Unmarshal(text, &members) != nil {
		return false
	}

	for _, v := range members {
		if v != "" {
			return false
		}
	}

	return true
}

// checkBinding verifies the externalAccountBinding of a new account, and returns its external account key. The binding is a JWS
// over the account's public key, with an HMAC under that secret (RFC 8555 §7.3.4). Whether a key for one account is still unused
// is decided later, by [CreateAccount].
func (s *Server) checkBinding(ctx context.Context, req *request, text []byte) (Binding, error) {
	refuse := func(format string, args ...any) (Binding, error) {
		return Binding{}, problem(http.StatusUnauthorized, Unauthorized, "externalAccountBinding: "+format, args...)
	}

	var in struct {
		Protected string `json:"protected"`
		Payload   string `json:"payload"`
		Signature string `json:"signature"`
	}
	if err := json.Unmarshal(text, &in, json.RejectUnknownMembers(true)); err != nil {
		return Binding{}, malformed(
			"externalAccountBinding must be a JWS with only protected, payload and signature (RFC 8555 §7.3.4): %s", jsonFault(err))
	}
	protected, err := decode64("externalAccountBinding.protected", in.Protected)
	if err != nil {
		return Binding{}, err
	}

	var head struct {
		Alg string `json:"alg"`
		KID string `json:"kid"`
		URL string `json:"url"`
	}
	if err := json.Unmarshal(protected, &head, json.RejectUnknownMembers(true)); err != nil {
		return Binding{}, malformed(
			"the protected header of externalAccountBinding must have alg, kid and url and nothing else, so no nonce (RFC 8555 §7.3.4): %s",
			jsonFault(err))
	}
	mac, known := macs[head.Alg]
	switch {
	case !known:
		return Binding{}, malformed("alg of externalAccountBinding must be HS256, HS384 or HS512 (RFC 8555 §7.3.4)")
	case head.URL != req.env.header.URL:
		return Binding{}, malformed("url of externalAccountBinding must be that of the request (RFC 8555 §7.3.4)")
	}

	// The form of kid is checked before the lookup, because PostgreSQL fails on some strings instead of finding nothing.
	const unknown = "there is no such kid for this provisioner; ask an administrator for one"
	if !IsID(head.KID) {
		return refuse(unknown)
	}
	b, err := s.cfg.Storage.Accounts.ACMEBinding(ctx, head.KID)
	if errors.Is(err, audit.ErrNotFound) {
		return refuse(unknown)
	}
	if err != nil {
		return Binding{}, fmt.Errorf("reading the external account key: %w", err)
	}
	if b.Provisioner != req.dir.name {
		return refuse(unknown)
	}

	// Anybody can compute a MAC under an empty key.
	if len(b.Key) == 0 {
		return refuse(unknown)
	}

	m := hmac.New(mac, b.Key)
	m.Write([]byte(in.Protected + "." + in.Payload))
	signature, err := base64.RawURLEncoding.Strict().DecodeString(in.Signature)
	authentic := err == nil && hmac.Equal(signature, m.Sum(nil))
	if !authentic {
		return refuse(
			"the signature does not verify: the key is not the one that belongs to kid; copy both again, without quotes or spaces")
	}

	// The payload must be the key that signed the request. Otherwise a recorded binding could register anybody's key.
	payload, err := decode64("externalAccountBinding.payload", in.Payload)
	if err != nil {
		return Binding{}, err
	}
	k, err := parseKey(payload)
	bindsThisKey := err == nil && k.thumbprint == req.key.thumbprint
	switch {
	case !bindsThisKey:
		return Binding{}, malformed(
			"the payload of externalAccountBinding must be the key of the new account, the jwk of the request (RFC 8555 §7.3.4)")
	case !b.Revoked.IsZero():
		return refuse("the external account key was revoked; ask an administrator for another")
	case !s.cfg.Now().Before(b.Expires):
		return refuse("the external account key expired at %s; ask an administrator for another", timestamp(b.Expires))
	}

	orphaned, err := s.Office.IsOrphaned(ctx, b)
	if err != nil {
		return Binding{}, err
	}
	if orphaned {
		return refuse("the external account key became invalid when its creator lost access; ask an administrator for another")
	}
	return b, nil
}

// IsOrphaned reports whether the creator of an external account key has lost the access with which it was created. The key then creates no
// more accounts; accounts that exist are unaffected.
func (off *Office) IsOrphaned(ctx context.Context, b Binding) (bool, error) {
	creator, err := off.cfg.Creators.Creator(ctx, admin.Creator{Requester: b.Creator, Origin: b.Origin, At: b.Created})
	if errors.Is(err, admin.ErrAccessEnded) {
		return true, nil
	}
	if err != nil {
		return false, fmt.Errorf("looking for the creator of external account key %s: %w", b.ID, err)
	}

	// A key that officers approved as part of a request has no origin. Its creator only had to be able to ask them.
	byRequest := b.Origin.Kind == "" && creator.May(rbac.Propose, rbac.Resource{})
	return !creator.May(rbac.IssueCertificates, rbac.Resource{}) && !byRequest, nil
}
