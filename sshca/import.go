package sshca

import (
	"context"
	"crypto/x509"
	"encoding/base64"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/sshca/krl"
)

// After a restore, the lists on the hosts may be the only record of the last revocations. This file imports them again.

// Missing returns the revocations of a list that are not recorded, without their At, By and Reason. A list does not say when its
// certificates expire, so these revocations never expire. Errors: *refusal.Error for an entry that cannot be recorded, and errors from the
// audit log.
func (v *Revocations) Missing(ctx context.Context, list *krl.List) ([]Revocation, error) {
	if err := v.read(ctx); err != nil {
		return nil, err
	}

	v.mu.Lock()
	recorded, _, err := listOf(v.all(time.Time{}))
	v.mu.Unlock()
	if err != nil {
		return nil, err
	}

	var missing []Revocation
	ofHost := map[string]int{} // the place in missing, by key ID
	for _, e := range list.Without(recorded) {
		r, err := revocationOf(e)
		if err != nil {
			return nil, err
		}

		// A host is revoked once, for all keys of its CA.
		if at, seen := ofHost[r.KeyID]; seen {
			missing[at].CAs = append(missing[at].CAs, r.CAs...)
			continue
		}
		if r.KeyID != "" {
			ofHost[r.KeyID] = len(missing)
		}
		missing = append(missing, r)
	}

	return missing, nil
}

// maxKeyID is how much a text field of the audit log holds, in bytes.
const maxKeyID = 1024

func revocationOf(e krl.Entry) (Revocation, error) {
	if e.CA == "" {
		return Revocation{Key: "SHA256:" + base64.RawStdEncoding.EncodeToString(e.Key[:])}, nil
	}

	// The key need not be in the cluster: it may have been generated after the backup.
	spki, ok := spkiOfWire([]byte(e.CA))
	if !ok {
		return Revocation{}, refusal.New(refusal.Invalid, "krl", "the list names a CA whose key is not ECDSA, RSA or Ed25519")
	}

	isPlainText := e.KeyID != "" && audit.Text(e.KeyID, maxKeyID) == e.KeyID
	if e.Serial == 0 && !isPlainText {
		return Revocation{}, refusal.New(refusal.Invalid, "krl", "the key ID %q is not plain text of 1 to %d bytes",
			refusal.Clip(e.KeyID), maxKeyID)
	}

	return Revocation{Serial: Serial(e.Serial), KeyID: e.KeyID, CAs: [][]byte{spki}}, nil
}

// CheckImportable refuses a list that [Revocations.Missing] would refuse.
func CheckImportable(list *krl.List) error {
	for _, e := range list.Entries() {
		if _, err := revocationOf(e); err != nil {
			return err
		}
	}
	return nil
}

// spkiOfWire converts a public key from SSH's format. It refuses a key that would not be written back the same, such as the key of a FIDO
// token.
func spkiOfWire(wire []byte) (spki []byte, ok bool) {
	key, _ := ssh.ParsePublicKey(wire) // nil is of no type
	plain, ok := key.(ssh.CryptoPublicKey)
	if !ok {
		return nil, false
	}

	spki, err := x509.MarshalPKIXPublicKey(plain.CryptoPublicKey())
	if err != nil {
		return nil, false
	}
	again, err := keyOfSPKI(spki)
	return spki, err == nil && slices.Equal(again.Marshal(), wire)
}

// AddAll records the result of [Revocations.Missing], and returns the revocations that it has recorded.
func (v *Revocations) AddAll(ctx context.Context, missing []Revocation, now time.Time, by, reason string) ([]Revocation, error) {
	for i := range missing {
		r := &missing[i]
		r.At = now.UTC().Truncate(time.Second)
		r.By = by
		r.Reason = audit.Text(reason, maxReason)
		if err := v.Add(ctx, *r); err != nil {
			return missing[:i], err
		}
	}
	return missing, nil
}

// maxImported bounds the entries that one request writes.
const maxImported = 1000

// Import revokes what a host's list has and this CA lacks, and returns those revocations. Nobody signs a list, so it takes the same role,
// and has the same limits, as revoking a key by hand.
func (s *Service) Import(ctx context.Context, by admin.Principal, list *krl.List, reason string) ([]Revocation, error) {
	if err := mayRevokeAnything(by); err != nil {
		return nil, err
	}

	missing, err := s.cfg.Revocations.Missing(ctx, list)
	if err != nil {
		return nil, err
	}

	// A range of a few bytes could otherwise fill the audit log.
	if len(missing) > maxImported {
		return nil, refusal.New(refusal.Invalid, "krl", "the list has %d new revocations; send at most %d at once",
			len(missing), maxImported)
	}
	for _, r := range missing {
		if err := s.checkNotKeyInUse(ctx, r.Key); err != nil {
			return nil, err
		}
	}

	return s.cfg.Revocations.AddAll(ctx, missing, s.cfg.Now(), by.Requester(), reason)
}
