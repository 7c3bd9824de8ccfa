package requests

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/feature/request"
	"chancery/internal/phrase"
	"chancery/ops/keys"
)

// exportKey wraps a copy of a key for a recipient outside the HSMs.
var exportKey = kind[admin.ExportParameters]{
	Name:     admin.ExportKey,
	Acts:     exportActs,
	Describe: describeExport,
	assess:   (*Describer).assessExport,
	handle: func(s Services) request.Handler[admin.ExportParameters] {
		return request.Handler[admin.ExportParameters]{
			Check: s.Keys.checkExportKey, Execute: s.Keys.exportKey, Obstacle: s.Keys.readyToExport, Recheck: s.Keys.recheckExport,
		}
	},
}

func exportActs(p admin.ExportParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	return []string{quorum.ExportKeyAct(p.Name, hash, sha256.Sum256(p.WrappingKey), p.Mechanism)}, err
}

// anyExport holds for every key, so officers read it whatever the server says.
var anyExport = keys.Key{}.IfExported(nil, keys.Version{})

func describeExport(p admin.ExportParameters) request.Description {
	d := request.Irreversible(phrase.Of("export the key %s from the HSMs", p.Name),
		phrase.Of("The recipient gets a copy of the key. The key remains usable in Chancery."))
	d.Heading = phrase.Of("Key to export")

	recipient := fmt.Sprintf("%x", sha256.Sum256(p.WrappingKey))
	confirm := request.Fact("Recipient", phrase.Of("confirm the SHA-256 of the recipient's key with them: %s", recipient))
	d.Notes = append([]request.Row{confirm}, request.Warnings(anyExport...)...)
	return d
}

// assessExport tells the officers what the recipient could do with this particular key.
func (d *Describer) assessExport(ctx context.Context, v request.Viewer, p admin.ExportParameters) (request.Assessment, error) {
	k, err := d.Keys.FindFor(ctx, v.Principal, p.Name)
	if err != nil {
		return unknownKey(err)
	}

	version, _ := k.Named(p.Name)
	isDescribed := func(effect phrase.Phrase) bool { return slices.Contains(phrase.Strings(anyExport), effect.String()) }
	effects := slices.DeleteFunc(k.IfExported(d.Keys.Purposes, version), isDescribed)
	return request.Assessment{Rows: versionRows(k, version), Warnings: effects}, nil
}

func (a Keys) checkExportKey(ctx context.Context, p admin.ExportParameters) error {
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return err
	}
	if err := a.HSM.Lifecycle.MayExport(p); err != nil {
		return err
	}
	return a.mayLeave(ctx, p.Name)
}

// mayLeave evaluates a version as a part of its key, which the HSMs know nothing of.
func (a Keys) mayLeave(ctx context.Context, clusterKey string) error {
	k, err := a.KeyService.Find(ctx, clusterKey)
	if err != nil {
		return err
	}
	version, _ := k.Named(clusterKey) // the caller has found it in the cluster
	return k.MayExport(version)
}

func (a Keys) recheckExport(ctx context.Context, p admin.ExportParameters) error {
	return cmp.Or(a.notDestroyed(p.Name), a.mayLeave(ctx, p.Name), a.HSM.Lifecycle.MayExport(p))
}

func (a Keys) readyToExport(ctx context.Context, effort admin.Effort, p admin.ExportParameters) error {
	return a.HSM.Lifecycle.ReadyToExport(ctx, effort, p)
}

// exportKey returns the wrapped key as the request's result, which only the holder of the wrapping key can open.
func (a Keys) exportKey(ctx context.Context, g *admin.Grant, p admin.ExportParameters) (any, error) {
	return a.HSM.Lifecycle.Export(ctx, g, p, func() error { return a.mayLeave(ctx, p.Name) })
}
