package provenance

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"slices"
	"strings"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/refusal"
	"chancery/kms"
	"chancery/kms/blob"
)

// ciphertext finds the use that made a ciphertext. Anybody can encrypt to an RSA key, so there it is the first decryption.
func (r *Records) ciphertext(ctx context.Context, c whyapi.Ciphertext) (whyapi.Answer, error) {
	if !blob.IsID(c.ID) {
		return whyapi.Answer{}, refusal.New(refusal.Invalid, "/ciphertext/id", "the ID of a ciphertext has 32 hex digits, or 64 for RSA")
	}
	subject, err := hex.DecodeString(c.ID)
	if err != nil {
		return whyapi.Answer{}, err
	}

	var keyID blob.KeyID
	if c.KeyID != "" && keyID.UnmarshalText([]byte(c.KeyID)) != nil {
		return whyapi.Answer{}, refusal.New(refusal.Invalid, "/ciphertext/key_id", "the ID of a key is a UUID")
	}

	first, err := r.firstUse(ctx, subject)
	isForRSA := len(subject) == audit.OpDecrypt.SubjectSize()
	if errors.Is(err, audit.ErrNotFound) && isForRSA {
		return whyapi.Answer{}, unknown("no entry of this audit log records it; a ciphertext for an RSA key gets one when it is decrypted")
	}
	if errors.Is(err, audit.ErrNotFound) {
		return whyapi.Answer{}, r.neverUsed(ctx, keyID)
	}
	if err != nil {
		return whyapi.Answer{}, err
	}

	use, intent, err := r.use(ctx, first.intent, first.done)
	if err != nil {
		return whyapi.Answer{}, err
	}
	key, err := r.keyOf(ctx, first.intent, intent)
	if err != nil {
		return whyapi.Answer{}, err
	}

	// Only the key can make a ciphertext that decrypts, so a decryption shows as much as a valid signature does.
	isDecryption := first.action == kms.ActionOpen || first.action == kms.ActionReencryptFrom
	if intent.Op == audit.OpSeal && isDecryption {
		return whyapi.Answer{}, r.noEntry(ctx, key, "has decrypted it, and so must have made it")
	}

	use.Key = key.Name
	use.Position = first.position
	if use.Tenant, err = r.tenantName(ctx, keyID); err != nil {
		return whyapi.Answer{}, err
	}
	if use.Policy, err = r.policyOfKey(ctx, first.intent, kms.PolicyKind, key); err != nil {
		return whyapi.Answer{}, err
	}

	return whyapi.Answer{Use: use}, nil
}

// neverUsed is the finding for a ciphertext without entries. Anybody can write a header, so a header that names our key proves nothing.
func (r *Records) neverUsed(ctx context.Context, id blob.KeyID) error {
	name, err := r.tenantName(ctx, id)
	if err != nil {
		return err
	}

	key, err := r.keyWhere(ctx, func(k hsmstore.KeyRecord) bool {
		name, _ := versions.Split(k.Name)
		return k.Purpose == audit.PurposeEncryption && blob.IDOf(name) == id
	})
	if err == nil {
		name, _ = versions.Split(key.Name)
	} else if !errors.Is(err, audit.ErrNotFound) {
		return err
	}

	if name == "" {
		return unknown("no entry of this audit log records this ciphertext")
	}
	return unknown("no entry of this audit log records this ciphertext; it names a key %s, as those of another CA with such a key do. "+
		"Only a decryption shows whether this CA's key made it: if decryption works, ask again", name)
}

// tenantName returns the names of a tenant key, or its ID if it has none left. It is "" for any other ID.
func (r *Records) tenantName(ctx context.Context, id blob.KeyID) (string, error) {
	if !id.OfTenant() {
		return "", nil
	}

	key, err := r.db.Encryption().TenantKey(ctx, id)
	if errors.Is(err, audit.ErrNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	if len(key.Names) == 0 {
		return id.String(), nil
	}
	return strings.Join(key.Names, ", "), nil
}

// listedUse is a successful use in a batch.
type listedUse struct {
	intent, done uint64
	position     int
	action       string
}

// firstUse finds the oldest successful use of a subject. Errors: audit.ErrNotFound.
func (r *Records) firstUse(ctx context.Context, subject []byte) (listedUse, error) {
	first, err := r.oldestUnder(ctx, audit.SubjectNumber(subject), subject)
	if err != nil && !errors.Is(err, audit.ErrNotFound) {
		return listedUse{}, err
	}
	if audit.MakesCiphertext(first.action) {
		return first, nil
	}

	// A large batch indexes the ciphertexts that it makes only by their second.
	made, errOfSecond := r.oldestUnder(ctx, audit.SecondNumber(subject), subject)
	if errors.Is(errOfSecond, audit.ErrNotFound) {
		return first, err
	}
	return made, errOfSecond
}

// oldestUnder is firstUse among the intents that the index has under one number.
func (r *Records) oldestUnder(ctx context.Context, number int64, subject []byte) (listedUse, error) {
	const pageSize = 10_000
	var intents []uint64
	for below := uint64(audit.AllEntries); ; below = intents[len(intents)-1] {
		page, err := r.db.Uses().IntentsOf(ctx, number, below, pageSize)
		if err != nil {
			return listedUse{}, err
		}

		intents = append(intents, page...)
		if len(page) < pageSize {
			break
		}
	}

	for _, intent := range slices.Backward(intents) {
		found, err := r.useIn(ctx, intent, subject)
		if !errors.Is(err, audit.ErrNotFound) {
			return found, err
		}
	}

	return listedUse{}, audit.ErrNotFound
}

// useIn finds a successful use of a subject under an intent. Errors: audit.ErrNotFound.
func (r *Records) useIn(ctx context.Context, intent uint64, subject []byte) (listedUse, error) {
	_, leaf, err := r.Entry(ctx, intent)
	if err != nil {
		return listedUse{}, err
	}
	uses, err := leaf.Uses()
	if err != nil {
		return listedUse{}, tampered("the index of ciphertexts points to entry %d: %v", intent, err)
	}

	done, closing, err := r.closing(ctx, intent)
	if err != nil {
		return listedUse{}, err
	}

	for position, use := range uses.List {
		released := closing.Kind == audit.KindDone && !closing.Withheld(position)
		if released && bytes.Equal(use.Subject, subject) {
			return listedUse{intent: intent, done: done, position: position, action: use.Action}, nil
		}
	}

	return listedUse{}, audit.ErrNotFound
}
