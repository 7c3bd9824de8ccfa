package kms

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/p11object"
	"chancery/internal/refusal"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// Objects keeps what programs create through PKCS #11. Each object is a tenant key, and so is stopped, journalled, restored and exported
// like any other. A data object's value is in its record, encrypted under that tenant key.
//
// An object's key follows from its label, type and length, and from the version of the family's key that was current. Generating it
// again after a restore therefore also revives a key that had been disabled or destroyed: an operator must generate and stop such a key
// before programs start. A derived key has at most 256 bits of strength.
//
// A data object that is replaced cannot be restored, but its encrypted value stays in the journal and in earlier manifests. AES needs
// both the roles encrypt and decrypt, because a program that chooses the IV could decrypt by encrypting.
type Objects struct{ service *Service }

var notInNames = regexp.MustCompile(`[^\w./-]`)

// objectName returns the name of an object's tenant key. It begins with the family, because programs choose the same labels in each.
func objectName(family, label string) string {
	plain := notInNames.ReplaceAllString(label, "_")
	if plain != label {
		sum := audit.Digest("object-label", []byte(label))
		plain = fmt.Sprintf("%s-%x", plain, sum[:8])
	}
	return family + "/" + plain
}

// family finds the key of a family.
func (o Objects) family(ctx context.Context, p admin.Principal, name string) (*Key, error) {
	k, err := o.service.Key(ctx, p, name)
	if err != nil {
		return nil, err
	}

	if err := k.checkOfficersKey(); err != nil {
		return nil, err
	}
	if k.Purpose != audit.PurposeEncryption || k.Policy.Family == nil {
		return nil, Refuse(refusal.Denied,
			`key %s is not an encryption key with a family; add one with the names ["%[1]s/*"] to its policy, and run chancery apply`,
			k.Name)
	}

	return k, nil
}

// List returns the objects of a family that a principal reaches: all, or the object with one label. Disabled objects are among them, so
// that a program fails at using its key, and does not go on without it.
func (o Objects) List(ctx context.Context, p admin.Principal, name, label string) (p11object.List, error) {
	family, err := o.family(ctx, p, name)
	if err != nil {
		return p11object.List{}, err
	}

	keys, err := o.candidates(ctx, p, family, label)
	if err != nil {
		return p11object.List{}, err
	}
	slices.SortStableFunc(keys, func(a, b *Key) int { return a.Tenant.Created(1).Compare(b.Tenant.Created(1)) })

	list := []p11object.Object{}
	for _, k := range keys {
		t := k.Tenant
		live := t.Object != nil && t.Family == family.Name && len(t.Names) > 0 && t.DestroyAt.IsZero()
		if live && (label == "" || label == t.Object.Label) {
			list = append(list, k.describeObject())
		}
	}

	return p11object.List{Objects: list, Warnings: objectWarnings(family, p)}, nil
}

// objectWarnings lets an agent say at its start what its programs would only see as a return code.
func objectWarnings(family *Key, p admin.Principal) (warnings []string) {
	if err := family.checkBoth(Caller{Principal: p}, nil); err != nil {
		warnings = append(warnings, "AES will fail: "+refusal.As(err).Detail)
	}
	if err := family.checkCreator(p); err != nil {
		warnings = append(warnings, "no object can be created: "+refusal.As(err).Detail)
	}

	prefix := objectName(family.Name, "")
	names := family.Policy.Family.Names
	if !names.Match(prefix) && !slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, prefix) }) {
		warnings = append(warnings, fmt.Sprintf(`no object can be created: the family's policy needs the names ["%s*"]`, prefix))
	}

	return warnings
}

func (o Objects) candidates(ctx context.Context, p admin.Principal, family *Key, label string) ([]*Key, error) {
	if label == "" {
		return o.service.Tenants.Keys(ctx, p, family.Name)
	}

	k, err := o.service.Key(ctx, p, objectName(family.Name, label))
	if refusal.Is(err, refusal.NoSuchItem) || err == nil && k.Tenant == nil {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	return []*Key{k}, nil
}

func (k *Key) describeObject() p11object.Object {
	return p11object.Object{Key: k.ID.String(), Attributes: k.Tenant.Object.Attributes}
}

// Create creates an object, or replaces the data object that has the label.
func (o Objects) Create(ctx context.Context, c Caller, in p11object.New) (p11object.Object, error) {
	family, err := o.family(ctx, c.Principal, in.Family)
	if err != nil {
		return p11object.Object{}, err
	}
	if err := o.checkNew(ctx, c, family, in); err != nil {
		return p11object.Object{}, err
	}

	in.Family = family.Name // not an alias
	fill := func(family *Key, t *tenant.Key) error { return o.fill(ctx, c, family, t, in) }
	name := objectName(family.Name, in.Label)
	holder, err := o.candidates(ctx, c.Principal, family, in.Label)
	if err != nil {
		return p11object.Object{}, err
	}

	var k *Key
	if len(holder) == 0 {
		k, err = o.service.Tenants.Create(ctx, c, NewTenant{Family: family.Name, Name: name, complete: fill})
	} else {
		k, err = o.service.Tenants.apply(ctx, c, name, replacement(in, fill))
	}
	if err != nil {
		return p11object.Object{}, err
	}

	return k.describeObject(), nil
}

// replacement is the change that gives a data object other attributes and another value.
func replacement(in p11object.New, fill func(family *Key, t *tenant.Key) error) change {
	return change{event: tenant.Stored, edit: func(k *Key, t *tenant.Key) error {
		same := t.Object != nil && t.Object.Kind == in.Kind && t.Object.Label == in.Label && t.Family == in.Family
		if !same || in.Kind != p11object.Data {
			return errTaken(k.Name)
		}
		if !t.Object.Allows(p11object.Modifiable) {
			return Refuse(refusal.Denied, "the data object %s was created as not modifiable", k.Name)
		}
		return fill(k.family, t)
	}}
}

func (o Objects) checkNew(ctx context.Context, c Caller, family *Key, in p11object.New) error {
	if err := family.checkCreator(c.Principal); err != nil {
		return err
	}
	if err := in.Check(); err != nil {
		return Refuse(refusal.Invalid, "%v", err)
	}

	switch name := objectName(family.Name, in.Label); {
	case in.Label == "":
		return Refuse(refusal.Invalid, "an object needs a label")
	case in.Kind == p11object.Data && len(in.Value) != in.Size, in.Kind != p11object.Data && len(in.Value) > 0:
		return Refuse(refusal.Invalid, "only a data object has a value, and size must be its length")
	case !family.templates(c.Principal, name):
		return Refuse(refusal.Denied, `the family %s does not have the name %s for %s; its policy needs the names ["%[1]s/*"]`,
			family.Name, name, c.Requester())
	}

	return nil
}

// fill turns a record into the record of an object.
func (o Objects) fill(ctx context.Context, c Caller, family *Key, t *tenant.Key, in p11object.New) (err error) {
	t.Object = &tenant.Object{Attributes: in.Attributes}
	if in.Kind != p11object.Data {
		t.ID, err = o.unusedID(ctx, keyType(in.Kind, in.Size), t.Names[0])
		return err
	}

	k := family.tenantKey(*t)
	if err := k.checkAccess(c, audit.PurposeEncryption, rbac.EncryptData, nil); err != nil {
		return err
	}

	u, err := o.service.encryptionUse(ctx, c, k, blob.Binding{})
	if err != nil {
		return err
	}

	encrypted, err := o.service.encrypt(ctx, u, ActionEncrypt, in.Value)
	if err != nil {
		return err
	}
	t.Object.Encrypted = encrypted.Ciphertext
	return nil
}

func keyType(kind p11object.Kind, size int) string { return fmt.Sprintf("%s-%d", kind, size) }

// unusedID returns the ID of the next key of a name. What AES makes does not name its key, so a random ID that a restore has lost
// would take the data with it. This one comes back when the key is generated again, and a try with a wrong type does not use it up.
func (o Objects) unusedID(ctx context.Context, keyType, name string) (blob.KeyID, error) {
	for earlier := uint32(0); ; earlier++ {
		id := blob.ObjectID(keyType, name, earlier)
		_, err := o.service.cfg.Storage.TenantKey(ctx, id)
		if errors.Is(err, audit.ErrNotFound) {
			return id, nil
		}
		if err != nil {
			return blob.KeyID{}, err
		}
	}
}

// object finds an object of a kind.
func (o Objects) object(ctx context.Context, p admin.Principal, key string, kind p11object.Kind) (*Key, error) {
	k, err := o.service.Key(ctx, p, key)
	if err != nil {
		return nil, err
	}
	if !k.isObject() || k.Tenant.Object.Kind != kind {
		return nil, Refuse(refusal.WrongUsage, "key %s is not a PKCS #11 object of the kind %s", k.Name, kind)
	}
	return k, nil
}

// Read returns the value of a data object.
func (o Objects) Read(ctx context.Context, c Caller, in p11object.Read) (p11object.Result, error) {
	k, err := o.object(ctx, c.Principal, in.Key, p11object.Data)
	if err != nil {
		return p11object.Result{}, err
	}

	encrypted := k.Tenant.Object.Encrypted
	u, err := o.service.prepareOpen(ctx, c, Ciphertext{Key: k.Reference(), Blob: encrypted}, rbac.DecryptData)
	if err != nil {
		return p11object.Result{}, err
	}

	r, err := o.service.open(ctx, u, ActionOpen, encrypted)
	if err != nil {
		return p11object.Result{}, err
	}

	return p11object.Result{Data: r.Plaintext, Version: u.version.Number, Entry: r.Done, Use: r.Position}, nil
}

func (k *Key) isObject() bool { return k.Tenant != nil && k.Tenant.Object != nil }

// checkNotObject keeps the other APIs from objects, which have one version, one name and one use.
func (k *Key) checkNotObject() error {
	if k.isObject() {
		return Refuse(refusal.WrongUsage,
			"%s is a PKCS #11 object: only chancery agent uses it, and it cannot be rotated or renamed", k.Name)
	}
	return nil
}
