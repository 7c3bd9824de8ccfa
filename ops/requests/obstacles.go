package requests

import (
	"context"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/internal/refusal"
)

// This file has what requests wait for; see [admin.Action]. Parameters that cannot be read are no obstacle: the act fails.

// nodesUpgraded keeps keys of later purposes and algorithms from older nodes, which know neither them nor the entries of their uses.
func nodesUpgraded(ctx context.Context, olderNodes func(context.Context) (int, error), purpose, algorithm string) error {
	known, _ := audit.ParsePurpose(purpose) // an unknown one is refused elsewhere
	if known < audit.PurposeSealing && !keyalg.IsMLDSA(algorithm) {
		return nil
	}
	return allUpgraded(ctx, olderNodes)
}

func allUpgraded(ctx context.Context, olderNodes func(context.Context) (int, error)) error {
	older, err := olderNodes(ctx)
	if err != nil {
		return err
	}
	if older > 0 {
		return fmt.Errorf("an older version of Chancery runs on %d of the nodes; upgrade or stop them", older)
	}
	return nil
}

// ReadyToGenerate returns what the generation of a key waits for.
func (a Keys) ReadyToGenerate(ctx context.Context, effort admin.Effort, p admin.KeyParameters) error {
	spec, err := keySpec(a.Life.Purposes, p)
	if err != nil {
		return nil
	}
	nodes := nodesUpgraded(ctx, a.OlderNodes, spec.Purpose.String(), spec.Algorithm)
	return errors.Join(nodes, a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, spec))
}

func (a Keys) readyToImport(ctx context.Context, effort admin.Effort, p admin.ImportParameters) error {
	spec, err := importSpec(a.Life.Purposes, p)
	if err != nil {
		return nil
	}
	nodes := nodesUpgraded(ctx, a.OlderNodes, spec.Purpose.String(), spec.Algorithm)
	return errors.Join(nodes, a.HSM.Imports.ReadyToImport(ctx, effort, p.Session, spec))
}

func (a Keys) readyToAdopt(ctx context.Context, _ admin.Effort, p admin.AdoptParameters) error {
	return errors.Join(nodesUpgraded(ctx, a.OlderNodes, p.Purpose, p.Algorithm), a.HSM.Lifecycle.ReadyToAdopt(p.Member))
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

	nodes := nodesUpgraded(ctx, a.OlderNodes, key.Purpose.String(), key.Algorithm)
	return errors.Join(nodes, a.HSM.Lifecycle.ReadyToGenerate(ctx, effort, key))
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
