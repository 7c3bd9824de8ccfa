package acts

import (
	"context"
	"crypto/sha256"
	"fmt"

	"chancery/admin"
	"chancery/internal/ops/keylife"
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
	if err := a.requireEnabled(context.Background(), p.Name); err != nil {
		return nil, err
	}
	return exportActs(parameters)
}

// requireEnabled refuses every version of a disabled key: the HSMs know only of the one version that was disabled.
func (a Keys) requireEnabled(ctx context.Context, clusterKey string) error {
	k, err := a.Life.Find(ctx, clusterKey)
	if err != nil {
		return err
	}
	if k.State == keylife.Disabled {
		return fmt.Errorf("name: key %s is %s; only a usable key can be exported", k.Name, k.State)
	}
	return nil
}

// exportKey returns the wrapped key as the request's result, which only the holder of the wrapping key can open.
func (a Keys) exportKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.ExportParameters](parameters)
	if err != nil {
		return nil, err
	}
	if err := a.requireEnabled(ctx, p.Name); err != nil {
		return nil, err
	}
	return a.HSM.Lifecycle.Export(ctx, g, p)
}
