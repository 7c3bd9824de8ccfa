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
	"chancery/hsmstore"
	"chancery/internal/refusal"
	"chancery/ops/keys"
	"chancery/signing"
)

// Keys generates, adopts, imports, repairs and destroys keys.
type Keys struct {
	HSM       *hsmstore.Store
	Authority *ca.Authority
	Revoker   *revocation.Revoker
	Life      keys.Service
	InUse     func(key string) string // why a key must not be destroyed, or ""
	// OlderNodes counts the running nodes that have an older version than this one.
	OlderNodes func(context.Context) (int, error)
}

// Actions implements [Group].
func (a Keys) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.GenerateKey: {Acts: a.checkGenerateKey, Execute: a.generateKey, Obstacle: a.readyToGenerate},
		admin.AdoptKey:    {Acts: a.checkAdoptKey, Execute: a.adoptKey, Obstacle: obstacle(a.readyToAdopt), Recheck: a.recheckAdopt},
		admin.ImportKey:   {Acts: a.checkImportKey, Execute: a.importKey, Obstacle: a.readyToImport, Recheck: a.recheckImport},
		admin.ExportKey:   {Acts: a.checkExportKey, Execute: a.exportKey, Obstacle: obstacle(a.readyToExport), Recheck: a.recheckExport},
		admin.RepairKey:   {Acts: a.checkRepairKey, Execute: a.repairKey, Obstacle: obstacle(a.readyToRepair)},
		admin.DestroyKey: {
			Acts: a.checkDestroyKey, Execute: a.destroyKey, Obstacle: obstacle(a.readyToDestroy), Recheck: a.recheckDestroy,
		},
	}
}

// checkGenerateKey refuses a request that is bound to fail, before any officer is asked.
func (a Keys) checkGenerateKey(parameters []byte) ([]string, error) {
	spec, err := keySpec(parameters)
	if err != nil {
		return nil, err
	}
	if err := a.mayCreate(context.Background(), spec); err != nil {
		return nil, err
	}
	return Derive(admin.GenerateKey, parameters)
}

// mayCreate refuses a key that could not be generated, or would get no certificate.
func (a Keys) mayCreate(ctx context.Context, spec hsmstore.KeySpec) error {
	if err := mayGenerate(a.HSM, spec); err != nil {
		return err
	}
	profile := certificateProfiles[spec.Purpose]
	if profile == "" {
		return nil
	}
	err := a.Authority.MayCertify(ctx, profile, spec.Algorithm)
	if declined := (&refusal.Error{}); errors.As(err, &declined) {
		return &refusal.Error{Code: refusal.BadProposal, Field: "algorithm", Detail: declined.Detail}
	}
	return err
}

// generateKey carries out admin.GenerateKey.
func (a Keys) generateKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	spec, err := keySpec(parameters)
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
func (a Keys) checkAdoptKey(parameters []byte) ([]string, error) {
	spec, p, err := adoptSpec(parameters)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(context.Background(), inspectTime)
	defer cancel()
	spec.DryRun = true
	report, err := a.HSM.Lifecycle.Adopt(ctx, nil, spec)
	if err != nil {
		return nil, err
	}
	acts, err := Derive(admin.AdoptKey, parameters)
	if err == nil && report.Act != acts[0] {
		err = fmt.Errorf("spki_sha256: the token holds a key other than %s", audit.Text(p.SPKI, 64))
	}
	return acts, err
}

func (a Keys) adoptKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	spec, _, err := adoptSpec(parameters)
	if err != nil {
		return nil, err
	}
	return a.HSM.Lifecycle.Adopt(ctx, g, spec)
}

func (a Keys) checkImportKey(parameters []byte) ([]string, error) {
	spec, session, err := importSpec(parameters)
	if err != nil {
		return nil, err
	}
	if err := keys.CheckArrival(spec.Name, spec.Purpose); err != nil {
		return nil, err
	}
	if err := a.HSM.Imports.CheckImport(session, spec); err != nil {
		return nil, err
	}
	return Derive(admin.ImportKey, parameters)
}

func (a Keys) importKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	spec, session, err := importSpec(parameters)
	if err != nil {
		return nil, err
	}
	k, err := a.HSM.Imports.FinishImport(ctx, g, session, spec)
	if err != nil {
		return nil, err
	}
	hash := k.SPKIHash()
	return map[string]string{"key": spec.Name, "spki_sha256": hex.EncodeToString(hash[:])}, nil
}

func (a Keys) checkRepairKey(parameters []byte) ([]string, error) {
	p, err := DecodeParameters[admin.RepairParameters](parameters)
	if err != nil {
		return nil, err
	}
	if err := a.requireKey(p.Name, ""); err != nil {
		return nil, err
	}
	for _, k := range a.HSM.Keys() {
		if k.Name == p.Name && !slices.Contains(k.Members, p.Member) {
			return nil, fmt.Errorf("member: key %s is not on HSM %q; its HSMs are %s",
				p.Name, audit.Text(p.Member, 64), strings.Join(k.Members, ", "))
		}
	}
	if err := a.HSM.Lifecycle.MayRepair(p.Name, p.Member); err != nil {
		return nil, err
	}
	return Derive(admin.RepairKey, parameters)
}

func (a Keys) repairKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.RepairParameters](parameters)
	if err != nil {
		return nil, err
	}
	return map[string]string{"key": p.Name, "member": p.Member}, a.HSM.Lifecycle.Repair(ctx, g, p.Name, p.Member)
}

func (a Keys) checkDestroyKey(parameters []byte) ([]string, error) {
	p, err := DecodeParameters[admin.DestroyParameters](parameters)
	if err != nil {
		return nil, err
	}
	if why := a.InUse(p.Name); why != "" {
		return nil, fmt.Errorf("name: key %s cannot be destroyed: %s", p.Name, why)
	}
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return nil, err
	}
	if err := a.HSM.Lifecycle.MayDestroy(p.Name); err != nil {
		return nil, err
	}
	if err := a.sparesOtherVersions(context.Background(), p.Name); err != nil {
		return nil, err
	}
	return Derive(admin.DestroyKey, parameters)
}

func (a Keys) destroyKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.DestroyParameters](parameters)
	if err != nil {
		return nil, err
	}
	if err := a.sparesOtherVersions(ctx, p.Name); err != nil {
		return nil, err
	}
	report, err := a.HSM.Lifecycle.Destroy(ctx, g, p.Name)
	if err != nil {
		return report, err
	}
	if err := a.revokeCertificatesOf(ctx, p.SPKI); err != nil {
		return report, fmt.Errorf("key %s is destroyed, but a certificate of it is still valid; revoke that: %w", p.Name, err)
	}
	return report, nil
}

// revokeCertificatesOf revokes those with which a destroyed key signed files. That of a timestamping key stays: verifiers would reject
// every timestamp that it made.
func (a Keys) revokeCertificatesOf(ctx context.Context, spki string) error {
	hash, err := spkiHash(spki)
	if err != nil {
		return err
	}
	for _, purpose := range []audit.Purpose{audit.PurposeCode, audit.PurposeDocument} {
		if err := a.Revoker.RevokeOfKey(ctx, hash, signing.ProfileFor(purpose)); err != nil {
			return err
		}
	}
	return nil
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

// certificateProfiles are those under which this CA certifies its own keys. Without a certificate such a key signs
// nothing.
var certificateProfiles = map[audit.Purpose]string{
	audit.PurposeDocument: signing.KeyProfile(audit.PurposeDocument), audit.PurposeCode: signing.KeyProfile(audit.PurposeCode),
	audit.PurposeTimestamp: signing.KeyProfile(audit.PurposeTimestamp), audit.PurposeOCSP: ca.OCSPProfile,
}

// CertificateProfile returns the profile that certifies keys of the named purpose, or "".
func CertificateProfile(purpose string) string {
	for p, profile := range certificateProfiles {
		if p.String() == purpose {
			return profile
		}
	}
	return ""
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
		if k.Name == name && k.State != hsmstore.KeyUnproved { // one that a crash left unverified is resumed
			return fmt.Errorf("name: key %q already exists; choose another name", name)
		}
	}
	return nil
}
