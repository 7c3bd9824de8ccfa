package requests

import (
	"context"
	"fmt"
	"log/slog"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/feature/request"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/ops/keys"
)

// KeyRotations adds versions to keys, schedules them and retires them.
type KeyRotations struct {
	Keys Keys
	Book *policy.Book
	// Certify issues the certificate of a key's current version, if such keys have one.
	Certify func(ctx context.Context, key string) error
	Log     *slog.Logger
}

// Actions implements [Group].
func (a KeyRotations) Actions() map[string]admin.Action {
	return map[string]admin.Action{
		admin.RotateKey: rotateKey(a.Keys.Life.Purposes).Bind(request.Handler[keys.Rotation]{
			Permit: a.permit, Check: bounded(a.recheck), Execute: a.rotate, Obstacle: a.ready, Recheck: a.recheck,
		}),
	}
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

// bringsVersion reports whether a rotation has another version take over, now or later. That may be one that is prepared.
func bringsVersion(p keys.Rotation) bool {
	scheduled := p.Wish.EveryDays != nil && *p.Wish.EveryDays > 0
	return len(p.Generate) > 0 || p.Wish.Now || scheduled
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

	k, err := a.Keys.Life.Find(ctx, r.Name)
	if err != nil {
		return err
	}
	if err := k.Check(a.Keys.Life.Purposes, r.Rotation); err != nil {
		return err
	}

	set, err := a.Book.InForce(ctx)
	if err != nil {
		return err
	}

	if check := a.Keys.Life.Purposes.Named(k.Purpose).CheckNewVersion; check != nil && bringsVersion(p) {
		if err := check(set, r.Name); err != nil {
			return err
		}
	}

	for _, spec := range r.specs {
		if nameFree(a.Keys.HSM, spec.Name) != nil {
			return fmt.Errorf("the next version of key %s would be named %s, but an unrelated key has that name", r.Name, spec.Name)
		}
		if err := a.Keys.mayCreate(ctx, r.Name, spec); err != nil {
			return err
		}
	}

	return nil
}

// ready returns what an approved rotation waits for.
func (a KeyRotations) ready(ctx context.Context, effort admin.Effort, p keys.Rotation) error {
	specs, _ := p.Specs() // the act fails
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

	k, err := a.Keys.Life.Find(ctx, r.Name)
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
