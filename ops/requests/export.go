package requests

import (
	"context"

	"chancery/admin"
)

func (a Keys) checkExportKey(ctx context.Context, p admin.ExportParameters) error {
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return err
	}
	if err := a.HSM.Lifecycle.MayExport(p); err != nil {
		return err
	}
	return a.mayLeave(ctx, p.Name)
}

// mayLeave judges a version as a part of its key, which the HSMs know nothing of.
func (a Keys) mayLeave(ctx context.Context, clusterKey string) error {
	k, err := a.Life.Find(ctx, clusterKey)
	if err != nil {
		return err
	}
	version, _ := k.Named(clusterKey) // the caller has found it in the cluster
	return k.MayExport(version)
}

// exportKey returns the wrapped key as the request's result, which only the holder of the wrapping key can open.
func (a Keys) exportKey(ctx context.Context, g *admin.Grant, p admin.ExportParameters) (any, error) {
	return a.HSM.Lifecycle.Export(ctx, g, p, func() error { return a.mayLeave(ctx, p.Name) })
}
