package kms

import (
	"cmp"
	"context"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Key is an encryption, decryption or digest key with its versions. A tenant key has the versions and the policy of its family's key,
// and its own versions in its record.
type Key struct {
	Name        string
	ID          blob.KeyID
	Purpose     audit.Purpose
	Policy      Policy
	Tenant      *tenant.Key // nil: it is a key of the cluster
	family      *Key        // of a tenant key
	versions    []Version   // ascending; some may still be being generated
	policyEntry uint64      // entry that put the policy into force
	policyErr   error       // the policy cannot be read, so nothing is allowed
	schedule    versions.Schedule
	now         func() time.Time
	dev         bool
}

// Quota returns the limit on the uses of all versions. Without one, they are not counted.
func (k *Key) Quota() batching.Quota {
	if k.Policy.PerHour == 0 {
		return batching.Quota{}
	}
	return batching.Quota{Counter: audit.Digest("sealing-quota", k.governing().ID[:]), PerHour: k.Policy.PerHour}
}

// Version is one key of the cluster.
type Version struct {
	Number int
	*hsmstore.Key
}

// isKeyOf reports whether an entry of the audit log is about the version.
func (v Version) isKeyOf(l audit.Leaf) bool {
	key, _ := l.Hash(audit.TagKey) // zero if it names none
	return key == v.SPKIHash()
}

// VersionName returns the name in the cluster of a version of a key.
func VersionName(key string, version int) string { return versions.Name(key, version) }

// Versions returns the versions that were ever usable, oldest first.
func (k *Key) Versions() []Version {
	return slices.DeleteFunc(slices.Clone(k.versions), func(v Version) bool { return v.State() == hsmstore.KeyUnproved })
}

// waits reports whether a version is prepared, and its turn has not come.
func (k *Key) waits(v Version) bool {
	return k.schedule.Next > 0 && v.Number > k.Policy.OldestVersion && k.schedule.Waits(v.Number, k.now())
}

// InService returns the versions that verify or decrypt, in the order in which to try them: the newest first, prepared versions last.
// Prepared versions may have been used while the clock was ahead.
func (k *Key) InService() []Version {
	var started, prepared []Version
	for _, v := range slices.Backward(k.versions) {
		switch {
		case k.retired(v) || v.ShownState() != hsmstore.KeyUsable:
		case k.waits(v):
			prepared = append(prepared, v)
		default:
			started = append(started, v)
		}
	}

	return append(started, prepared...)
}

// Newest returns the newest version that was ever usable, except versions that wait for their turn.
func (k *Key) Newest() Version {
	for _, v := range slices.Backward(k.versions) {
		if v.State() != hsmstore.KeyUnproved && !k.waits(v) {
			return v
		}
	}
	return k.versions[0]
}

// Version finds a version by its number.
func (k *Key) Version(number int) (Version, bool) {
	for _, v := range k.versions {
		if v.Number == number && v.State() != hsmstore.KeyUnproved {
			return v, true
		}
	}
	return Version{}, false
}

func (k *Key) retired(v Version) bool { return v.Number < k.Oldest() }

// Oldest returns the number of the oldest version that is not retired.
func (k *Key) Oldest() int { return max(1, k.Policy.OldestVersion, k.schedule.Oldest) }

// RotationPeriod returns the period of the key's schedule, or 0.
func (k *Key) RotationPeriod() time.Duration {
	return time.Duration(k.schedule.EveryDays) * 24 * time.Hour
}

// Enabled reports whether the key works. Disabling any version that is not retired stops all of them, so that one command is
// enough in an emergency.
func (k *Key) Enabled() bool {
	usable := false
	for _, v := range k.versions {
		if k.retired(v) {
			continue
		}
		switch v.State() {
		case hsmstore.KeyDisabled:
			return false
		case hsmstore.KeyUsable:
			usable = usable || !k.waits(v)
		}
	}

	return usable && (k.Tenant == nil || k.checkTenantState(k.Tenant.Latest()) == nil)
}

// Allows reports whether a principal has a permission on the key.
func (k *Key) Allows(p admin.Principal, permission rbac.Permission) bool {
	return p.May(permission, rbac.Resource{Key: k.governing().Name})
}

func (k *Key) visibleTo(p admin.Principal) bool {
	uses := k.Allows(p, rbac.EncryptData) || k.Allows(p, rbac.DecryptData)
	if k.Purpose == audit.PurposeDigest {
		uses = k.Allows(p, rbac.SignDocuments)
	}
	return (uses || k.Allows(p, rbac.ReadKeys)) && k.isProved()
}

// isProved reports whether the newest version has proved that it works. Until then the key does not exist for anyone.
func (k *Key) isProved() bool { return k.Newest().State() != hsmstore.KeyUnproved }

// onlyIfVisible returns a key that was found if the principal may see it, and otherwise the error for a key that does not exist.
func onlyIfVisible(p admin.Principal, k *Key) (*Key, error) {
	var visible bool
	if k.Tenant != nil {
		visible = k.family.showsTenant(p, k.Tenant)
	} else {
		visible = k.visibleTo(p)
	}
	if !visible {
		return nil, errNoKey
	}
	return k, nil
}

// catalogue is the keys and key stores for one set of cluster keys and policies. It never changes.
type catalogue struct {
	keysVersion uint64
	policies    *policy.Set
	keys        map[blob.KeyID]*Key
	aliases     map[string]*Key
	all         []*Key // including keys that an encryption key hides
	stores      []*Store
	pepper      *hsmstore.Key // may be nil
	now         func() time.Time
	dev         bool
}

func (s *Service) catalogue(ctx context.Context) (*catalogue, error) {
	policies, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}

	version := s.cfg.Cluster.KeysVersion()
	if c := s.current.Load(); c != nil && c.keysVersion == version && c.policies == policies {
		return c, nil
	}

	c := &catalogue{keysVersion: version, policies: policies, keys: map[blob.KeyID]*Key{}, now: s.cfg.Now, dev: s.cfg.Dev}
	for _, k := range s.cfg.Cluster.AllKeys() {
		switch k.Purpose() {
		case audit.PurposeEncryption, audit.PurposeDecrypt, audit.PurposeDigest:
			name, number := versions.Owner(policies, k.Name(), k.Purpose(), k.Algorithm())
			c.add(name, Version{number, k})
		case audit.PurposeSecret:
			if k.Name() == PepperKey {
				c.pepper = k
			}
		}
	}

	c.aliases = map[string]*Key{}
	for _, k := range c.all {
		for _, alias := range k.Policy.Aliases {
			c.aliases[alias] = cmp.Or(c.aliases[alias], c.keys[k.ID])
		}
	}

	for _, d := range policies.Kind(StoreKind) {
		if store, err := ReadStore(d.Name, d.JSON); err == nil { // a key store from a newer version serves nothing here
			c.stores = append(c.stores, store)
		}
	}

	s.current.Store(c)
	return c, nil
}

// add is called in the order of names. If a key of another purpose has the name of an encryption key, the encryption key wins: hiding it
// would lock data away.
func (c *catalogue) add(name string, v Version) {
	id := blob.IDOf(name)
	k := c.keys[id]
	if k != nil && k.Purpose == audit.PurposeEncryption && k.Purpose != v.Purpose() {
		return
	}

	if k == nil || k.Purpose != v.Purpose() {
		k = &Key{Name: name, ID: id, Purpose: v.Purpose(), now: c.now, dev: c.dev}
		if d, ok := c.policies.Find(PolicyKind, name); ok {
			k.policyEntry = d.Leaf
			k.Policy, k.policyErr = ReadPolicy(d.JSON)
		}

		schedule, err := versions.InForce(c.policies, name)
		if schedule.Purpose == k.Purpose.String() {
			k.schedule = schedule
		}
		k.policyErr = cmp.Or(k.policyErr, err)
		c.keys[id] = k
		c.all = append(c.all, k)
	}

	k.versions = append(k.versions, v)
	slices.SortFunc(k.versions, func(a, b Version) int { return a.Number - b.Number })
}

// Keys lists the keys of the cluster that a principal may use or read, by name.
func (s *Service) Keys(ctx context.Context, p admin.Principal) ([]*Key, error) {
	all, err := s.Inventory().Keys(ctx)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(k *Key) bool { return !k.visibleTo(p) }), nil
}

// Key finds a key by a name; a tenant key also by its ID.
func (s *Service) Key(ctx context.Context, p admin.Principal, name string) (*Key, error) {
	k, err := keyNamed(ctx, s, p, name)
	if !refusal.Is(err, refusal.NoSuchItem) {
		return k, err
	}

	owner, number := versions.Split(name)
	if whole, _ := s.KeyByID(ctx, p, blob.IDOf(owner)); whole != nil {
		if _, ok := whole.Version(number); ok {
			return nil, Refuse(refusal.NoSuchItem, "%s is a version of key %s; name the key, which chooses the version", name, owner)
		}
	}

	return nil, err
}

func keyNamed(ctx context.Context, s *Service, p admin.Principal, name string) (*Key, error) {
	k, err := s.Inventory().Key(ctx, name)
	if err != nil {
		return nil, err
	}
	return onlyIfVisible(p, k)
}

var errNoKey = Refuse(refusal.NoSuchItem,
	"there is no such key of the purpose encryption, decrypt or digest, or you have no role for it; chancery key list --usable shows yours")

// KeyByID finds a key. The error does not tell a missing key from a key that is not the principal's.
func (s *Service) KeyByID(ctx context.Context, p admin.Principal, id blob.KeyID) (*Key, error) {
	k, err := s.Inventory().keyByID(ctx, id)
	if err != nil {
		return nil, err
	}
	return onlyIfVisible(p, k)
}

// Created returns when a version came into this audit log.
func (s *Service) Created(ctx context.Context, v Version) (time.Time, error) {
	l, err := s.cfg.Ledger.Leaf(ctx, v.CreationEntry())
	if err != nil {
		return time.Time{}, err
	}
	return l.Time, nil
}
