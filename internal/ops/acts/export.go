package acts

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
	return exportActs(parameters)
}

// exportKey returns the wrapped key as the request's result, which only the holder of the wrapping key can open.
func (a Keys) exportKey(ctx context.Context, g *admin.Grant, parameters []byte) (any, error) {
	p, err := DecodeParameters[admin.ExportParameters](parameters)
	if err != nil {
		return nil, err
	}
	return a.HSM.Lifecycle.Export(ctx, g, p)
}
