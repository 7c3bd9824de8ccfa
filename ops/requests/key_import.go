package requests

import (
	"cmp"
	"context"
	"encoding/hex"

	"chancery/admin"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// importKey unwraps a key from elsewhere in the HSMs.
func importKey(purposes feature.Purposes) kind[admin.ImportParameters] {
	return kind[admin.ImportParameters]{
		Name: admin.ImportKey,
		Acts: func(p admin.ImportParameters) ([]string, error) {
			spec, err := importSpec(purposes, p)
			return timestampKey(p.WithTimestampKey).acts(spec.Act()), err
		},
		Describe: describeImport,
		Effect: func(p admin.ImportParameters) (request.Effect, error) {
			return timestampKey(p.WithTimestampKey).effect(p.Name, p.Purpose, p.Algorithm)
		},
		handle: func(s Services) request.Handler[admin.ImportParameters] {
			return request.Handler[admin.ImportParameters]{
				Permit: func(_ context.Context, p admin.ImportParameters) error { return s.Keys.permit(p.Purpose) },
				Check:  s.Keys.checkImportKey, Execute: s.Keys.importKey, Obstacle: s.Keys.readyToImport, Recheck: s.Keys.recheckImport,
				Complete: func(_ context.Context, p *admin.ImportParameters) (bool, error) {
					return s.Keys.addTimestampKey(&p.WithTimestampKey, p.Name, p.Purpose), nil
				},
			}
		},
	}
}

func describeImport(p admin.ImportParameters) request.Description {
	d := request.Reversible(phrase.Of("import %s", keyCalled(p.Name, p.Purpose)),
		phrase.Of("The key was generated outside Chancery, so the audit log has no record of its earlier use."))
	d.Heading = phrase.Of("Key to import")
	d.Rows = keyRows(p.Name, p.Purpose)
	timestampKey(p.WithTimestampKey).describe(&d)
	d.Notes = request.Warnings(keys.Arrival{Name: p.Name, Purpose: p.Purpose, Subject: p.Subject}.Describe(admin.ImportKey)...)
	return d
}

func (a Keys) checkImportKey(_ context.Context, p admin.ImportParameters) error {
	spec, err := importSpec(a.KeyService.Purposes, p)
	if err != nil {
		return err
	}
	if err := keys.CheckArrival(spec.Name, spec.Purpose); err != nil {
		return err
	}
	return a.HSM.Imports.CheckImport(p.Session, spec)
}

func (a Keys) recheckImport(_ context.Context, p admin.ImportParameters) error {
	return cmp.Or(nameFree(a.HSM, p.Name), a.HSM.Imports.CheckSession(p.Session))
}

func (a Keys) readyToImport(ctx context.Context, effort admin.Effort, p admin.ImportParameters) error {
	spec, err := importSpec(a.KeyService.Purposes, p)
	if err != nil {
		return nil
	}
	if err := a.HSM.Imports.ReadyToImport(ctx, effort, p.Session, spec); err != nil {
		return err
	}
	return a.readyForTimestampKey(ctx, effort, p.WithTimestampKey, p.Name, p.Purpose)
}

func (a Keys) importKey(ctx context.Context, g *admin.Grant, p admin.ImportParameters) (any, error) {
	spec, err := importSpec(a.KeyService.Purposes, p)
	if err != nil {
		return nil, err
	}
	k, err := a.HSM.Imports.FinishImport(ctx, g, p.Session, spec)
	if err != nil {
		return nil, err
	}
	if err := a.generateTimestampKey(ctx, g, p.WithTimestampKey, p.Name, p.Purpose); err != nil {
		return nil, err
	}

	hash := k.SPKIHash()
	return map[string]string{"key": spec.Name, "spki_sha256": hex.EncodeToString(hash[:])}, nil
}
