package kms

import (
	"context"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit/activity"
	"chancery/internal/p11object"
	"chancery/internal/refusal"
	"chancery/kms/tenant"
)

// TenantDescription is a tenant key as the API and the console show it.
type TenantDescription struct {
	ID            string                `json:"id"`
	Name          string                `json:"name"` // its first, or its former one, or its ID
	Names         []string              `json:"names"`
	Family        string                `json:"family"`
	State         tenant.State          `json:"state"`
	Stopped       bool                  `json:"family_stopped,omitzero"` // by the state or the policy of its family's key
	Held          bool                  `json:"held,omitzero"`
	MACOnly       bool                  `json:"hmac_only,omitzero"`
	Object        *p11object.Attributes `json:"object,omitzero"`         // of a key that was created through PKCS #11
	FamilyVersion int                   `json:"family_version,omitzero"` // on which such a key depends
	Creator       string                `json:"creator"`
	Description   string                `json:"description,omitzero"`
	Tags          map[string]string     `json:"tags,omitempty"`
	Versions      []time.Time           `json:"versions"` // when each was created, from version 1
	Oldest        int                   `json:"oldest_version"`
	RotateAfter   int64                 `json:"rotate_after,omitzero"` // seconds
	DestroyAt     time.Time             `json:"destroy_at,omitzero"`
	Uses          []activity.Use        `json:"uses,omitempty"` // lists omit them
}

func (k *Key) describeTenant() TenantDescription {
	t := k.Tenant
	d := TenantDescription{
		ID: t.ID.String(), Name: t.Labels()[0], Names: append([]string{}, t.Names...), Family: t.Family, State: k.TenantState(),
		Stopped: !k.family.Enabled() || k.Policy.Family == nil, Held: t.Held, MACOnly: t.MACOnly, Creator: t.Creator,
		Description: t.Description, Tags: t.Tags, Oldest: max(1, t.Oldest), RotateAfter: t.RotateAfter, DestroyAt: t.DestroyAt,
	}
	if t.Object != nil {
		d.Object = &t.Object.Attributes
		d.FamilyVersion = t.FamilyVersion()
		d.Stopped = d.Stopped || d.FamilyVersion < k.Oldest()
	}

	for i := range t.Versions {
		d.Versions = append(d.Versions, t.Created(i+1))
	}

	return d
}

// withoutAlias returns the name that AWS writes as alias/NAME, unless a key has the whole string as its name.
func (ts Tenants) withoutAlias(ctx context.Context, p admin.Principal, key string) string {
	name, isAlias := strings.CutPrefix(key, "alias/")
	if !isAlias {
		return key
	}
	if _, err := ts.service.Key(ctx, p, key); !refusal.Is(err, refusal.NoSuchItem) {
		return key
	}
	return name
}

// Show describes one tenant key with the requests to use it in a period. It needs the permission to read its family's key.
func (ts Tenants) Show(ctx context.Context, p admin.Principal, key string, period activity.Period) (TenantDescription, error) {
	k, err := ts.service.Key(ctx, p, ts.withoutAlias(ctx, p, key))
	if err != nil && !refusal.Is(err, refusal.NoSuchItem) {
		return TenantDescription{}, err
	}
	if k == nil || k.Tenant == nil || !k.Allows(p, rbac.ReadKeys) {
		return TenantDescription{}, Refuse(refusal.NoSuchItem,
			"there is no such tenant key that you may read; name a deleted key by its ID, which chancery encryption tenant list shows")
	}

	d := k.describeTenant()
	if d.Uses, err = ts.service.cfg.Storage.TenantActivity(ctx, k.ID, period); err != nil {
		return TenantDescription{}, err
	}

	for i, u := range d.Uses {
		d.Uses[i].Action = activity.Word(u.Action)
	}

	return d, nil
}

// TenantAct is an operation that users perform on a tenant key.
type TenantAct string

// The operations.
const (
	CreateAct  TenantAct = "create"
	RotateAct  TenantAct = "rotate"
	DestroyAct TenantAct = "destroy"
	DisableAct TenantAct = "disable"
	EnableAct  TenantAct = "enable"
	RecoverAct TenantAct = "recover"
)

// Permission returns the permission that the API and the console require. The family's policy must also list the requesters who need only
// the role encrypt.
func (a TenantAct) Permission() rbac.Permission {
	if a == CreateAct || a == RotateAct || a == DestroyAct {
		return rbac.EncryptData
	}
	return rbac.ManageKeys
}

// TenantRequest has the parameters of an operation.
type TenantRequest struct {
	Key        string `json:"key"`                 // a name; or an ID, if the key exists
	Family     string `json:"family,omitzero"`     // to create or recover
	MACOnly    bool   `json:"hmac_only,omitzero"`  // to create
	Ciphertext []byte `json:"ciphertext,omitzero"` // to recover
	Reason     string `json:"reason,omitzero"`
}

// Do performs an operation, and describes the key afterwards.
func (ts Tenants) Do(ctx context.Context, c Caller, act TenantAct, in TenantRequest) (TenantDescription, error) {
	if err := ts.requireOfficer(ctx, c.Principal, act, in); err != nil {
		return TenantDescription{}, err
	}

	k, err := ts.act(ctx, c, act, in)
	if err != nil {
		return TenantDescription{}, err
	}
	return k.describeTenant(), nil
}

// requireOfficer checks the permission for a crypto officer's operation on the family that it concerns. The protocols of other products do
// not come this way: there the creators of a family may disable and enable its keys too.
func (ts Tenants) requireOfficer(ctx context.Context, by admin.Principal, act TenantAct, in TenantRequest) error {
	if act.Permission() != rbac.ManageKeys {
		return nil
	}

	family := in.Family
	if act != RecoverAct {
		key, err := ts.Show(ctx, by, in.Key, activity.Period{})
		if err != nil {
			return err
		}
		family = key.Family
	}

	return by.Require(rbac.ManageKeys, rbac.Resource{Key: family})
}

func (ts Tenants) act(ctx context.Context, c Caller, act TenantAct, in TenantRequest) (*Key, error) {
	if act != CreateAct && act != RecoverAct {
		in.Key = ts.withoutAlias(ctx, c.Principal, in.Key)
	}

	switch act {
	case CreateAct:
		return ts.Create(ctx, c, NewTenant{Family: in.Family, Name: in.Key, MACOnly: in.MACOnly})
	case RotateAct:
		return ts.Rotate(ctx, c, in.Key)
	case DestroyAct:
		return ts.Destroy(ctx, c, in.Key, Destruction{Reason: in.Reason})
	case DisableAct:
		return ts.Disable(ctx, c, in.Key, in.Reason)
	case EnableAct:
		return ts.Enable(ctx, c, in.Key, in.Reason, true)
	case RecoverAct:
		return ts.Recover(ctx, c, LostTenant{Family: in.Family, Name: in.Key, Ciphertext: in.Ciphertext, Reason: in.Reason})
	}

	return nil, Refuse(refusal.Invalid, "there is no such act")
}
