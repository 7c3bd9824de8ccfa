package requests

import (
	"context"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// destroyKey deletes a key from all HSMs.
var destroyKey = kind[admin.DestroyParameters]{
	Name:     admin.DestroyKey,
	Acts:     destroyActs,
	Describe: describeDestruction,
	assess:   (*Describer).assessDestruction,
	handle: func(s Services) request.Handler[admin.DestroyParameters] {
		return request.Handler[admin.DestroyParameters]{
			Check: s.Keys.checkDestroyKey, Execute: s.Keys.destroyKey, Obstacle: s.Keys.readyToDestroy, Recheck: s.Keys.recheckDestroy,
		}
	},
}

func destroyActs(p admin.DestroyParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	return []string{quorum.DestroyKeyAct(p.Name, hash)}, err
}

func describeDestruction(p admin.DestroyParameters) request.Description {
	d := request.Irreversible(phrase.Of("destroy the key %s", p.Name),
		phrase.Of("The key is deleted from all HSMs. Existing backups still contain it."))
	d.Heading = phrase.Of("Key to destroy")
	return d
}

func (d *Describer) assessDestruction(ctx context.Context, v request.Viewer, p admin.DestroyParameters) (request.Assessment, error) {
	return d.assessImpact(ctx, v, p.Name, keys.Destroy)
}

func (a Keys) checkDestroyKey(ctx context.Context, p admin.DestroyParameters) error {
	if why := a.InUse(p.Name); why != "" {
		return phrase.Errorf("name: key %s cannot be destroyed: %s", p.Name, phrase.Message(why))
	}
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return err
	}
	if err := a.HSM.Lifecycle.MayDestroy(p.Name); err != nil {
		return err
	}
	return a.sparesOtherVersions(ctx, p.Name)
}

// recheckDestroy leaves out the waiting time, which takes a search of the audit log.
func (a Keys) recheckDestroy(_ context.Context, p admin.DestroyParameters) error {
	return a.notDestroyed(p.Name)
}

func (a Keys) readyToDestroy(ctx context.Context, _ admin.Effort, p admin.DestroyParameters) error {
	return a.HSM.Lifecycle.ReadyToDestroy(ctx, p.Name)
}

func (a Keys) destroyKey(ctx context.Context, g *admin.Grant, p admin.DestroyParameters) (any, error) {
	if err := a.sparesOtherVersions(ctx, p.Name); err != nil {
		return nil, err
	}

	key, err := a.KeyService.Find(ctx, p.Name)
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

// revokeCertificatesOf revokes the certificates with which a destroyed key signed files.
func (a Keys) revokeCertificatesOf(ctx context.Context, purpose, spki string) error {
	hash, err := spkiHash(spki)
	if err != nil {
		return err
	}

	// A key's policy may have named any profile. A key for digests has requested certificates, of which only some are for files.
	all := a.KeyService.Purposes.Named(purpose).RevokedWithKey
	return a.Revoker.RevokeOfKey(ctx, hash, func(profile string) bool {
		return all || slices.ContainsFunc(a.KeyService.Purposes, func(p feature.Purpose) bool {
			return p.RevokedWithKey && p.Profile == profile
		})
	})
}

func (a Keys) sparesOtherVersions(ctx context.Context, clusterKey string) error {
	k, err := a.KeyService.Find(ctx, clusterKey)
	if err != nil {
		return err
	}
	v, _ := k.Named(clusterKey)
	return k.MayDestroy(v)
}
