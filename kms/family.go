package kms

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"uuid"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Family is the part of an encryption key's policy that lets programs create tenant keys below the key.
type Family struct {
	// Names lists the names that tenant keys may have, and is required. A name has up to 250 letters, digits and the characters
	// _ . / and -. A final * matches any ending.
	Names Patterns `json:"names"`
	// Creators lists who may create, rotate, configure, rename, disable and destroy tenant keys, and is required. Creators also need
	// the role encrypt.
	Creators Patterns `json:"creators"`
	// Only restricts requesters to some of the names, for example {"machine:shop/*": ["tenant-shop-*"]}. Such a requester cannot see
	// or use other tenant keys, even by ID, but can still use the family's key itself. A requester that matches several patterns
	// must satisfy them all, and a requester that matches none can reach every tenant key.
	Only map[string]Patterns `json:"only,omitzero"`
	// MaxKeys is the maximum number of tenant keys that are not destroyed: by default 10,000, and at most 100,000.
	MaxKeys int `json:"max_keys,omitzero"`
}

const (
	defaultMaxKeys = 10_000
	largestFamily  = 100_000
)

// nameShape has the characters of Vault's key names and of AWS's aliases, without the colon, which separates the parts of an ARN.
var nameShape = regexp.MustCompile(`^\w[\w./-]{0,249}$`)

// awsOwnNames begins the aliases that AWS keeps for the keys of its services.
const awsOwnNames = "aws/"

func checkName(name string) error {
	if _, err := uuid.Parse(name); err == nil || !nameShape.MatchString(name) || strings.HasPrefix(name, awsOwnNames) {
		return Refuse(refusal.Invalid,
			"%q cannot be a key's name: use up to 250 letters, digits and _ . / -; not a UUID, and not aws/…", refusal.Clip(name))
	}
	return nil
}

func (f *Family) check() error {
	switch {
	case f == nil:
		return nil
	case len(f.Names) == 0 || len(f.Creators) == 0:
		return errors.New(`a family needs names and creators; write ["*"] for all names, or ["nobody"] for no creator`)
	case f.MaxKeys < 0 || f.MaxKeys > largestFamily:
		return fmt.Errorf("max_keys of a family must be 1 to %d", largestFamily)
	}

	all := slices.Clone(f.Names)
	for requester, names := range f.Only {
		if len(names) == 0 {
			return fmt.Errorf("only must list at least one name for %q", refusal.Clip(requester))
		}
		all = append(all, names...)
	}

	for _, pattern := range all {
		if pattern != "*" && !nameShape.MatchString(strings.TrimSuffix(pattern, "*")) {
			return fmt.Errorf("%q matches no key's name; a * can only come at the end", refusal.Clip(pattern))
		}
	}

	return nil
}

// Limit returns how many keys the family may have.
func (f *Family) Limit() int { return cmp.Or(f.MaxKeys, defaultMaxKeys) }

// reaches reports whether [Family.Only] leaves a name to a requester.
func (f *Family) reaches(requester, name string) bool {
	for pattern, names := range f.Only {
		if (Patterns{pattern}).matchRequester(requester) && !names.Match(name) {
			return false
		}
	}
	return true
}

// reachesKey reports whether [Family.Only] leaves a key to a requester. A key without any name is its creator's.
func (f *Family) reachesKey(requester string, t *tenant.Key) bool {
	switch {
	case len(t.Names) > 0:
		return slices.ContainsFunc(t.Names, func(name string) bool { return f.reaches(requester, name) })
	case t.Former != "":
		return f.reaches(requester, t.Former)
	}
	return t.Creator == requester || f.reaches(requester, "")
}

// tenantKey returns a tenant key under the versions and the policy of its family's key.
func (k *Key) tenantKey(t tenant.Key) *Key {
	below := *k
	below.Name = t.Name()
	below.ID = t.ID
	below.Tenant = &t
	below.family = k
	return &below
}

// governing returns the key whose roles and policy apply.
func (k *Key) governing() *Key { return cmp.Or(k.family, k) }

// Reference returns a reference that finds exactly this key again, even if its name is given to another key meanwhile.
func (k *Key) Reference() string {
	if k.Tenant != nil {
		return k.ID.String()
	}
	return k.Name
}

// Names returns all names of the key. A tenant key may have none.
func (k *Key) Names() []string {
	if k.Tenant != nil {
		return k.Tenant.Names
	}
	return slices.Concat([]string{k.Name}, k.Policy.Aliases)
}

// precedes reports whether a tenant key has given up a name that another key of its family has now. The readers of
// another family must not accept what the creators of this one have encrypted.
func (k *Key) precedes(named *Key, name string) bool {
	return k.Tenant != nil && k.Tenant.Former == name && named.governing().ID == k.family.ID
}

// TenantState returns the state of a tenant key.
func (k *Key) TenantState() tenant.State { return k.Tenant.State(k.now()) }

// tenantKey returns the key of a record, or nil if the principal may not see it.
func (c *catalogue) tenantKey(p admin.Principal, t tenant.Key) *Key {
	family := c.familyOf(&t)
	if family == nil || !family.showsTenant(p, &t) {
		return nil
	}
	return family.tenantKey(t)
}

// familyOf returns the encryption key that a tenant key is derived from, or nil if there is none.
func (c *catalogue) familyOf(t *tenant.Key) *Key {
	family := c.keys[blob.IDOf(t.Family)]
	if family == nil {
		return nil
	}
	if family.Purpose != audit.PurposeEncryption || !family.isProved() {
		return nil
	}
	return family
}

// showsTenant reports whether a principal may see a tenant key of this key's family.
func (k *Key) showsTenant(p admin.Principal, t *tenant.Key) bool {
	if !k.visibleTo(p) {
		return false
	}
	if f := k.Policy.Family; f != nil {
		return f.reachesKey(p.Requester(), t)
	}

	// The policy no longer has a family, and so no [Family.Only] that would keep tenants apart.
	return t.Creator == p.Requester() || k.Allows(p, rbac.ReadKeys)
}

// officersKey finds a key of the cluster by its name or an alias. These come before the names that programs choose.
func (c *catalogue) officersKey(name string) *Key {
	return cmp.Or(c.keys[blob.IDOf(name)], c.aliases[name])
}

func byName(a, b *Key) int { return strings.Compare(a.Name, b.Name) }

// explainDeleted adds the way back to the error of not finding a name, if the ciphertext's key gave it up and can still be enabled.
func (ts Tenants) explainDeleted(ctx context.Context, p admin.Principal, in Ciphertext, err error) error {
	h, _ := blob.Parse(in.Blob) // without a header, the ID is not a tenant key's
	if !refusal.Is(err, refusal.NoSuchItem) || !h.Key.OfTenant() {
		return err
	}
	k, _ := ts.service.KeyByID(ctx, p, h.Key)
	if k == nil || k.Tenant.Former != in.Key || k.TenantState() != tenant.Doomed {
		return err
	}
	return Refuse(refusal.NoSuchItem, "key %s was deleted; until %s, chancery encryption tenant enable %s restores it",
		in.Key, k.Tenant.DestroyAt.Format("2006-01-02"), k.ID)
}

func errNoFamily(family string) error {
	return Refuse(refusal.Denied, "the policy of key %s has no family, so its tenant keys are stopped", family)
}

// checkTenantState refuses the use of a version of a tenant key that is stopped. Other keys pass.
func (k *Key) checkTenantState(version int) error {
	if k.Tenant == nil {
		return nil
	}
	if k.Policy.Family == nil {
		return errNoFamily(k.family.Name)
	}

	switch k.TenantState() {
	case tenant.Destroyed:
		return Refuse(refusal.WrongState, "key %s was destroyed", k.Name)
	case tenant.Doomed:
		return Refuse(refusal.WrongState, "key %s is scheduled for destruction; until %s, chancery encryption tenant enable %s restores it",
			k.Name, k.Tenant.DestroyAt.Format("2006-01-02"), k.ID)
	case tenant.Disabled:
		return Refuse(refusal.KeyDisabled, "key %s is disabled; chancery encryption tenant enable %[1]s enables it", k.Name)
	}

	if version < k.Tenant.Oldest {
		return Refuse(refusal.WrongState, "version %d of key %s is retired by its min_decryption_version", version, k.Name)
	}

	return nil
}

// checkEncrypts refuses a tenant key that is not for this message. Other keys pass.
func (k *Key) checkEncrypts(b blob.Binding) error {
	switch {
	case k.Tenant == nil:
		return nil
	case k.Tenant.MACOnly:
		return Refuse(refusal.WrongUsage, "key %s is for HMACs, and does not encrypt", k.Name)
	case k.Tenant.NeedsContext && len(b.Context) == 0:
		return Refuse(refusal.Invalid, "key %s was created as derived, so each use needs a context", k.Name)
	}
	return k.checkNotObject()
}

// checkOfficersKey refuses a tenant key where only a key of the cluster will do.
func (k *Key) checkOfficersKey() error {
	if k.Tenant != nil {
		return Refuse(refusal.WrongUsage, "%s is a tenant key; this needs a key that the officers generated, such as %s",
			k.Name, k.family.Name)
	}
	return nil
}
