package kms

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Bounds of a record, which each use reads and each change copies into the decision journal.
const (
	maxTenantVersions = 1000
	maxTenantNames    = 50
	maxSettings       = 8 << 10 // bytes of the description and the tags
	shortestRotation  = 7 * 24 * time.Hour
)

// Tenants creates, changes and describes tenant keys. The [Service] uses them like any other key.
type Tenants struct{ service *Service }

// NewTenant is a request for a tenant key.
type NewTenant struct {
	Family  string // "": the family in which the caller may create this key
	Name    string // may be ""
	MACOnly bool
	tenant.Settings

	complete func(family *Key, t *tenant.Key) error // turns the record into the record of an object
}

// ErrNoCreator refuses a key that no family lets the caller create.
var ErrNoCreator = Refuse(refusal.Denied, "no family lets you create a key of this name; "+
	"the officers list names and creators under family in the policy of an encryption key, for which you need the role encrypt; or: "+
	"chancery key create")

// creates reports whether a principal is among the creators of a key's family.
func (k *Key) creates(p admin.Principal) bool {
	f := k.Policy.Family
	return f != nil && k.Purpose == audit.PurposeEncryption && k.policyErr == nil && k.Allows(p, rbac.EncryptData) &&
		f.Creators.matchRequester(p.Requester())
}

func (k *Key) checkCreator(p admin.Principal) error {
	if !k.creates(p) {
		return Refuse(refusal.Denied, "%s needs the role encrypt for key %s, and to be listed among the creators of its family",
			p.Requester(), k.governing().Name)
	}
	return nil
}

// templates reports whether a key's family has a name for a principal.
func (k *Key) templates(p admin.Principal, name string) bool {
	f := k.Policy.Family
	return f != nil && f.Names.Match(name) && f.reaches(p.Requester(), name)
}

func (c *catalogue) familyFor(p admin.Principal, in NewTenant) (*Key, error) {
	var names []string
	var found *Key
	for _, k := range c.keys {
		if k.creates(p) && cmp.Or(in.Family, k.Name) == k.Name && (in.Name == "" || k.templates(p, in.Name)) {
			found = k
			names = append(names, k.Name)
		}
	}

	if len(names) > 1 {
		slices.Sort(names)
		return nil, Refuse(refusal.Invalid, "this key could be in the families %s; choose one with the tag chancery:family or --family",
			strings.Join(names, ", "))
	}
	if found == nil {
		return nil, ErrNoCreator
	}

	return found, nil
}

// checkFree refuses a name that is malformed, or that the officers use. The database refuses the names of other tenant keys.
func (ts Tenants) checkFree(c *catalogue, name string) error {
	if err := checkName(name); err != nil {
		return err
	}

	for _, k := range ts.service.cfg.Cluster.AllKeys() {
		if k.Name() == name {
			return errTaken(name)
		}
	}

	owner, _ := versions.Split(name) // the name of a version, also of a future one, must go on meaning that version
	if c.officersKey(name) != nil || c.keys[blob.IDOf(strings.TrimSuffix(owner, ".v1"))] != nil {
		return errTaken(name)
	}

	return nil
}

func errTaken(name string) error {
	return Refuse(refusal.NameTaken, "another key has the name %s", name)
}

func checkSettings(in tenant.Settings) error {
	size := len(in.Description)
	for name, value := range in.Tags {
		size += len(name) + len(value) + 8
	}

	switch {
	case size > maxSettings:
		return Refuse(refusal.Invalid, "the description and the tags are larger than %d bytes", maxSettings)
	case in.RotateAfter != 0 && in.RotateAfter < int64(shortestRotation/time.Second):
		return Refuse(refusal.Invalid, "the period of rotation must be at least 7 days")
	}

	return nil
}

// newVersion returns a version for a tenant key. The family's key must work, and so be backed up.
func (ts Tenants) newVersion(ctx context.Context, family *Key) (tenant.Version, error) {
	v, err := ts.service.Current(ctx, family)
	if err != nil {
		return tenant.Version{}, err
	}
	if err := (&use{key: family, version: v}).checkState(); err != nil {
		return tenant.Version{}, err
	}
	return tenant.Version{Created: ts.service.cfg.Now().Unix(), Family: v.Number}, nil
}

// Create creates a tenant key. Errors include [ErrNoCreator] and refusal.NameTaken.
func (ts Tenants) Create(ctx context.Context, c Caller, in NewTenant) (*Key, error) {
	all, err := ts.service.catalogue(ctx)
	if err != nil {
		return nil, err
	}
	family, err := all.familyFor(c.Principal, in)
	if err != nil {
		return nil, err
	}

	t := tenant.Key{ID: blob.NewTenantID(), Family: family.Name, Creator: c.Requester(), MACOnly: in.MACOnly, Settings: in.Settings}
	if in.Name != "" {
		if err := ts.checkFree(all, in.Name); err != nil {
			return nil, err
		}
		t.Names = []string{in.Name}
	}

	first, err := ts.newVersion(ctx, family)
	if err != nil {
		return nil, err
	}
	t.Versions = []tenant.Version{first}

	if in.complete != nil {
		if err := in.complete(family, &t); err != nil {
			return nil, err
		}
	}

	event := tenant.Created
	if t.Object != nil && t.Object.Encrypted != nil {
		event = tenant.Stored
	}

	limit := family.Policy.Family.Limit()
	err = ts.record(ctx, c, event, "", limit, &t)
	switch {
	case errors.Is(err, audit.ErrExists):
		return nil, errTaken(in.Name)
	case errors.Is(err, audit.ErrConflict):
		if _, err := ts.service.cfg.Storage.TenantKey(ctx, t.ID); err == nil { // the ID of an object follows from its name
			return nil, errTaken(in.Name)
		}
		return nil, Refuse(refusal.Denied, "the family %s has the %d keys that max_keys in its policy allows", family.Name, limit)
	case err != nil:
		return nil, err
	}

	return family.tenantKey(t), nil
}

// record writes the next revision of some keys with one entry.
func (ts Tenants) record(ctx context.Context, c Caller, event tenant.Event, reason string, limit int, keys ...*tenant.Key) error {
	var puts []tenant.Put
	for _, t := range keys {
		if err := checkSettings(t.Settings); err != nil {
			return err
		}
		t.Revision++
		puts = append(puts, tenant.Put{Key: *t, At: ts.service.cfg.Now(), Limit: limit})
	}

	if c.DryRun {
		return ErrDryRun
	}

	entry, rows := tenant.Entry(event, c.Requester(), reason, puts...)
	_, err := ts.service.cfg.Ledger.Append(ctx, entry, rows...)
	return err
}

// ErrOfficersKey refuses to change a key of the cluster as if it were a tenant key.
var ErrOfficersKey = Refuse(refusal.Denied, "officers manage this key: chancery key rotate, chancery key disable, chancery apply")

// change is one kind of change of a tenant key.
type change struct {
	event      tenant.Event
	reason     string
	byOfficer  bool // a crypto officer may make it too
	whenDoomed bool // the change can be made while the key waits for its destruction
	edit       func(k *Key, t *tenant.Key) error
}

// editable finds a tenant key that the caller may change, and returns a copy of its record.
func (ts Tenants) editable(ctx context.Context, c Caller, key string, ch change) (*Key, *tenant.Key, error) {
	k, err := ts.service.Key(ctx, c.Principal, key)
	if err != nil {
		return nil, nil, err
	}
	if k.Tenant == nil {
		return nil, nil, ErrOfficersKey
	}

	asOfficer := ch.byOfficer && k.Allows(c.Principal, rbac.ManageKeys)
	if err := k.checkCreator(c.Principal); err != nil && !asOfficer {
		return nil, nil, err
	}
	if err := k.checkNotObject(); err != nil && !ch.event.SuitsObjects() {
		return nil, nil, err
	}
	if state := k.TenantState(); state == tenant.Destroyed || state == tenant.Doomed && !ch.whenDoomed {
		return nil, nil, k.checkTenantState(k.Tenant.Latest())
	}

	t := *k.Tenant
	t.Names = slices.Clone(t.Names)
	t.Versions = slices.Clone(t.Versions)
	t.Tags = maps.Clone(t.Tags)
	if err := ts.dropLostNames(ctx, &t); err != nil {
		return nil, nil, err
	}

	return k, &t, nil
}

// dropLostNames takes from a key the names that others got while a clock that was ahead had it as destroyed.
func (ts Tenants) dropLostNames(ctx context.Context, t *tenant.Key) error {
	if t.DestroyAt.IsZero() {
		return nil
	}

	for _, name := range slices.Clone(t.Names) {
		holder, err := ts.service.cfg.Storage.TenantKeyNamed(ctx, name)
		if err != nil && !errors.Is(err, audit.ErrNotFound) {
			return err
		}
		if err == nil && holder.ID != t.ID {
			t.GiveUp(name)
		}
	}

	return nil
}

// apply reads, edits and writes a record until no other change comes between. An edit that changes nothing is not recorded.
func (ts Tenants) apply(ctx context.Context, c Caller, key string, ch change) (*Key, error) {
	for {
		k, t, err := ts.editable(ctx, c, key, ch)
		if err != nil {
			return nil, err
		}
		if err := ch.edit(k, t); err != nil {
			return nil, err
		}
		if tenant.Digest([]tenant.Put{{Key: *t}}) == tenant.Digest([]tenant.Put{{Key: *k.Tenant}}) {
			return k, nil
		}

		err = ts.record(ctx, c, ch.event, ch.reason, 0, t)
		if errors.Is(err, audit.ErrConflict) {
			continue
		}
		if err != nil {
			return nil, err
		}

		return k.family.tenantKey(*t), nil
	}
}

// Rotate adds a version, which encrypts from now on.
func (ts Tenants) Rotate(ctx context.Context, c Caller, key string) (*Key, error) {
	return ts.apply(ctx, c, key, change{event: tenant.Rotated, edit: func(k *Key, t *tenant.Key) error {
		if err := k.checkTenantState(t.Latest()); err != nil {
			return err
		}
		if t.Latest() == maxTenantVersions {
			return Refuse(refusal.WrongState, "key %s has %d versions, and cannot have more", k.Name, maxTenantVersions)
		}

		next, err := ts.newVersion(ctx, k.family)
		if err != nil {
			return err
		}
		t.Versions = append(t.Versions, next)
		return nil
	}})
}

// rotatedIfDue returns a key after the rotation that its period calls for. It happens at the next use, so idle keys cost nothing.
func (ts Tenants) rotatedIfDue(ctx context.Context, c Caller, k *Key) (*Key, error) {
	t := k.Tenant
	if t == nil || t.RotateAfter == 0 || t.Latest() == maxTenantVersions || c.DryRun || k.checkTenantState(t.Latest()) != nil {
		return k, nil
	}

	age := ts.service.cfg.Now().Unix() - t.Created(t.Latest()).Unix()
	if max(age, -age) < t.RotateAfter { // a version from a clock that was ahead must not suspend the rotation
		return k, nil
	}

	next, err := ts.newVersion(ctx, k.family)
	if err != nil {
		return nil, err
	}

	rotated := *t
	rotated.Versions = append(slices.Clone(t.Versions), next)
	err = ts.record(ctx, c, tenant.Rotated, "its period of rotation has passed", 0, &rotated)
	if errors.Is(err, audit.ErrConflict) { // another request was first
		return ts.service.KeyByID(ctx, c.Principal, k.ID)
	}
	if err != nil {
		return nil, err
	}

	return k.family.tenantKey(rotated), nil
}

// Configure changes the settings of a key, and its oldest version.
func (ts Tenants) Configure(ctx context.Context, c Caller, key string, edit func(in *tenant.Settings, oldest *int)) (*Key, error) {
	return ts.apply(ctx, c, key, change{event: tenant.Changed, edit: func(k *Key, t *tenant.Key) error {
		edit(&t.Settings, &t.Oldest)
		switch {
		case min(t.Oldest, t.OldestEncryption) < 0 || max(t.Oldest, t.OldestEncryption) > t.Latest():
			return Refuse(refusal.Invalid, "key %s has the versions 1 to %d", k.Name, t.Latest())
		case t.OldestEncryption > 0 && t.OldestEncryption < t.Oldest:
			return Refuse(refusal.Invalid, "min_encryption_version cannot be below min_decryption_version")
		}
		return nil
	}})
}

// heldFrom reports whether a crypto officer has disabled the key, and the caller is not one.
func (k *Key) heldFrom(c Caller) bool {
	return k.Tenant.Held && !k.Allows(c.Principal, rbac.ManageKeys)
}

func errHeld(k *Key) error {
	return Refuse(refusal.Denied, "a crypto officer disabled key %s, and only a crypto officer can enable it", k.Name)
}

// Disable stops a key. If a crypto officer does, only a crypto officer can enable it.
func (ts Tenants) Disable(ctx context.Context, c Caller, key, reason string) (*Key, error) {
	edit := func(k *Key, t *tenant.Key) error {
		t.Disabled = true
		t.Held = t.Held || k.Allows(c.Principal, rbac.ManageKeys)
		return nil
	}
	return ts.apply(ctx, c, key, change{event: tenant.Stopped, reason: reason, byOfficer: true, whenDoomed: true, edit: edit})
}

// Enable lets a key work again. With cancel it also takes back its destruction, and a name that it gave up if that is free.
func (ts Tenants) Enable(ctx context.Context, c Caller, key, reason string, cancel bool) (*Key, error) {
	var former string
	edit := func(k *Key, t *tenant.Key) error {
		former = t.Former
		if k.heldFrom(c) {
			return errHeld(k)
		}
		t.Disabled = false
		t.Held = false
		t.DestroyAt = time.Time{}
		return ts.takeFormerName(ctx, t)
	}

	k, err := ts.apply(ctx, c, key, change{event: tenant.Started, reason: reason, byOfficer: true, whenDoomed: cancel, edit: edit})
	if errors.Is(err, audit.ErrExists) { // a key was created meanwhile
		return nil, errTaken(cmp.Or(former, key))
	}

	return k, err
}

func (ts Tenants) takeFormerName(ctx context.Context, t *tenant.Key) error {
	if t.Former == "" {
		return nil
	}
	_, err := ts.service.cfg.Storage.TenantKeyNamed(ctx, t.Former)
	if !errors.Is(err, audit.ErrNotFound) {
		return err
	}
	t.Names = slices.Insert(t.Names, 0, t.Former)
	t.Former = ""
	return nil
}

// Destruction is a request to destroy a tenant key.
type Destruction struct {
	Reason   string
	WaitDays int // the policy's wait_days apply if they are longer
	// AsVault needs the key's deletion_allowed, and frees the name by which the key is asked for at once.
	AsVault bool
}

// Destroy stops a key, and sets the time from which nobody can enable it.
func (ts Tenants) Destroy(ctx context.Context, c Caller, key string, in Destruction) (*Key, error) {
	return ts.apply(ctx, c, key, change{event: tenant.Scheduled, reason: in.Reason, edit: func(k *Key, t *tenant.Key) error {
		switch {
		case k.heldFrom(c):
			return errHeld(k)
		case in.AsVault && !t.DeletionAllowed:
			return Refuse(refusal.Invalid, "deletion is not allowed for this key; set deletion_allowed in its config")
		case in.AsVault && slices.Contains(t.Names, key):
			t.GiveUp(key)
		case k.isObject() && len(t.Names) > 0: // programs replace an object by destroying it first
			t.GiveUp(t.Names[0])
		}

		t.Disabled = true
		t.DestroyAt = ts.service.cfg.Now().UTC().Truncate(time.Second).AddDate(0, 0, max(in.WaitDays, k.Policy.Wait()))
		return nil
	}})
}

// CancelDestruction takes back the destruction of a key, which stays disabled.
func (ts Tenants) CancelDestruction(ctx context.Context, c Caller, key string) (*Key, error) {
	return ts.apply(ctx, c, key, change{event: tenant.Cancelled, whenDoomed: true, edit: func(k *Key, t *tenant.Key) error {
		if t.DestroyAt.IsZero() {
			return Refuse(refusal.WrongState, "key %s is not scheduled for destruction", k.Name)
		}
		t.DestroyAt = time.Time{}
		return nil
	}})
}

// addName gives a record another name of its family.
func (ts Tenants) addName(ctx context.Context, c Caller, k *Key, t *tenant.Key, name string) error {
	all, err := ts.service.catalogue(ctx)
	if err != nil {
		return err
	}
	if err := ts.checkFree(all, name); err != nil {
		return err
	}

	switch {
	case k.heldFrom(c):
		return errHeld(k)
	case !k.templates(c.Principal, name):
		return Refuse(refusal.Denied, "the family %s does not have the name %s for %s", t.Family, name, c.Requester())
	case slices.Contains(t.Names, name):
		return Refuse(refusal.NameTaken, "key %s has the name %s already", t.ID, name)
	case len(t.Names) >= maxTenantNames: // a former name can come back as one more
		return Refuse(refusal.Invalid, "key %s has %d names, and cannot have more", k.Name, maxTenantNames)
	}

	t.Names = append(t.Names, name)
	return nil
}

// AddName gives a tenant key another name.
func (ts Tenants) AddName(ctx context.Context, c Caller, key, name string) error {
	_, err := ts.apply(ctx, c, key, change{event: tenant.Renamed, edit: func(k *Key, t *tenant.Key) error {
		return ts.addName(ctx, c, k, t, name)
	}})
	if errors.Is(err, audit.ErrExists) {
		return errTaken(name)
	}
	return err
}

// removal is the change that takes a name from its key.
func removal(c Caller, name string) change {
	return change{event: tenant.Renamed, reason: "removed " + name, whenDoomed: true, edit: func(k *Key, t *tenant.Key) error {
		switch {
		case !slices.Contains(t.Names, name):
			return errNoKey
		case k.heldFrom(c): // or the program could go on under the same name with another key
			return errHeld(k)
		case !k.Policy.Family.reaches(c.Requester(), name):
			return Refuse(refusal.Denied, "the family %s does not have the name %s for %s", t.Family, name, c.Requester())
		}

		t.Names = slices.DeleteFunc(t.Names, func(other string) bool { return other == name })
		return nil
	}}
}

// RemoveName takes a name from its tenant key.
func (ts Tenants) RemoveName(ctx context.Context, c Caller, name string) error {
	_, err := ts.apply(ctx, c, name, removal(c, name))
	return err
}

// MoveName gives a name of one tenant key to another, without a moment in which it names none.
func (ts Tenants) MoveName(ctx context.Context, c Caller, name, to string) error {
	for {
		source, from, err := ts.editable(ctx, c, name, removal(c, name))
		if err != nil {
			return err
		}

		target, next, err := ts.editable(ctx, c, to, change{})
		if err != nil {
			return err
		}
		if from.ID == next.ID {
			return nil
		}
		if from.MACOnly != next.MACOnly {
			return Refuse(refusal.Invalid, "a name cannot move between a key that encrypts and a key for HMACs")
		}

		if err := removal(c, name).edit(source, from); err != nil {
			return err
		}
		if err := ts.addName(ctx, c, target, next, name); err != nil {
			return err
		}

		err = ts.record(ctx, c, tenant.Renamed, "moved "+name+" from "+from.ID.String(), 0, from, next)
		if !errors.Is(err, audit.ErrConflict) {
			return err
		}
	}
}

// LostTenant describes a tenant key whose record is gone.
type LostTenant struct {
	Family     string
	Name       string // may be ""
	Ciphertext []byte // its header is enough
	Reason     string
}

// Recover writes a record for the key that a ciphertext names, as after a restore from a manifest that is older than the key.
// It refuses a key that has a record, so it brings back none that this database knows as destroyed.
//
// Tags and settings are not recovered, and neither is a key that only computed HMACs. Other HMACs verify again if the ciphertext is of the
// key's newest version and the family's key was not rotated during the key's lifetime. A ciphertext does not show its family, and the key
// cannot be moved to another family afterwards.
func (ts Tenants) Recover(ctx context.Context, c Caller, in LostTenant) (*Key, error) {
	family, err := ts.service.Key(ctx, c.Principal, in.Family)
	if err != nil {
		return nil, err
	}
	if err := family.checkOfficersKey(); err != nil {
		return nil, err
	}

	h, _ := blob.Parse(in.Ciphertext) // without a header, the ID is not a tenant key's
	_, derivable := family.Version(h.HSMVersion())
	switch {
	case !family.Allows(c.Principal, rbac.ManageKeys):
		return nil, Refuse(refusal.Denied, "only a crypto officer recovers a tenant key")
	case family.Policy.Family == nil:
		return nil, errNoFamily(family.Name)
	case !h.Key.OfTenant() || h.Version == 0 || h.Version > maxTenantVersions || !derivable:
		return nil, Refuse(refusal.BadCiphertext, "this is not a ciphertext of a tenant key in the family %s", family.Name)
	case in.Name != "" && (checkName(in.Name) != nil || !family.templates(c.Principal, in.Name)):
		return nil, Refuse(refusal.Denied, "the family %s does not have the name %s for %s", family.Name, in.Name, c.Requester())
	}

	t := tenant.Key{ID: h.Key, Family: family.Name, Creator: c.Requester(), Former: in.Name}
	t.Versions = slices.Repeat([]tenant.Version{{Created: ts.service.cfg.Now().Unix(), Family: h.HSMVersion()}}, int(h.Version))
	if err := ts.takeFormerName(ctx, &t); err != nil {
		return nil, err
	}

	err = ts.record(ctx, c, tenant.Recovered, in.Reason, 0, &t)
	if errors.Is(err, audit.ErrExists) { // a key was created meanwhile
		return nil, errTaken(in.Name)
	}
	if errors.Is(err, audit.ErrConflict) {
		return nil, Refuse(refusal.WrongState, "key %s is not lost; chancery encryption tenant show %[1]s has its state", h.Key)
	}
	if err != nil {
		return nil, err
	}

	return family.tenantKey(t), nil
}
