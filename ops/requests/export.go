package requests

import (
	"context"
	"crypto/sha256"

	"chancery/admin"
)

func exportActs(parameters []byte) ([]string, error) {
	p, err := DecodeParameters[admin.ExportParameters](parameters)
	if err != nil {
		return nil, err
	}
	hash, err := spkiHash(p.SPKI)
	return []string{admin.ExportKeyAct(p.Name, hash, sha256.Sum256(p.WrappingKey), p.Mechanism)}, err
}

func (a Keys) checkExportKey(parameters []byte) ([]string, error) {
	p, err := DecodeParameters[admin.ExportParameters](parameters)
	if err != nil {
		return nil, err
	}
	if err := a.requireKey(p.Name, p.SPKI); err != nil {
		return nil, err
	}
	if err := a.HSM.Lifecycle.MayExport(p); err != nil {
		return nil, err
	}
	if err := a.mayLeave(context.Background(), p.Name); err != nil {
		return nil, err
	}
	return exportActs(parameters)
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
func (a Keys) exportKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.ExportParameters](parameters)
	if err != nil {
		return nil, err
	}
	return a.HSM.Lifecycle.Export(ctx, g, p, func() error { return a.mayLeave(ctx, p.Name) })
}
