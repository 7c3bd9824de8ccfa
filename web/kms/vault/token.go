package vault

import (
	"context"
	"time"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web"
	"chancery/web/kms/gateway"
)

var (
	errNotRenewable = kms.Refuse(refusal.Invalid, "lease is not renewable; officers extend a token with chancery service-account renew")
	errNoChildren   = kms.Refuse(gateway.Unsupported, "tokens have no children here; give Terraform's provider skip_child_token = true")
)

type tokenAnswer struct {
	Token          string    `json:"id"`
	Name           string    `json:"display_name"`
	Policies       []string  `json:"policies"`
	TTL            int64     `json:"ttl"` // in seconds; 0 would mean that it never ends
	Expires        time.Time `json:"expire_time"`
	Issued         time.Time `json:"issue_time"`
	Created        int64     `json:"creation_time"`
	CreationTTL    int64     `json:"creation_ttl"`
	Type           string    `json:"type"`
	Path           string    `json:"path"`
	Renewable      bool      `json:"renewable"`
	Orphan         bool      `json:"orphan"`
	Accessor       string    `json:"accessor"`
	Entity         string    `json:"entity_id"`
	ExplicitMaxTTL int       `json:"explicit_max_ttl"`
	Uses           int       `json:"num_uses"`
	Meta           *struct{} `json:"meta"`
}

// lookUpToken returns the token itself too: vault login and Vault Proxy keep that one, not the one that they sent.
func (c *call) lookUpToken(context.Context) (any, error) {
	p := c.caller.Principal
	return tokenAnswer{
		Token: c.token, Name: p.Name, Policies: web.RoleTexts(p.Assignments), Type: "service", Path: "auth/token/create",
		TTL: max(1, int64(time.Until(p.Expires)/time.Second)), Expires: p.Expires.UTC(),
		Issued: p.Created.UTC(), Created: p.Created.Unix(), CreationTTL: int64(p.Expires.Sub(p.Created) / time.Second),
	}, nil
}
