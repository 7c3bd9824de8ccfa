package requests

import (
	"context"
	"fmt"
	"log/slog"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// rotateKey creates, schedules or retires versions of a key.
func rotateKey(purposes feature.Purposes) kind[keys.Rotation] {
	return kind[keys.Rotation]{
		Name:     admin.RotateKey,
		Acts:     keyRotationActs,
		Describe: func(p keys.Rotation) request.Description { return describeKeyRotation(purposes, p) },
		Effect:   keyRotationEffect,
		assess:   (*Describer).assessKeyRotation,
		handle: func(s Services) request.Handler[keys.Rotation] {
			a := s.KeyRotations
			return request.Handler[keys.Rotation]{
				Permit: a.permit, Check: bounded(a.recheck), Execute: a.rotate, Obstacle: a.ready, Recheck: a.recheck,
			}
		},
	}
}

func keyRotationEffect(p keys.Rotation) (request.Effect, error) {
	r, err := workOf(p)
	return request.Effect{Policies: r.changes, Keys: keysOf(r.specs)}, err
}

func describeKeyRotation(purposes feature.Purposes, p keys.Rotation) request.Description {
	if p.Options.Retire > 0 { // only the server knows whom that stops
		d := request.Reversible(RetirementTitle(p.Name, p.Options.Retire), phrase.Of("Later versions keep working."))
		d.Heading = phrase.Of("Version to retire")
		return d
	}

	d := request.Reversible(rotationTitle(p.Name, p.Options), phrase.Of("Applications keep using the same key name."))
	d.Heading = phrase.Of("Key to rotate")
	d.Rows = append(keyRows(p.Name, p.Purpose), request.Fact("Algorithm", keys.DisplayAlgorithm(p.Purpose, p.Algorithm)))

	d.Notes = request.Warnings(p.Describe(purposes)...)
	return d
}

// RetirementTitle is the title of a rotation, or of a change of policy, that retires versions of a key.
func RetirementTitle(key string, last int) phrase.Phrase {
	return phrase.Of("retire the key %s up to version %s", key, last)
}

func rotationTitle(key string, w keys.Options) phrase.Phrase {
	schedules := w.EveryDays != nil && *w.EveryDays > 0
	endsSchedule := w.EveryDays != nil && !schedules

	switch {
	case schedules && w.Now:
		return phrase.Of("rotate the key %s now and on a %s-day schedule", key, *w.EveryDays)
	case schedules:
		return phrase.Of("rotate the key %s on a %s-day schedule", key, *w.EveryDays)
	case endsSchedule && w.Now:
		return phrase.Of("rotate the key %s now and turn off automatic rotation", key)
	case endsSchedule:
		return phrase.Of("turn off automatic rotation for the key %s", key)
	case w.Now:
		return phrase.Of("rotate the key %s now", key)
	}
	return phrase.Of("prepare future versions of the key %s", key)
}

func (d *Describer) assessKeyRotation(ctx context.Context, v request.Viewer, p keys.Rotation) (request.Assessment, error) {
	if p.Options.Retire == 0 {
		return request.Assessment{}, nil
	}
	return d.assessImpact(ctx, v, versions.Name(p.Name, p.Options.Retire), keys.Retire)
}

// KeyRotations adds versions to keys, schedules them and retires them.
type KeyRotations struct {
	Keys Keys
	Book *policy.Book
	// Certify issues the certificate of a key's current version, if such keys have one.
	Certify func(ctx context.Context, key string) error
	Log     *slog.Logger
}

// keyRotation is the parameters of admin.RotateKey, with the work that they stand for.
type keyRotation struct {
	keys.Rotation
	specs   []hsmstore.KeySpec
	changes []policy.Change
}

func workOf(p keys.Rotation) (r keyRotation, err error) {
	r.Rotation = p
	if r.specs, err = r.Specs(); err != nil {
		return r, err
	}
	r.changes, err = r.Changes()
	return r, err
}

func keyRotationActs(p keys.Rotation) (list []string, err error) {
	r, err := workOf(p)
	if err != nil {
		return nil, err
	}

	for _, spec := range r.specs {
		list = append(list, spec.Act())
	}
	for _, c := range r.changes {
		list = append(list, c.Act())
	}

	return list, nil
}

// bringsVersion reports whether a rotation has another version take over, now or later. That may be a prepared version.
func bringsVersion(p keys.Rotation) bool {
	scheduled := p.Options.EveryDays != nil && *p.Options.EveryDays > 0
	return len(p.Generate) > 0 || p.Options.Now || scheduled
}

// permit lets the key of a feature that is off only lose versions, or its schedule.
func (a KeyRotations) permit(_ context.Context, p keys.Rotation) error {
	if !bringsVersion(p) {
		return nil
	}
	return a.Keys.permit(p.Purpose)
}

func (a KeyRotations) recheck(ctx context.Context, p keys.Rotation) error {
	r, err := workOf(p)
	if err != nil {
		return err
	}

	k, err := a.Keys.KeyService.Find(ctx, r.Name)
	if err != nil {
		return err
	}
	if err := k.Check(a.Keys.KeyService.Purposes, r.Rotation); err != nil {
		return err
	}

	set, err := a.Book.InForce(ctx)
	if err != nil {
		return err
	}

	if check := a.Keys.KeyService.Purposes.Named(k.Purpose).CheckNewVersion; check != nil && bringsVersion(p) {
		if err := check(set, r.Name); err != nil {
			return err
		}
	}

	for _, spec := range r.specs {
		if nameFree(a.Keys.HSM, spec.Name) != nil {
			return phrase.Errorf("the next version of key %s would be named %s, but an unrelated key has that name", r.Name, spec.Name)
		}
		if err := a.Keys.mayCreate(ctx, r.Name, spec); err != nil {
			return err
		}
	}

	return nil
}

// ready returns what an approved rotation waits for.
func (a KeyRotations) ready(ctx context.Context, effort admin.Effort, p keys.Rotation) error {
	specs, _ := p.Specs() // the operation fails
	if len(specs) == 0 {
		return nil
	}
	return a.Keys.HSM.Lifecycle.ReadyToGenerate(ctx, effort, specs[0])
}

// RotatedKey is the result of [admin.RotateKey].
type RotatedKey struct {
	Name      string   `json:"name"`
	Version   int      `json:"current_version"`
	Key       string   `json:"key"` // the version rotated to, in the cluster; it may still need its backup
	SPKI      string   `json:"spki_sha256"`
	Generated []string `json:"generated,omitempty"`
	// NeedsBackup is the version that takes over from the current one once it is backed up; 0: none.
	NeedsBackup int `json:"needs_backup,omitzero"`
}

// rotate puts the schedule into force first, so that no new version is ever seen as a key of its own, or before its turn. If the
// ceremony then fails, the key works as before, and the next request continues from there.
func (a KeyRotations) rotate(ctx context.Context, g *admin.Grant, p keys.Rotation) (any, error) {
	if err := a.recheck(ctx, p); err != nil {
		return nil, err
	}

	r, err := workOf(p)
	if err != nil {
		return nil, err
	}
	if err := a.Book.Activate(ctx, g, r.changes, "officers"); err != nil {
		return nil, err
	}

	result := RotatedKey{Name: r.Name, Version: r.Current, Key: versions.Name(r.Name, r.Current)}
	if len(r.specs) > 0 {
		if _, err := a.Keys.HSM.Lifecycle.GenerateKeys(ctx, g, r.specs...); err != nil {
			return nil, err
		}
	}

	for _, spec := range r.specs {
		result.Generated = append(result.Generated, spec.Name)
	}

	k, err := a.Keys.KeyService.Find(ctx, r.Name)
	if err != nil { // the rotation is done all the same
		a.Log.Warn("a key could not be read after its rotation", "key", r.Name, "err", err)
	}
	if v, _ := k.Version(r.Current); v.State == keys.NeedsBackup {
		result.Version = k.Current
		result.NeedsBackup = r.Current
	}

	current, err := a.Keys.HSM.KeyInAnyState(result.Key)
	if err != nil {
		return nil, err
	}
	result.SPKI = fmt.Sprintf("%x", current.SPKIHash())
	if err := a.Certify(ctx, r.Name); err != nil {
		a.Log.Warn("the new version of a key has no certificate yet", "key", result.Key, "err", err)
	}

	return result, nil
}
