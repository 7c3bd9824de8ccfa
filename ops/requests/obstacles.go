package requests

import (
	"context"

	"chancery/admin"
	"chancery/internal/refusal"
)

// This file has what requests wait for; see [admin.Action]. Parameters that make no sense are no obstacle: the act fails.

// ReadyToGenerate returns what the generation of a key waits for.
func (a Keys) ReadyToGenerate(ctx context.Context, effort admin.Effort, p admin.KeyParameters) error {
	spec, err := keySpec(a.Life.Purposes, p)
	if err != nil {
		return nil
	}
	return a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, spec)
}

func (a Keys) readyToImport(ctx context.Context, effort admin.Effort, p admin.ImportParameters) error {
	spec, err := importSpec(a.Life.Purposes, p)
	if err != nil {
		return nil
	}
	return a.HSM.Imports.ReadyToImport(ctx, effort, p.Session, spec)
}

func (a Keys) readyToAdopt(_ context.Context, _ admin.Effort, p admin.AdoptParameters) error {
	return a.HSM.Lifecycle.ReadyToAdopt(p.Member)
}

func (a Keys) readyToExport(ctx context.Context, effort admin.Effort, p admin.ExportParameters) error {
	return a.HSM.Lifecycle.ReadyToExport(ctx, effort, p)
}

func (a Keys) readyToRepair(ctx context.Context, effort admin.Effort, p admin.RepairParameters) error {
	return a.HSM.Lifecycle.ReadyToRepair(ctx, effort, p.Name, p.Member)
}

func (a Keys) readyToDestroy(_ context.Context, _ admin.Effort, p admin.DestroyParameters) error {
	return a.HSM.Lifecycle.ReadyToDestroy(p.Name)
}

// readyToSign returns what an issuer's key waits for. A lost one never comes back, so the act fails instead.
func (a Issuers) readyToSign(ctx context.Context, issuer string) error {
	if err := a.requireActive(ctx, issuer); !refusal.Is(err, refusal.WrongState) {
		return err
	}
	return nil
}

func (a Issuers) readyToCrossSign(ctx context.Context, _ admin.Effort, p admin.CrossParameters) error {
	return a.readyToSign(ctx, p.By)
}

func (a Issuers) readyToSignSubordinate(ctx context.Context, _ admin.Effort, p admin.SubordinateParameters) error {
	return a.readyToSign(ctx, p.Issuer)
}

func (a Issuers) readyToMake(ctx context.Context, effort admin.Effort, p admin.IssuerParameters) error {
	key, _, err := issuerPlan(p)
	if err != nil {
		return nil
	}
	if err := a.readyToSign(ctx, p.Parent); err != nil {
		return err
	}
	if p.KeyThere {
		return nil
	}

	return a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, key)
}

func (a Members) readyToAdd(ctx context.Context, effort admin.Effort, p admin.MemberParameters) error {
	cfg, err := a.Tokens.Member(p.Name)
	if err != nil {
		return err
	}
	return a.HSM.Membership.ReadyToAdd(ctx, effort, cfg, p.Serial)
}

func (a Members) readyToSplit(ctx context.Context, effort admin.Effort, p admin.SplitParameters) error {
	return a.HSM.Custody.ReadyToSplit(ctx, effort, p.Member)
}

func (a Backups) readyToDesignate(ctx context.Context, effort admin.Effort, p admin.RecipientParameters) error {
	return a.HSM.Backups.ReadyToDesignate(ctx, effort, p.Name, p.Serial)
}

func (a Backups) readyToBackUp(ctx context.Context, effort admin.Effort, p admin.BackupParameters) error {
	return a.HSM.Backups.ReadyToBackUp(ctx, effort, p.Recipient, p.Serial)
}
