package provenance

import (
	"context"
	"errors"
	"slices"

	"chancery/api/whyapi"
	"chancery/audit"
	"chancery/cmd/internal/provenance/record"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/signing"
)

// Keys lists the keys whose signature on a file needs an entry. Keys for other purposes are among them, because a file that an issuer's key
// has signed is the worst finding of all. Left out are the keys that have no public half, and the SCEP keys, whose replies look like signed
// files and are recorded without their hashes.
func (r *Records) Keys(ctx context.Context) (whyapi.KeyList, error) {
	all, err := r.db.Cluster().Keys(ctx)
	if err != nil {
		return whyapi.KeyList{}, err
	}

	leftOut := []audit.Purpose{audit.PurposeSecret, audit.PurposeEncryption, audit.PurposeEnvelope}
	var list whyapi.KeyList
	for _, k := range all {
		if !slices.Contains(leftOut, k.Purpose) {
			list.Keys = append(list.Keys, whyapi.Key{Name: k.Name, SPKI: k.SPKI})
		}
	}

	return list, nil
}

func (r *Records) signature(ctx context.Context, s whyapi.Signature) (whyapi.Answer, error) {
	done, err := r.db.Signing().SignatureEntry(ctx, s.Value)
	if errors.Is(err, audit.ErrNotFound) {
		done, err = r.searchSignature(ctx, s)
	}
	if err != nil {
		return whyapi.Answer{}, err
	}

	_, closing, err := r.Entry(ctx, done)
	if err != nil {
		return whyapi.Answer{}, err
	}
	use, intent, err := r.use(ctx, closing.Closes, done)
	if err != nil {
		return whyapi.Answer{}, err
	}
	use.Position, _ = record.PositionOfSignature(closing, s.Hashes)

	key, err := r.keyOf(ctx, closing.Closes, intent)
	if err != nil {
		return whyapi.Answer{}, err
	}
	use.Key = key.Name

	if use.Policy, err = r.policyOfKey(ctx, closing.Closes, signing.PolicyKind, key); err != nil {
		return whyapi.Answer{}, err
	}

	return whyapi.Answer{Use: use}, nil
}

// searchSignature finds the done entry of a signature that the signing service has not stored in this form. Either a program has
// built it around a signed digest, as through PKCS #11, or somebody has added to it since, such as a time-stamp.
func (r *Records) searchSignature(ctx context.Context, s whyapi.Signature) (done uint64, err error) {
	if s.Key == "" {
		return 0, unknown("no entry of this audit log records the signature")
	}

	key, err := r.keyWhere(ctx, func(k hsmstore.KeyRecord) bool { return k.Name == s.Key })
	if errors.Is(err, audit.ErrNotFound) {
		return 0, refusal.New(refusal.Invalid, "/signature/key", "there is no key %q", refusal.Clip(s.Key))
	}
	if err != nil {
		return 0, err
	}

	done, err = r.search(ctx, key, s.Hashes, func(l audit.Leaf) bool {
		_, ok := record.PositionOfSignature(l, s.Hashes)
		return ok
	})
	if errors.Is(err, audit.ErrNotFound) {
		return 0, r.noEntry(ctx, key, "signed it")
	}

	return done, err
}
