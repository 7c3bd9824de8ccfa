package requests

import (
	"context"
	"fmt"

	"chancery/admin"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// generateKey generates a key in the HSMs. What the key may be depends on the table of purposes.
func generateKey(purposes feature.Purposes) kind[admin.KeyParameters] {
	return kind[admin.KeyParameters]{
		Name: admin.GenerateKey,
		Read: readKey,
		Acts: func(p admin.KeyParameters) (acts []string, _ error) {
			specs, err := keySpecs(purposes, p)
			for _, spec := range specs {
				acts = append(acts, spec.Act())
			}
			return acts, err
		},
		Describe: describeGeneration,
		Effect: func(p admin.KeyParameters) (request.Effect, error) {
			return timestampKey(p.WithTimestampKey).effect(p.Name, p.Purpose, p.Algorithm)
		},
		handle: func(s Services) request.Handler[admin.KeyParameters] {
			return request.Handler[admin.KeyParameters]{
				Permit: func(_ context.Context, p admin.KeyParameters) error { return s.Keys.permit(p.Purpose) },
				Check:  s.Keys.CheckGenerate, Execute: s.Keys.generateKey, Obstacle: s.Keys.ReadyToGenerate,
				Complete: func(_ context.Context, p *admin.KeyParameters) (bool, error) {
					return s.Keys.addTimestampKey(&p.WithTimestampKey, p.Name, p.Purpose), nil
				},
			}
		},
	}
}

func keySpecs(purposes feature.Purposes, p admin.KeyParameters) (specs []hsmstore.KeySpec, _ error) {
	for _, key := range p.Keys() {
		spec, err := keySpec(purposes, key)
		if err != nil {
			return nil, err
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

func describeGeneration(p admin.KeyParameters) request.Description {
	where := phrase.Of("The key is generated in the HSMs and never leaves them unencrypted.")
	if len(p.HSMs) > 0 {
		where = phrase.Of("The key is used only on %s and is not copied to other HSMs.", phrase.List(p.HSMs))
	}

	d := request.Reversible(phrase.Of("create %s", keyCalled(p.Name, p.Purpose)), where)
	if _, usedByRoles := keysCalled[p.Purpose]; usedByRoles {
		d.Consequences = append(d.Consequences, phrase.Of("Anyone with the matching role can use it, unless a policy restricts access."))
	}

	d.Heading = phrase.Of("Key to create")
	d.Rows = []request.Row{
		purposeRow(p.Purpose),
		request.Fact("Algorithm", keys.DisplayAlgorithm(p.Purpose, p.Algorithm)),
		request.Fact("Subject", p.Subject.String()),
	}
	timestampKey(p.WithTimestampKey).describe(&d)
	return d
}

// CheckGenerate refuses a key that could not be generated, before any officer is asked.
func (a Keys) CheckGenerate(ctx context.Context, p admin.KeyParameters) error {
	specs, err := keySpecs(a.KeyService.Purposes, p)
	if err != nil {
		return err
	}

	for _, spec := range specs {
		if err := a.mayCreate(ctx, spec.Name, spec); err != nil {
			return err
		}
	}
	return nil
}

// ReadyToGenerate returns what the generation of a key waits for.
func (a Keys) ReadyToGenerate(ctx context.Context, effort admin.Effort, p admin.KeyParameters) error {
	spec, err := keySpec(a.KeyService.Purposes, p)
	if err != nil {
		return nil
	}
	return a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, spec)
}

// generateKey carries out admin.GenerateKey.
func (a Keys) generateKey(ctx context.Context, g *admin.Grant, p admin.KeyParameters) (any, error) {
	specs, err := keySpecs(a.KeyService.Purposes, p)
	if err != nil {
		return nil, err
	}

	if !a.lacksTimestampKey(p.WithTimestampKey, p.Name, p.Purpose) {
		specs = specs[:1]
	}

	generated, err := a.HSM.Lifecycle.GenerateKeys(ctx, g, specs...)
	if err != nil {
		return nil, err
	}
	return map[string]string{"key": p.Name, "spki_sha256": fmt.Sprintf("%x", generated[0].SPKIHash())}, nil
}
