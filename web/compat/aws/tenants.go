package aws

import (
	"cmp"
	"context"
	"strings"
	"time"

	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/tenant"
)

const (
	macSpec  = "HMAC_256"
	macUsage = "GENERATE_VERIFY_MAC"
	// familyTag chooses the family of a new key, if the caller creates keys in several.
	familyTag = "chancery:family"
	day       = int64(24 * time.Hour / time.Second)
)

// nothing is the answer of operations that return no data.
type nothing struct{}

func done(_ *kms.Key, err error) (*nothing, error) {
	if err != nil {
		return nil, err
	}
	return &nothing{}, nil
}

type tag struct {
	Name  string `json:"TagKey"`
	Value string `json:"TagValue"`
}

func setTags(s *tenant.Settings, tags []tag) {
	for _, t := range tags {
		if s.Tags == nil {
			s.Tags = map[string]string{}
		}
		s.Tags[t.Name] = t.Value
	}
}

type createKeyRequest struct {
	common
	Description    string `json:"Description"`
	Tags           []tag  `json:"Tags"`
	Spec           string `json:"KeySpec"`
	DeprecatedSpec string `json:"CustomerMasterKeySpec"`
	Usage          string `json:"KeyUsage"`
	Origin         string `json:"Origin"`
	Policy         string `json:"Policy"`
	MultiRegion    bool   `json:"MultiRegion"`
	Store          string `json:"CustomKeyStoreId"`
	ExternalKey    string `json:"XksKeyId"`
}

func (c *call) createKey(ctx context.Context, in createKeyRequest) (*describeKeyAnswer, error) {
	kind := [2]string{cmp.Or(in.Spec, in.DeprecatedSpec, symmetric), cmp.Or(in.Usage, "ENCRYPT_DECRYPT")}
	key := kms.NewTenant{MACOnly: kind == [2]string{macSpec, macUsage}}
	switch {
	case !key.MACOnly && kind != [2]string{symmetric, "ENCRYPT_DECRYPT"}:
		return nil, kms.Refuse(refusal.Denied, "programs create keys of the KeySpec %s, or %s for %s; the officers generate others: "+
			"chancery key create", symmetric, macSpec, macUsage)
	case in.Policy != "":
		return nil, kms.Refuse(refusal.Invalid, "Policy is not supported: the roles and the policy of the key's family apply")
	case cmp.Or(in.Origin, "AWS_KMS") != "AWS_KMS", in.MultiRegion, in.Store != "", in.ExternalKey != "":
		return nil, kms.Refuse(refusal.Invalid, "Origin, MultiRegion, CustomKeyStoreId and XksKeyId are not supported")
	}

	key.Description = in.Description
	setTags(&key.Settings, in.Tags)
	key.Family = key.Tags[familyTag]
	k, err := c.Encryption.Tenants.Create(ctx, c.caller, key)
	if err != nil {
		return nil, err
	}

	return c.describe(ctx, "", k)
}

// changeRequest has the members of the operations that change one key.
type changeRequest struct {
	common
	Key         string   `json:"KeyId"`
	Description string   `json:"Description"`
	Tags        []tag    `json:"Tags"`
	TagNames    []string `json:"TagKeys"`
	Period      *int64   `json:"RotationPeriodInDays"`
	Window      *int     `json:"PendingWindowInDays"`
}

// configuring makes the operation that changes a key's settings.
func configuring(edit func(changeRequest, *tenant.Settings)) operation {
	return typed(func(c *call, ctx context.Context, in changeRequest) (*nothing, error) {
		if in.Period != nil && (*in.Period < 90 || *in.Period > 2560) {
			return nil, kms.Refuse(refusal.Invalid, "RotationPeriodInDays must be 90 to 2560")
		}
		k, err := c.key(ctx, in.Key)
		if err != nil {
			return nil, err
		}
		return done(c.Encryption.Tenants.Configure(ctx, c.caller, k.Reference(), func(s *tenant.Settings, _ *int) { edit(in, s) }))
	})
}

func setDescription(in changeRequest, s *tenant.Settings) { s.Description = in.Description }

func addTags(in changeRequest, s *tenant.Settings) { setTags(s, in.Tags) }

func removeTags(in changeRequest, s *tenant.Settings) {
	for _, name := range in.TagNames {
		delete(s.Tags, name)
	}
}

func startRotation(in changeRequest, s *tenant.Settings) {
	s.RotateAfter = cmp.Or(s.RotateAfter, 365*day)
	if in.Period != nil {
		s.RotateAfter = *in.Period * day
	}
}

func stopRotation(_ changeRequest, s *tenant.Settings) { s.RotateAfter = 0 }

func (c *call) disableKey(ctx context.Context, in changeRequest) (*nothing, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	return done(c.Encryption.Tenants.Disable(ctx, c.caller, k.Reference(), ""))
}

func (c *call) enableKey(ctx context.Context, in changeRequest) (*nothing, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	return done(c.Encryption.Tenants.Enable(ctx, c.caller, k.Reference(), "", false))
}

type keyIDAnswer struct {
	Key string `json:"KeyId"`
}

func (c *call) rotateKey(ctx context.Context, in changeRequest) (*keyIDAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	if _, err := c.Encryption.Tenants.Rotate(ctx, c.caller, k.Reference()); err != nil {
		return nil, err
	}
	return &keyIDAnswer{Key: c.arn(in.Key, k.ID)}, nil
}

type deletionAnswer struct {
	keyIDAnswer
	Date   int64  `json:"DeletionDate"`
	State  string `json:"KeyState"`
	Window int    `json:"PendingWindowInDays"`
}

// scheduleDeletion answers with the waiting time that applies, which the family's policy can make longer than the time requested.
func (c *call) scheduleDeletion(ctx context.Context, in changeRequest) (*deletionAnswer, error) {
	days := *cmp.Or(in.Window, new(30))
	if days < 7 || days > 30 {
		return nil, kms.Refuse(refusal.Invalid, "PendingWindowInDays must be 7 to 30")
	}

	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	k, err = c.Encryption.Tenants.Destroy(ctx, c.caller, k.Reference(), kms.Destruction{WaitDays: days})
	if err != nil {
		return nil, err
	}

	return &deletionAnswer{
		Key: c.arn(in.Key, k.ID), Date: k.Tenant.DestroyAt.Unix(), State: pendingDeletion,
		Window: max(days, k.Policy.Wait()),
	}, nil
}

func (c *call) cancelDeletion(ctx context.Context, in changeRequest) (*keyIDAnswer, error) {
	k, err := c.key(ctx, in.Key)
	if err != nil {
		return nil, err
	}
	if _, err := c.Encryption.Tenants.CancelDestruction(ctx, c.caller, k.Reference()); err != nil {
		return nil, err
	}
	return &keyIDAnswer{Key: c.arn(in.Key, k.ID)}, nil
}

type aliasRequest struct {
	common
	Alias  string `json:"AliasName"`
	Target string `json:"TargetKeyId"`
}

func (in aliasRequest) name() (string, error) {
	name, ok := strings.CutPrefix(in.Alias, "alias/")
	if !ok {
		return "", kms.Refuse(refusal.Invalid, "AliasName must begin with alias/")
	}
	return name, nil
}

// aliasAndTarget returns the name that a request is about, and the key that is to have it.
func (c *call) aliasAndTarget(ctx context.Context, in aliasRequest) (name, target string, err error) {
	if name, err = in.name(); err != nil {
		return "", "", err
	}

	k, err := c.key(ctx, in.Target)
	if err != nil {
		return "", "", err
	}
	if k.Tenant == nil {
		return "", "", kms.Refuse(refusal.Denied, "the officers name key %s: list the name under aliases in its policy", k.Name)
	}

	return name, k.Reference(), nil
}

func (c *call) createAlias(ctx context.Context, in aliasRequest) (*nothing, error) {
	name, target, err := c.aliasAndTarget(ctx, in)
	if err != nil {
		return nil, err
	}
	return done(nil, c.Encryption.Tenants.AddName(ctx, c.caller, target, name))
}

func (c *call) updateAlias(ctx context.Context, in aliasRequest) (*nothing, error) {
	name, target, err := c.aliasAndTarget(ctx, in)
	if err != nil {
		return nil, err
	}
	return done(nil, c.Encryption.Tenants.MoveName(ctx, c.caller, name, target))
}

func (c *call) deleteAlias(ctx context.Context, in aliasRequest) (*nothing, error) {
	name, err := in.name()
	if err != nil {
		return nil, err
	}
	return done(nil, c.Encryption.Tenants.RemoveName(ctx, c.caller, name))
}
