package requests

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/internal/refusal"
	"chancery/ops/keys"
)

// Keys generates, adopts, imports, repairs and destroys keys.
type Keys struct {
	HSM        *hsmstore.Store
	Authority  *ca.Authority
	Revoker    *revocation.Revoker
	KeyService keys.Service
	On         feature.Set
	InUse      func(key string) string // why a key must not be destroyed, or ""
}

// permit refuses a new key for a feature that is off.
func (a Keys) permit(purpose string) error {
	return a.On.Require(a.KeyService.Purposes.Named(purpose).Feature)
}

// mayCreate refuses a version of a key that could not be generated, or would get no certificate.
func (a Keys) mayCreate(ctx context.Context, key string, spec hsmstore.KeySpec) error {
	if err := mayGenerate(a.HSM, spec); err != nil {
		return err
	}

	inForce, err := a.KeyService.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	profile := a.KeyService.Purposes.Named(spec.Purpose.String()).ProfileOf(inForce, key)
	if profile == "" {
		return nil
	}

	err = a.Authority.MayCertify(ctx, profile, spec.Purpose, spec.Algorithm)
	if declined := (&refusal.Error{}); errors.As(err, &declined) {
		return declined.Recast(refusal.BadProposal, "algorithm")
	}

	return err
}

// requireKey finds a key and checks it against the public key that a proposal names.
func (a Keys) requireKey(name, spki string) error {
	for _, k := range a.HSM.Keys() {
		if k.Name != name {
			continue
		}
		if hash := sha256.Sum256(k.SPKI); spki != "" && hex.EncodeToString(hash[:]) != spki {
			return fmt.Errorf("spki_sha256: key %s is %x", name, hash)
		}
		return nil
	}
	return phrase.Errorf("name: there is no key %q", audit.Text(name, 64))
}

// mayGenerate refuses a key that the cluster could not generate.
func mayGenerate(hsm *hsmstore.Store, spec hsmstore.KeySpec) error {
	if err := nameFree(hsm, spec.Name); err != nil {
		return err
	}
	for _, name := range spec.HSMs {
		if !slices.ContainsFunc(hsm.HSMs(), func(m hsmstore.HSMStatus) bool { return m.Name == name }) {
			return phrase.Errorf("there is no HSM %q", name)
		}
	}
	return hsm.Lifecycle.MayGenerate(spec)
}

func nameFree(hsm *hsmstore.Store, name string) error {
	for _, k := range hsm.Keys() {
		// The name of a key that an interrupted ceremony left unproved may be requested again. If the officers approve that new
		// request, it finishes the key.
		if k.Name == name && k.State != hsmstore.KeyUnproved {
			return phrase.Errorf("name: key %q already exists; choose another name", name)
		}
	}
	return nil
}

func keyEffect(name, purpose, algorithm string) (request.Effect, error) {
	id, err := audit.ParsePurpose(purpose)
	return request.Effect{Keys: []request.Key{{Name: name, Purpose: id, Algorithm: algorithm}}}, err
}

func keysOf(specs []hsmstore.KeySpec) (list []request.Key) {
	for _, spec := range specs {
		list = append(list, request.Key{Name: spec.Name, Purpose: spec.Purpose, Algorithm: spec.Algorithm})
	}
	return list
}

func spkiHash(s string) (h [32]byte, err error) {
	h, ok := quorum.ParseHash(s)
	if !ok {
		return h, fmt.Errorf("spki_sha256 %q must be the 64 hex digits of the SHA-256 of the public key", audit.Text(s, 80))
	}
	return h, nil
}

func (a Keys) notDestroyed(name string) error {
	if slices.ContainsFunc(a.HSM.Keys(), func(k hsmstore.KeyInfo) bool { return k.Name == name && k.State == hsmstore.KeyDestroyed }) {
		return phrase.Errorf("%w: key %q is already destroyed", hsmstore.ErrNoKey, name)
	}
	return nil
}
