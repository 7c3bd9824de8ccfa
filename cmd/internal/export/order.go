package export

import (
	"context"
	"errors"
	"io"

	"chancery/api"
)

// WriteOrder writes the one file of an order that package audittask has completed.
func (e *Snapshot) WriteOrder(ctx context.Context, order api.AuditOrder, w io.Writer) (api.AuditResult, error) {
	if order.Kind == api.AuditJSONL || order.Kind == api.AuditSyslog {
		return api.AuditResult{}, e.WriteLines(ctx, w, order.Kind, order.FirstEntry)
	}

	temporary, err := newScratch()
	if err != nil {
		return api.AuditResult{}, err
	}
	defer temporary.remove()
	dir := temporary.path

	e.WithOpenings = order.PersonalData
	e.WithoutArchive = order.WithoutArchive
	e.temporary = true

	packed, err := newPacker(w)
	if err != nil {
		return api.AuditResult{}, err
	}

	var result api.AuditResult
	if order.Kind == api.AuditEvidence {
		result.Evidence, err = e.packEvidence(ctx, dir, order, packed)
	} else {
		err = e.packExport(ctx, dir, packed)
	}
	if err != nil {
		return api.AuditResult{}, err
	}

	result.Export = e.Summary()
	return result, packed.close()
}

func (e *Snapshot) packExport(ctx context.Context, dir string, packed *packer) error {
	if err := errors.Join(e.WriteLedger(ctx, dir), e.Close()); err != nil {
		return err
	}
	return packed.addFolder(ctx, dir, ".", "", e.progress)
}

// Summary describes the export that was written.
func (e *Snapshot) Summary() *api.ExportSummary {
	return &api.ExportSummary{
		Origin:            e.Origin,
		Entries:           e.Size,
		Certificates:      e.Certificates,
		LeftOut:           e.LeftOut,
		LacksCosignatures: e.LacksCosignatures,
	}
}
