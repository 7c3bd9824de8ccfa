package acts

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/audit"
)

// This file has what requests wait for; see [admin.Action]. Parameters that cannot be read are no obstacle: the act fails.

// obstacle makes that of an action from a check of its parameters.
func obstacle[P any](check func(context.Context, P) error) func(context.Context, []byte) error {
	return func(ctx context.Context, parameters []byte) error {
		p, err := DecodeParameters[P](parameters)
		if err != nil {
			return nil
		}
		return check(ctx, p)
	}
}

// nodesUpgraded keeps keys that encrypt from nodes of version 0.1, which take the entries of their uses for tampering.
func (a Keys) nodesUpgraded(ctx context.Context, parameters []byte) error {
	var p struct {
		Purpose string `json:"purpose"`
	}
	if err := json.Unmarshal(parameters, &p); err != nil {
		return nil
	}
	if p.Purpose != audit.PurposeSealing.String() && p.Purpose != audit.PurposeDecrypt.String() {
		return nil
	}
	return allUpgraded(ctx, a.OlderNodes)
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

func (a Keys) readyToGenerate(ctx context.Context, parameters []byte) error {
	spec, err := keySpec(parameters)
	if err != nil {
		return nil
	}
	return errors.Join(a.nodesUpgraded(ctx, parameters), a.HSM.Lifecycle.ReadyToGenerate(ctx, spec))
}

func (a Keys) readyToImport(ctx context.Context, parameters []byte) error {
	spec, session, err := importSpec(parameters)
	if err != nil {
		return nil
	}
	return errors.Join(a.nodesUpgraded(ctx, parameters), a.HSM.Imports.ReadyToImport(ctx, session, spec))
}

func (a Keys) readyToExport(_ context.Context, p admin.ExportParameters) error {
	return a.HSM.Lifecycle.ReadyToExport(p)
}

func (a Keys) readyToRepair(_ context.Context, p admin.RepairParameters) error {
	return a.HSM.Lifecycle.ReadyToRepair(p.Name, p.Member)
}

func (a Issuers) readyToMake(ctx context.Context, parameters []byte) error {
	p, key, _, err := issuerPlan(parameters)
	if err != nil {
		return nil
	}
	if err := a.requireActive(p.Parent); err != nil || p.KeyThere {
		return err
	}
	return a.HSM.Lifecycle.ReadyToGenerate(ctx, key)
}

func (a Members) readyToAdd(_ context.Context, p admin.MemberParameters) error {
	cfg, err := a.Tokens.Member(p.Name)
	if err != nil {
		return err
	}
	return a.HSM.Membership.ReadyToAdd(cfg)
}

func (a Members) readyToSplit(_ context.Context, p admin.SplitParameters) error {
	return a.HSM.Custody.ReadyToSplit(p.Member)
}

func (a Backups) readyToDesignate(_ context.Context, p admin.RecipientParameters) error {
	return a.HSM.Backups.ReadyToDesignate(p.Name)
}

func (a Backups) readyToBackUp(ctx context.Context, p admin.BackupParameters) error {
	return a.HSM.Backups.ReadyToBackUp(ctx, p.Recipient)
}
