package vault

import (
	"cmp"
	"context"
	"crypto/x509"
	"net/http"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/workload"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web"
	"chancery/web/compat/gateway"
)

var errOtherToken = kms.Refuse(gateway.Unsupported,
	"unsupported path; a token looks up, renews and revokes only itself (-self), and chancery workload revoke revokes other tokens")

// authAnswer is what a login, a renewal and a new child token answer with. It is not data, and has its own place in the envelope.
type authAnswer struct {
	Token         string            `json:"client_token"`
	Accessor      string            `json:"accessor"`
	Policies      []string          `json:"policies"`
	TokenPolicies []string          `json:"token_policies"`
	Metadata      map[string]string `json:"metadata"`
	TTL           int64             `json:"lease_duration"`
	Renewable     bool              `json:"renewable"`
	Entity        string            `json:"entity_id"`
	Type          string            `json:"token_type"`
	Orphan        bool              `json:"orphan"`
	MFA           *struct{}         `json:"mfa_requirement"`
	Uses          int               `json:"num_uses"`
}

func authOf(t *workload.Token) *authAnswer {
	roles := web.RoleTexts(t.Assignments)
	return &authAnswer{
		Token: t.Text, Accessor: t.Accessor, Policies: roles, TokenPolicies: roles, Metadata: map[string]string{"requester": t.Requester()},
		TTL: secondsLeft(t), Renewable: t.Renewable, Type: "service", Orphan: t.Orphan,
	}
}

// secondsLeft is 0 only for a token that never expires.
func secondsLeft(t *workload.Token) int64 {
	if t.Expires.IsZero() {
		return 0
	}
	return max(1, t.Expires.Unix()-time.Now().Unix())
}

type loginRequest struct {
	Role     text `json:"role"`
	JWT      text `json:"jwt"`
	RoleID   text `json:"role_id"`
	SecretID text `json:"secret_id"`
	Name     text `json:"name"`
}

func (c *call) logIn(ctx context.Context, r *http.Request, path string) (any, error) {
	in, err := decode[loginRequest](c)
	if err != nil {
		return nil, err
	}

	t, err := c.Tokens.LogIn(ctx, path, workload.Proof{
		Role: string(cmp.Or(in.Role, in.Name)), JWT: string(in.JWT), RoleID: string(in.RoleID), SecretID: string(in.SecretID),
		Client: func() (admin.Principal, *x509.Certificate, error) { return c.ByCertificate(r) },
	})
	if err != nil {
		return nil, err
	}

	return authOf(t), nil
}

type tokenAnswer struct {
	Token          string     `json:"id"`
	Name           string     `json:"display_name"`
	Policies       []string   `json:"policies"`
	TTL            int64      `json:"ttl"`
	Expires        *time.Time `json:"expire_time"`
	Issued         time.Time  `json:"issue_time,omitzero"`
	Created        int64      `json:"creation_time"`
	CreationTTL    int64      `json:"creation_ttl"`
	Type           string     `json:"type"`
	Path           string     `json:"path"`
	Renewable      bool       `json:"renewable"`
	Orphan         bool       `json:"orphan"`
	Accessor       string     `json:"accessor"`
	Entity         string     `json:"entity_id"`
	ExplicitMaxTTL int        `json:"explicit_max_ttl"`
	Uses           int        `json:"num_uses"`
	Meta           *struct{}  `json:"meta"`
}

// lookUpToken returns the token itself too: vault login and Vault Proxy keep that token, not the token that they sent.
func (c *call) lookUpToken(context.Context) (any, error) {
	t := c.token
	out := tokenAnswer{
		Token: t.Text, Name: cmp.Or(t.Name, t.Requester()), Policies: web.RoleTexts(t.Assignments), Type: "service",
		Path: "auth/token/create", TTL: secondsLeft(t), Renewable: t.Renewable, Orphan: t.Orphan, Accessor: t.Accessor,
	}
	if t.Orphan && t.Path != "" {
		out.Path = "auth/" + t.Path + "/login"
	}

	if !t.Expires.IsZero() {
		out.Expires = new(t.Expires.UTC())
		out.Issued = t.Created.UTC()
		out.Created = t.Created.Unix()
		out.CreationTTL = int64(cmp.Or(t.TTL, t.Expires.Sub(t.Created)) / time.Second)
	}

	return out, nil
}

type renewRequest struct {
	Increment duration `json:"increment"`
	Token     harmless `json:"token"`
}

func (c *call) renewToken(ctx context.Context) (any, error) {
	in, err := decode[renewRequest](c)
	if err != nil {
		return nil, err
	}
	t, err := c.Tokens.Renew(ctx, c.token, time.Duration(in.Increment), c.certificate)
	if err != nil {
		return nil, err
	}
	return authOf(t), nil
}

func (c *call) revokeToken(ctx context.Context) (any, error) {
	if err := c.Tokens.Revoke(ctx, c.token); err != nil {
		return nil, err
	}
	return noContent, nil
}

type childRequest struct {
	TTL       duration `json:"ttl"`
	Lease     duration `json:"lease"` // the old name
	MaxTTL    duration `json:"explicit_max_ttl"`
	Renewable *flag    `json:"renewable"`
	Policies  list     `json:"policies"`

	ID       text     `json:"id"`
	NoParent flag     `json:"no_parent"`
	Period   duration `json:"period"`
	Uses     number   `json:"num_uses"`
	Alias    text     `json:"entity_alias"`

	Name      harmless `json:"display_name"`
	Meta      harmless `json:"meta"`
	NoDefault harmless `json:"no_default_policy"`
	Type      harmless `json:"type"`
}

func (c *call) createToken(ctx context.Context) (any, error) {
	in, err := decode[childRequest](c)
	if err != nil {
		return nil, err
	}
	if in.ID+in.Alias != "" || bool(in.NoParent) || in.Period != 0 || in.Uses != 0 {
		return nil, kms.Refuse(refusal.Invalid,
			"id, no_parent, period, num_uses and entity_alias are not supported: a child token is limited by its time and its parent")
	}

	asked := workload.Child{
		TTL: time.Duration(cmp.Or(in.TTL, in.Lease)), MaxTTL: time.Duration(in.MaxTTL),
		Renewable: in.Renewable == nil || bool(*in.Renewable),
	}
	if len(in.Policies) > 0 { // Vault's policy "default" allows what every token may do here
		asked.Roles = slices.DeleteFunc(in.Policies, func(name string) bool { return name == "default" })
	}

	t, err := c.Tokens.Child(ctx, c.token, asked)
	if err != nil {
		return nil, err
	}

	return authOf(t), nil
}
