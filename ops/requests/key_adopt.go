package requests

import (
	"cmp"
	"context"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// adoptKey takes a key into use that is already on an HSM.
var adoptKey = kind[admin.AdoptParameters]{
	Name:     admin.AdoptKey,
	Acts:     adoptKeyActs,
	Describe: describeKeyAdoption,
	Effect: func(p admin.AdoptParameters) (request.Effect, error) {
		return timestampKey(p.WithTimestampKey).effect(p.Name, p.Purpose, p.Algorithm)
	},
	handle: func(s Services) request.Handler[admin.AdoptParameters] {
		return request.Handler[admin.AdoptParameters]{
			Permit: func(_ context.Context, p admin.AdoptParameters) error { return s.Keys.permit(p.Purpose) },
			Check:  s.Keys.checkAdoptKey, Execute: s.Keys.adoptKey, Obstacle: s.Keys.readyToAdopt, Recheck: s.Keys.recheckAdopt,
			Complete: func(_ context.Context, p *admin.AdoptParameters) (bool, error) {
				return s.Keys.addTimestampKey(&p.WithTimestampKey, p.Name, p.Purpose), nil
			},
		}
	},
}

func adoptKeyActs(p admin.AdoptParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	act := quorum.AdoptKeyAct(p.Name, p.Purpose, p.Algorithm, p.Subject, hash, p.AcceptWeak...)
	return timestampKey(p.WithTimestampKey).acts(act), err
}

func describeKeyAdoption(p admin.AdoptParameters) request.Description {
	d := request.Reversible(phrase.Of("adopt a key from the HSM %s as %s", p.HSM, keyCalled(p.Name, p.Purpose)),
		phrase.Of("The key was generated outside Chancery, so the audit log has no record of its earlier use."))
	d.Heading = phrase.Of("Key to adopt")
	d.Rows = keyRows(p.Name, p.Purpose)
	timestampKey(p.WithTimestampKey).describe(&d)
	arrival := keys.Arrival{Name: p.Name, Purpose: p.Purpose, Subject: p.Subject, AcceptWeak: p.AcceptWeak}
	warnings := arrival.Describe(admin.AdoptKey)
	if p.Expires != "" {
		warnings = append(warnings, phrase.Of("The HSM deletes the key's material on %s, unless it is imported again", p.Expires))
	}
	d.Notes = request.Warnings(warnings...)
	return d
}

// checkAdoptKey does a dry run of the adoption, so that anything that would be refused is refused now.
func (a Keys) checkAdoptKey(ctx context.Context, p admin.AdoptParameters) error {
	spec, err := adoptSpec(a.KeyService.Purposes, p)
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
		return phrase.Errorf("spki_sha256: the token holds a key other than %s", audit.Text(p.SPKI, 64))
	}
	if report.Object.Expires != p.Expires {
		return phrase.Errorf("expires: it must be the date on which the HSM deletes the key's material: %s",
			cmp.Or(report.Object.Expires, "none"))
	}
	return nil
}

func (a Keys) recheckAdopt(_ context.Context, p admin.AdoptParameters) error {
	return nameFree(a.HSM, p.Name)
}

func (a Keys) readyToAdopt(ctx context.Context, effort admin.Effort, p admin.AdoptParameters) error {
	if err := a.HSM.Lifecycle.ReadyToAdopt(p.HSM); err != nil {
		return err
	}
	return a.readyForTimestampKey(ctx, effort, p.WithTimestampKey, p.Name, p.Purpose)
}

func (a Keys) adoptKey(ctx context.Context, g *admin.Grant, p admin.AdoptParameters) (any, error) {
	spec, err := adoptSpec(a.KeyService.Purposes, p)
	if err != nil {
		return nil, err
	}
	report, err := a.HSM.Lifecycle.Adopt(ctx, g, spec)
	if err != nil {
		return report, err
	}
	return report, a.generateTimestampKey(ctx, g, p.WithTimestampKey, p.Name, p.Purpose)
}
