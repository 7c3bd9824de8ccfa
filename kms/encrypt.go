package kms

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol/keyuse"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/internal/rsapad"
	"chancery/kms/blob"
	"chancery/kms/tenant"
)

// The actions that the audit log records.
const (
	ActionEncrypt       = "seal"
	ActionOpen          = "open"
	ActionDataKey       = "data-key"    // the caller got a new key, and its ciphertext
	ActionWrappedKey    = "wrapped-key" // the caller got only the ciphertext of a new key
	ActionReencryptFrom = "reseal-from" // decrypted inside the server, to be encrypted again
	ActionReencryptTo   = "reseal-to"
	ActionKeyExport     = "key-export" // the caller got a derived key; what it does with that is not recorded
	ActionDecrypt       = "decrypt"
	ActionMAC           = "hmac"
	ActionVerifyMAC     = "verify-hmac"
	ActionAESEncrypt    = "aes-encrypt" // with a key of a PKCS #11 program, which chose the IV
	ActionAESDecrypt    = "aes-decrypt"
)

// MaxPlaintext bounds a message, in bytes. Anything larger is encrypted by the caller under a data key.
const MaxPlaintext = 32 << 10

// Result is a recorded use of a key.
type Result struct {
	Plaintext  []byte
	Ciphertext []byte
	Key        string
	KeyID      blob.KeyID
	Version    int
	Material   [32]byte // SHA-256 of the version's SPKI, its name in the audit log
	Generated  uint64   // entry of the version's generation
	Done       uint64   // entry and position of the use
	Position   int

	SourceMaterial [32]byte // after a reseal: the Material of the version that opened
}

// use is one use of a version that permissions and policy allow.
type use struct {
	key     *Key
	version Version
	caller  Caller
	binding blob.Binding
	header  blob.Header
}

func (u *use) checkState() error {
	k, v := u.key.governing(), u.version
	switch {
	case v.State() == hsmstore.KeyDestroyed:
		return Refuse(refusal.WrongState, "version %d of key %s was destroyed", v.Number, k.Name)
	case v.Lost():
		return Refuse(refusal.WrongState, "version %d of key %s was lost with its HSMs", v.Number, k.Name)
	case k.retired(v):
		return Refuse(refusal.WrongState, "version %d of key %s is retired by oldest_version in its policy", v.Number, k.Name)
	case !k.Enabled():
		return Refuse(refusal.KeyDisabled, "key %s is disabled; chancery key enable %[1]s enables it", k.Name)
	}

	return u.key.checkTenantState(int(u.header.Version))
}

// note returns what the audit log records beside the use.
func (u *use) note() audit.Note {
	note := u.caller.Note
	if u.key.Tenant != nil {
		note = note.With(tenant.NoteName, u.key.ID.String())
	}
	for _, name := range slices.Sorted(maps.Keys(u.binding.Context)) {
		note = note.With("context."+name, u.binding.Context[name])
	}
	return note
}

// run takes a use through the signing path. finish turns the HSM's answer into the value that is returned.
func (s *Service) run(
	ctx context.Context, u *use, action string, message []byte, finish func([]byte) ([]byte, error),
) (batching.Result, error) {
	if u.caller.DryRun {
		return batching.Result{}, ErrDryRun
	}

	lane := batching.Lane{Key: u.version.Key, Op: audit.OpSeal, Quota: u.key.Quota()}
	if action == ActionDecrypt {
		lane.Op = audit.OpDecrypt
	}

	done, err := s.batches.Do(ctx, lane, batching.Use{Message: message, Action: action, Requester: u.caller.Requester(), Note: u.note(),
		Finish: func(secret []byte) ([]byte, error) {
			defer clear(secret)
			return finish(secret)
		}})
	if err != nil {
		return batching.Result{}, u.explain(err, lane, message)
	}

	return done, nil
}

// explain turns an error of the signing path into a refusal, if it is one.
func (u *use) explain(err error, lane batching.Lane, message []byte) error {
	switch {
	case errors.Is(err, batching.ErrQuota):
		err = Refuse(refusal.QuotaSpent,
			"key %s has reached the hourly limit of its policy, %d; try again in the next hour", u.key.governing().Name, lane.Quota.PerHour)
	case errors.Is(err, hsmstore.ErrNoKey): // since the check
		err = cmp.Or(u.checkState(), err)
	case errors.Is(err, blob.ErrInvalid), errors.Is(err, hsmstore.ErrRefused):
		err = Refuse(refusal.BadCiphertext, "%v; chancery audit list --ciphertext %x shows its uses with their contexts",
			blob.ErrInvalid, keyuse.Subject(lane.Key.Purpose(), message))
	}

	return err
}

// result describes a use that is done.
func (u *use) result(done batching.Result, plaintext, ciphertext []byte) Result {
	r := Result{
		Plaintext: plaintext, Ciphertext: ciphertext, Key: u.key.Name, KeyID: u.key.ID, Version: u.version.Number,
		Material: u.version.SPKIHash(), Generated: u.version.CreationEntry(), Done: done.Done, Position: done.Position,
	}
	if u.key.Tenant != nil {
		r.Version = int(u.header.Version)
		r.Material = u.key.TenantMaterial(r.Version)
	}
	return r
}

// TenantMaterial returns the value that names a version of a tenant key, as the hash of its SPKI names a version in the HSM.
func (k *Key) TenantMaterial(version int) [32]byte {
	return audit.Digest("tenant-version", fmt.Append(k.ID[:], version))
}

// derivedSize is the length of the derived key in the HSM's answer. The check value follows it.
const derivedSize = 32

func (s *Service) prepareEncrypt(ctx context.Context, c Caller, key string, b blob.Binding) (*use, error) {
	k, err := s.Key(ctx, c.Principal, key)
	if err != nil {
		return nil, err
	}
	if err := k.checkAccess(c, audit.PurposeEncryption, rbac.EncryptData, b.Context); err != nil {
		return nil, err
	}

	if err := k.checkEncrypts(b); err != nil {
		return nil, err
	}
	if k, err = s.Tenants.rotatedIfDue(ctx, c, k); err != nil {
		return nil, err
	}

	return s.encryptionUse(ctx, c, k, b)
}

// encryptionUse chooses the version and the header for a caller who may encrypt.
func (s *Service) encryptionUse(ctx context.Context, c Caller, k *Key, b blob.Binding) (*use, error) {
	v, err := s.Current(ctx, k)
	if err != nil {
		return nil, err
	}

	header := k.NewHeader(v)
	u := &use{key: k, version: v, caller: c, binding: b, header: header}
	if err := u.checkState(); err != nil {
		return nil, err
	}

	if c.CheckVersion != nil {
		if err := c.CheckVersion(int(header.Version)); err != nil {
			return nil, err
		}
	}

	return u, nil
}

// NewHeader returns the header of a new ciphertext for which a version in the HSM derives the key.
func (k *Key) NewHeader(v Version) blob.Header {
	if k.Tenant != nil {
		return blob.NewTenantHeader(k.ID, k.Tenant.Latest(), v.Number, k.now())
	}
	return blob.Header{Key: k.ID, Version: uint16(v.Number), Nonce: blob.NewNonce(k.now())}
}

// errDoesNotOpen is a fault of the server, so it must not wrap blob.ErrInvalid.
var errDoesNotOpen = errors.New("a new ciphertext cannot be decrypted")

func (s *Service) encrypt(ctx context.Context, u *use, action string, plaintext []byte) (Result, error) {
	done, err := s.run(ctx, u, action, u.header.Message(), func(derived []byte) ([]byte, error) {
		encrypted, err := blob.Encrypt(derived[:derivedSize], u.header, u.binding, plaintext)
		if err != nil {
			return nil, err
		}

		back, err := blob.Open(derived[:derivedSize], encrypted, u.binding) // P2
		if err != nil {
			return nil, errDoesNotOpen
		}
		if !bytes.Equal(back, plaintext) {
			return nil, errDoesNotOpen
		}

		return encrypted, nil
	})
	if err != nil {
		return Result{}, err
	}

	return u.result(done, nil, done.Value), nil
}

// Encrypt encrypts a message with the current version of a key.
func (s *Service) Encrypt(ctx context.Context, c Caller, key string, plaintext []byte, b blob.Binding) (Result, error) {
	if len(plaintext) > MaxPlaintext {
		return Result{}, Refuse(refusal.Invalid, "the plaintext is larger than %d bytes; encrypt it under a data key", MaxPlaintext)
	}
	u, err := s.prepareEncrypt(ctx, c, key, b)
	if err != nil {
		return Result{}, err
	}
	return s.encrypt(ctx, u, ActionEncrypt, plaintext)
}

// Generator makes a data key.
type Generator func() ([]byte, error)

// RandomKey generates 1 to 1,024 random bytes.
func RandomKey(size int) Generator {
	return func() ([]byte, error) {
		if size < 1 || size > 1024 {
			return nil, Refuse(refusal.Invalid, "the number of bytes must be 1 to 1024")
		}
		key := make([]byte, size)
		rand.Read(key)
		return key, nil
	}
}

// DataKey generates a key and encrypts it. With reveal, the result also has the key itself.
func (s *Service) DataKey(ctx context.Context, c Caller, key string, generate Generator, reveal bool, b blob.Binding) (Result, error) {
	u, err := s.prepareEncrypt(ctx, c, key, b)
	if err != nil {
		return Result{}, err
	}

	dataKey, err := generate()
	if err != nil {
		return Result{}, err
	}
	if !reveal {
		return s.encrypt(ctx, u, ActionWrappedKey, dataKey)
	}

	r, err := s.encrypt(ctx, u, ActionDataKey, dataKey)
	if err != nil {
		return Result{}, err
	}
	r.Plaintext = dataKey
	return r, nil
}

// Ciphertext is a ciphertext to be decrypted.
type Ciphertext struct {
	Key  string // the key that the ciphertext must belong to; "": whichever key it names
	Blob []byte
	blob.Binding
}

// keyToOpen finds the key that a ciphertext names.
func keyToOpen(ctx context.Context, s *Service, p admin.Principal, in Ciphertext) (k *Key, h blob.Header, err error) {
	if in.Key != "" {
		if k, err = s.Key(ctx, p, in.Key); err != nil {
			return nil, h, s.Tenants.explainDeleted(ctx, p, in, err)
		}
	}

	h, ok := blob.Parse(in.Blob)
	if !ok || len(in.Blob) < blob.HeaderSize+blob.TagSize {
		return nil, h, Refuse(refusal.BadCiphertext,
			"this is not a ciphertext of Chancery; chancery reencrypt converts those of AWS KMS and Vault")
	}
	if k != nil && k.ID == h.Key {
		return k, h, nil
	}

	named := k
	k, err = s.KeyByID(ctx, p, h.Key)
	unknown := refusal.Is(err, refusal.NoSuchItem)
	switch {
	case err != nil && !unknown:
		return nil, h, err
	case unknown && h.Key.OfTenant():
		return nil, h, Refuse(refusal.Denied, "the ciphertext names the tenant key %s, which does not exist or is not yours; "+
			"if a restore lost it, chancery encryption tenant recover restores it", h.Key)
	case in.Key != "" && (unknown || !k.precedes(named, in.Key)):
		return nil, h, Refuse(refusal.WrongKey, "the ciphertext was not encrypted with key %s", in.Key)
	case unknown:
		return nil, h, Refuse(refusal.Denied, "the ciphertext names a key that does not exist, or for which you have no role")
	case named != nil && named.Tenant != nil: // stopping the key that has a name stops all that opens under it
		if err := named.checkTenantState(named.Tenant.Latest()); err != nil {
			return nil, h, err
		}
	}

	return k, h, nil
}

// prepareOpen accepts a version of a tenant key that its record lacks, as after a restore: only a ciphertext that was made opens.
func (s *Service) prepareOpen(ctx context.Context, c Caller, in Ciphertext, permission rbac.Permission) (*use, error) {
	k, h, err := keyToOpen(ctx, s, c.Principal, in)
	if err != nil {
		return nil, err
	}
	if err := k.checkAccess(c, audit.PurposeEncryption, permission, in.Context); err != nil {
		return nil, err
	}

	v, ok := k.Version(h.HSMVersion())
	if !ok {
		return nil, s.missingVersion(ctx, k.governing(), h.HSMVersion())
	}

	u := &use{key: k, version: v, caller: c, binding: in.Binding, header: h}
	if err := u.checkState(); err != nil {
		return nil, err
	}

	return u, nil
}

// missingVersion tells a damaged ciphertext from a ciphertext that another node encrypted with a version that this node has yet to load.
func (s *Service) missingVersion(ctx context.Context, k *Key, number int) error {
	exists, err := s.cfg.Storage.KeyUsable(ctx, VersionName(k.Name, number))
	if err != nil {
		return err
	}
	if exists {
		return fmt.Errorf("%w: version %d of key %s is not loaded on this node yet", hsmstore.ErrUnavailable, number, k.Name)
	}
	return Refuse(refusal.BadCiphertext, "the ciphertext names version %d, which key %s does not have", number, k.Name)
}

func (s *Service) open(ctx context.Context, u *use, action string, encrypted []byte) (Result, error) {
	done, err := s.run(ctx, u, action, u.header.Message(), func(derived []byte) ([]byte, error) {
		return blob.Open(derived[:derivedSize], encrypted, u.binding)
	})
	if err != nil {
		return Result{}, err
	}
	return u.result(done, done.Value, nil), nil
}

// Open decrypts. An attempt with a changed ciphertext or another context is recorded too, as a use that released nothing.
func (s *Service) Open(ctx context.Context, c Caller, in Ciphertext) (Result, error) {
	u, err := s.prepareOpen(ctx, c, in, rbac.DecryptData)
	if err != nil {
		return Result{}, err
	}
	return s.open(ctx, u, ActionOpen, in.Blob)
}

// Reencrypt encrypts the content of a ciphertext again without revealing it. The permission to encrypt is enough to move it to the current
// version of its key. Another key or binding changes who can read it, and needs the permission to decrypt.
func (s *Service) Reencrypt(ctx context.Context, c Caller, in Ciphertext, key string, b blob.Binding) (Result, error) {
	to, err := s.prepareEncrypt(ctx, c, key, b)
	if err != nil {
		return Result{}, err
	}

	needs := rbac.DecryptData
	if h, _ := blob.Parse(in.Blob); h.Key == to.key.ID && maps.Equal(in.Context, b.Context) && bytes.Equal(in.AAD, b.AAD) {
		needs = rbac.EncryptData
	}

	from, err := s.prepareOpen(ctx, c, in, needs)
	if err != nil {
		return Result{}, err
	}
	from.caller.Note = c.Note.With(noteRelated, to.header.ID())
	to.caller.Note = c.Note.With(noteRelated, from.header.ID())

	opened, err := s.open(ctx, from, ActionReencryptFrom, in.Blob)
	if err != nil {
		return Result{}, err
	}

	r, err := s.encrypt(ctx, to, ActionReencryptTo, opened.Plaintext)
	if err != nil {
		return Result{}, err
	}
	r.SourceMaterial = opened.Material
	return r, nil
}

// DeriveKey derives 32 bytes from a version (0: the current version) and a name, and gives them to the caller, who needs both permissions.
// No table holds them, and they decrypt no blob. Policies see the name as the context "name".
func (s *Service) DeriveKey(ctx context.Context, c Caller, key string, version int, name string) (Result, error) {
	u, err := prepareRelease(ctx, s, c, key, version, map[string]string{"name": name})
	if err != nil {
		return Result{}, err
	}

	done, err := s.run(ctx, u, ActionKeyExport, blob.NamedMessage(u.key.ID, name), func(derived []byte) ([]byte, error) {
		return bytes.Clone(derived[:derivedSize]), nil
	})
	if err != nil {
		return Result{}, err
	}

	return u.result(done, done.Value, nil), nil
}

// prepareRelease checks a use whose derived key goes to the caller. pairs are its context.
func prepareRelease(ctx context.Context, s *Service, c Caller, key string, version int, pairs map[string]string) (*use, error) {
	k, err := s.Key(ctx, c.Principal, key)
	if err != nil {
		return nil, err
	}
	if err := k.checkOfficersKey(); err != nil {
		return nil, err
	}

	u := &use{key: k, caller: c, binding: blob.Binding{Context: pairs}}
	if err := k.checkBoth(c, pairs); err != nil {
		return nil, err
	}

	current, err := s.Current(ctx, k)
	if err != nil {
		return nil, err
	}

	v, ok := k.Version(cmp.Or(version, current.Number))
	backedUp := ok && v.Number <= current.Number
	if ok && k.waits(v) { // only if it was in use while the clock was ahead: a key that is released early outlasts the rotation
		_, err := s.cfg.Storage.LastCreating(ctx, v.SPKIHash(), audit.AllEntries)
		if errors.Is(err, audit.ErrNotFound) {
			return nil, Refuse(refusal.NoSuchItem, "version %d of key %s is prepared, and not in use yet", version, key)
		}
		if err != nil {
			return nil, err
		}
		if backedUp, err = s.backedUp(ctx, k, v); err != nil {
			return nil, err
		}
	}
	if !ok {
		return nil, Refuse(refusal.NoSuchItem, "key %s has no version %d", key, version)
	}
	if !backedUp {
		return nil, Refuse(refusal.NoSuchItem,
			"key %s has no version %d that is backed up; chancery hsm backup NAME --out DIR backs it up", key, version)
	}

	u.version = v
	if err := u.checkState(); err != nil {
		return nil, err
	}

	return u, nil
}

// Decrypt decrypts with an RSA key: by OAEP, or if oaep is nil by PKCS #1 v1.5, which the key's policy must allow.
//
// An RSA ciphertext does not name its version, so OAEP tries each. PKCS #1 v1.5 must not show whether its padding is right, so it uses
// the newest. With NAME.v1 or NAME.v2 as the key, only that version is used.
func (s *Service) Decrypt(ctx context.Context, c Caller, key string, ciphertext []byte, oaep *rsa.OAEPOptions) (Result, error) {
	k, candidates, err := s.decryptionKey(ctx, c.Principal, key)
	if err != nil {
		return Result{}, err
	}
	if err := k.checkAccess(c, audit.PurposeDecrypt, rbac.DecryptData, nil); err != nil {
		return Result{}, err
	}

	if oaep == nil {
		candidates = candidates[:1]
	}

	var first error
	for _, v := range candidates {
		r, err := s.decrypt(ctx, &use{key: k, version: v, caller: c}, ciphertext, oaep)
		if !refusal.Is(err, refusal.BadCiphertext) {
			return r, err
		}
		first = cmp.Or(first, err)
	}

	return Result{}, first
}

// decryptionKey finds a key with the versions that its name stands for: at least one.
func (s *Service) decryptionKey(ctx context.Context, p admin.Principal, name string) (*Key, []Version, error) {
	k, unknown := s.Key(ctx, p, name)
	if unknown == nil {
		if all := k.InService(); len(all) > 0 && k.Enabled() {
			return k, all, nil
		}
		return k, []Version{k.Newest()}, nil
	}

	key, number := versions.Split(name)
	if number == 1 {
		key = strings.TrimSuffix(name, ".v1")
	}

	k, err := s.Key(ctx, p, key)
	if err != nil {
		return nil, nil, err
	}

	v, ok := k.Version(number)
	if !ok {
		return nil, nil, unknown
	}

	return k, []Version{v}, nil
}

func (s *Service) decrypt(ctx context.Context, u *use, ciphertext []byte, oaep *rsa.OAEPOptions) (Result, error) {
	k := u.key
	if err := u.checkState(); err != nil {
		return Result{}, err
	}
	if oaep == nil && !k.Policy.PKCS1 {
		return Result{}, Refuse(refusal.Denied,
			"key %s decrypts only OAEP; for PKCS #1 v1.5 its encryption policy needs pkcs1: true", k.Name)
	}

	number := new(big.Int).SetBytes(ciphertext) // OpenPGP drops leading zeros
	public, ok := u.version.Public().(*rsa.PublicKey)
	if !ok || !rsapad.CouldBeCiphertext(number, public) {
		return Result{}, Refuse(refusal.BadCiphertext, "this is not a ciphertext for key %s", k.Name)
	}

	message := keyuse.DecryptMessage(number.FillBytes(make([]byte, public.Size())))
	done, err := s.run(ctx, u, ActionDecrypt, message, func(block []byte) ([]byte, error) {
		if oaep == nil {
			return rsapad.PKCS1(block), nil
		}
		if plaintext, ok := rsapad.OAEP(block, oaep.Hash, cmp.Or(oaep.MGFHash, oaep.Hash), oaep.Label); ok {
			return plaintext, nil
		}
		return nil, blob.ErrInvalid
	})
	if err != nil {
		return Result{}, err
	}

	return u.result(done, done.Value, nil), nil
}
