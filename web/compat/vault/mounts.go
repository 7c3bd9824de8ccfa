package vault

import (
	"context"
	"strings"

	"chancery/enrol/mounts"
	"chancery/feature"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/web/compat/gateway"
)

// mountAnswer describes a mount. Terraform forgets a certificate whose mount it does not find, and asks for another.
type mountAnswer struct {
	Type        string            `json:"type"`
	Path        string            `json:"path,omitzero"`
	Description string            `json:"description"`
	Accessor    string            `json:"accessor"`
	Local       bool              `json:"local"`
	SealWrap    bool              `json:"seal_wrap"`
	Options     map[string]string `json:"options"`
	Config      struct {
		DefaultTTL int `json:"default_lease_ttl"`
		MaxTTL     int `json:"max_lease_ttl"`
	} `json:"config"`
}

func describeMount(m *mounts.Mount) mountAnswer {
	return mountAnswer{Type: m.Type, Accessor: m.Type + "_" + m.Name}
}

var transitMount = &mounts.Mount{Name: mounts.Transit, Path: mounts.Transit, Type: mounts.Transit}

func (c *call) listMounts(ctx context.Context) (any, error) {
	all, err := c.Mounts.Mounts(ctx)
	if err != nil {
		return nil, err
	}
	ofSigners, err := c.signerMounts(ctx)
	if err != nil {
		return nil, err
	}

	out := map[string]mountAnswer{}
	if c.Features.Has(feature.Encryption) || c.Features.Has(feature.Signing) {
		out[transitMount.Path+"/"] = describeMount(transitMount)
	}
	for _, m := range append(ofSigners, all...) {
		out[m.Path+"/"] = describeMount(m)
	}
	return out, nil
}

func (c *call) mountOf(ctx context.Context, path string) (*mounts.Mount, string, error) {
	if first, rest, _ := strings.Cut(path, "/"); first == transitMount.Path {
		return transitMount, rest, nil
	}
	m, _, rest, err := definedMount(ctx, c.Backend, path)
	return m, rest, err
}

func (c *call) readMount(ctx context.Context) (any, error) {
	m, rest, err := c.mountOf(ctx, c.key)
	if err != nil {
		return nil, err
	}

	switch {
	case m != nil && rest == "":
		return describeMount(m), nil
	case m != nil && rest == "tune":
		return describeMount(m).Config, nil
	}

	return nil, kms.Refuse(refusal.Invalid, "No secret engine mount at %s/", refusal.Clip(c.key)) // Terraform looks for these words
}

// findMount tells Vault Agent and vault kv which engine serves a path.
func (c *call) findMount(ctx context.Context) (any, error) {
	m, _, err := c.mountOf(ctx, c.key)
	if err != nil {
		return nil, err
	}
	if m == nil {
		return nil, kms.Refuse(gateway.Unsupported, "no mount serves %s", refusal.Clip(c.key))
	}
	out := describeMount(m)
	out.Path = m.Path + "/"
	return out, nil
}
