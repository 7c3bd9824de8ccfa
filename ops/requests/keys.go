package requests

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/revocation"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/keys"
)

// Keys generates, adopts, imports, repairs and destroys keys.
type Keys struct {
	HSM       *hsmstore.Store
	Authority *ca.Authority
	Revoker   *revocation.Revoker
	Life      keys.Service
	On        feature.Set
	InUse     func(key string) string // why a key must not be destroyed, or ""
}

// Actions implements [Group].
func (a Keys) Actions() map[string]admin.Action {
	purposes := a.Life.Purposes
	return map[string]admin.Action{
		admin.GenerateKey: generateKey(purposes).Bind(request.Handler[admin.KeyParameters]{
			Permit: func(_ context.Context, p admin.KeyParameters) error { return a.permit(p.Purpose) },
			Check:  a.CheckGenerate, Execute: a.generateKey, Obstacle: a.ReadyToGenerate,
		}),
		admin.AdoptKey: adoptKey.Bind(request.Handler[admin.AdoptParameters]{
			Permit: func(_ context.Context, p admin.AdoptParameters) error { return a.permit(p.Purpose) },
			Check:  a.checkAdoptKey, Execute: a.adoptKey, Obstacle: a.readyToAdopt, Recheck: a.recheckAdopt,
		}),
		admin.ImportKey: importKey(purposes).Bind(request.Handler[admin.ImportParameters]{
			Permit: func(_ context.Context, p admin.ImportParameters) error { return a.permit(p.Purpose) },
			Check:  a.checkImportKey, Execute: a.importKey, Obstacle: a.readyToImport, Recheck: a.recheckImport,
		}),
		admin.ExportKey: exportKey.Bind(request.Handler[admin.ExportParameters]{
			Check: a.checkExportKey, Execute: a.exportKey, Obstacle: a.readyToExport, Recheck: a.recheckExport,
		}),
		admin.RepairKey: repairKey.Bind(request.Handler[admin.RepairParameters]{
			Check: a.checkRepairKey, Execute: a.repairKey, Obstacle: a.readyToRepair,
		}),
		admin.DestroyKey: destroyKey.Bind(request.Handler[admin.DestroyParameters]{
			Check: a.checkDestroyKey, Execute: a.destroyKey, Obstacle: a.readyToDestroy, Recheck: a.recheckDestroy,
		}),
	}
}

// permit refuses a new key for a feature that is off.
func (a Keys) permit(purpose string) error {
	return a.On.Require(a.Life.Purposes.Named(purpose).Feature)
}

// CheckGenerate refuses a key that could not be generated, before any officer is asked.
func (a Keys) CheckGenerate(ctx context.Context, p admin.KeyParameters) error {
	spec, err := keySpec(a.Life.Purposes, p)
	if err != nil {
		return err
	}
	return a.mayCreate(ctx, spec.Name, spec)
}

// mayCreate refuses a version of a key that could not be generated, or would get no certificate.
func (a Keys) mayCreate(ctx context.Context, key string, spec hsmstore.KeySpec) error {
	if err := mayGenerate(a.HSM, spec); err != nil {
		return err
	}

	inForce, err := a.Life.Policies(ctx)
	if err != nil {
		return err
	}
	profile := a.Life.Purposes.Named(spec.Purpose.String()).ProfileOf(inForce, key)
	if profile == "" {
		return nil
	}

	err = a.Authority.MayCertify(ctx, profile, spec.Purpose, spec.Algorithm)
	if declined := (&refusal.Error{}); errors.As(err, &declined) {
		return &refusal.Error{Code: refusal.BadProposal, Field: "algorithm", Detail: declined.Detail}
	}

	return err
}

// generateKey carries out admin.GenerateKey.
func (a Keys) generateKey(ctx context.Context, g *admin.Grant, p admin.KeyParameters) (any, error) {
	spec, err := keySpec(a.Life.Purposes, p)
	if err != nil {
		return nil, err
	}
	k, err := a.HSM.Lifecycle.GenerateKey(ctx, g, spec)
	if err != nil {
		return nil, err
	}
	hash := k.SPKIHash()
	return map[string]string{"key": spec.Name, "spki_sha256": fmt.Sprintf("%x", hash)}, nil
}

// checkAdoptKey does a dry run of the adoption, so that anything that would be refused is refused now.
func (a Keys) checkAdoptKey(ctx context.Context, p admin.AdoptParameters) error {
	spec, err := adoptSpec(a.Life.Purposes, p)
	if err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, inspectTime)
	defer cancel()
	spec.DryRun = true
	report, err := a.HSM.Lifecycle.Adopt(ctx, nil, spec)
	if err != nil {
		return err
	}

	acts, err := adoptKeyActs(p)
	if err != nil {
		return err
	}
	if report.Act != acts[0] {
		return fmt.Errorf("spki_sha256: the token holds a key other than %s", audit.Text(p.SPKI, 64))
	}
	return nil
}

func (a Keys) adoptKey(ctx context.Context, g *admin.Grant, p admin.AdoptParameters) (any, error) {
	spec, err := adoptSpec(a.Life.Purposes, p)
	if err != nil {
		return nil, err
	}
	return a.HSM.Lifecycle.Adopt(ctx, g, spec)
}

func (a Keys) checkImportKey(_ context.Context, p admin.ImportParameters) error {
	spec, err := importSpec(a.Life.Purposes, p)
	if err != nil {
		return err
	}
	if err := keys.CheckArrival(spec.Name, spec.Purpose); err != nil {
		return err
	}
	return a.HSM.Imports.CheckImport(p.Session, spec)
}

func (a Keys) importKey(ctx context.Context, g *admin.Grant, p admin.ImportParameters) (any, error) {
	spec, err := importSpec(a.Life.Purposes, p)
	if err != nil {
		return nil, err
	}
	k, err := a.HSM.Imports.FinishImport(ctx, g, p.Session, spec)
	if err != nil {
		return nil, err
	}
	hash := k.SPKIHash()
	return map[string]string{"key": spec.Name, "spki_sha256": hex.EncodeToString(hash[:])}, nil
}

func (a Keys) checkRepairKey(_ context.Context, p admin.RepairParameters) error {
	if err := a.requireKey(p.Name, ""); err != nil {
		return err
	}
	for _, k := range a.HSM.Keys() {
		if k.Name == p.Name && !slices.Contains(k.Members, p.Member) {
			return fmt.Errorf("member: key %s is not on HSM %q; its HSMs are %s",
				p.Name, audit.Text(p.Member, 64), strings.Join(k.Members, ", "))
		}
	}
	return a.HSM.Lifecycle.MayRepair(p.Name, p.Member)
}

func (a Keys) repairKey(ctx context.Context, g *admin.Grant, p admin.RepairParameters) (any, error) {
	return map[string]string{"key": p.Name, "member": p.Member}, a.HSM.Lifecycle.Repair(ctx, g, p.Name, p.Member)
}

func (a Keys) checkDestroyKey(ctx context.Context, p admin.DestroyParameters) error {
	if why := a.InUse(p.Name); why != "" {
		return fmt.Errorf("name: key %s cannot be destroyed: %s", p.Name, why)
	}
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return err
	}
	if err := a.HSM.Lifecycle.MayDestroy(p.Name); err != nil {
		return err
	}
	return a.sparesOtherVersions(ctx, p.Name)
}

func (a Keys) destroyKey(ctx context.Context, g *admin.Grant, p admin.DestroyParameters) (any, error) {
	if err := a.sparesOtherVersions(ctx, p.Name); err != nil {
		return nil, err
	}

	key, err := a.Life.Find(ctx, p.Name)
	if err != nil {
		return nil, err
	}

	report, err := a.HSM.Lifecycle.Destroy(ctx, g, p.Name)
	if err != nil {
		return report, err
	}
	if err := a.revokeCertificatesOf(ctx, key.Purpose, p.SPKI); err != nil {
		return report, fmt.Errorf("key %s is destroyed, but a certificate of it is still valid; revoke that: %w", p.Name, err)
	}

	return report, nil
}

// revokeCertificatesOf revokes those with which a destroyed key signed files.
func (a Keys) revokeCertificatesOf(ctx context.Context, purpose, spki string) error {
	hash, err := spkiHash(spki)
	if err != nil {
		return err
	}

	// A key's policy may have named any profile. A key for digests has requested certificates, of which only some are for files.
	all := a.Life.Purposes.Named(purpose).RevokedWithKey
	return a.Revoker.RevokeOfKey(ctx, hash, func(profile string) bool {
		return all || slices.ContainsFunc(a.Life.Purposes, func(p feature.Purpose) bool { return p.RevokedWithKey && p.Profile == profile })
	})
}

func (a Keys) sparesOtherVersions(ctx context.Context, clusterKey string) error {
	k, err := a.Life.Find(ctx, clusterKey)
	if err != nil {
		return err
	}
	v, _ := k.Named(clusterKey)
	return k.MayDestroy(v)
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
	return fmt.Errorf("name: there is no key %q", audit.Text(name, 64))
}

// mayGenerate refuses a key that the cluster could not generate.
func mayGenerate(hsm *hsmstore.Store, spec hsmstore.KeySpec) error {
	if err := nameFree(hsm, spec.Name); err != nil {
		return err
	}
	for _, name := range spec.Members {
		if !slices.ContainsFunc(hsm.Members(), func(m hsmstore.MemberStatus) bool { return m.Name == name }) {
			return fmt.Errorf("members: there is no HSM %q", name)
		}
	}
	return hsm.Lifecycle.MayGenerate(spec)
}

func nameFree(hsm *hsmstore.Store, name string) error {
	for _, k := range hsm.Keys() {
		// The name of a key that an interrupted ceremony left unproved may be requested again. If the officers approve that new
		// request, it finishes the key.
		if k.Name == name && k.State != hsmstore.KeyUnproved {
			return fmt.Errorf("name: key %q already exists; choose another name", name)
		}
	}
	return nil
}
