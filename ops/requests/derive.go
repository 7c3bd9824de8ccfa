package requests

import (
	"encoding/hex"
	"encoding/json/v2"
	"errors"
	"fmt"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/hsmstore/protocol/keyalg"
)

// Derive derives the acts of an action from its parameters, without a server.
func Derive(action string, parameters []byte) ([]string, error) {
	switch action {
	case admin.ChangeRoster:
		return admin.RosterActs(parameters)
	case admin.GenerateKey:
		spec, err := keySpec(parameters)
		return []string{spec.Act()}, err
	case admin.AddMember:
		p, err := DecodeParameters[admin.MemberParameters](parameters)
		acts := []string{
			admin.AddMemberAct(p.Name, p.Serial, p.Role),
			admin.GenerateKeyAct(p.ProbeKey, audit.PurposeProbe.String(), keyalg.Probe, nil, p.Name),
		}
		if p.CheckpointKey != "" {
			acts = append(acts, admin.GenerateKeyAct(p.CheckpointKey, audit.PurposeCheckpoint.String(), p.CheckpointAlgorithm, nil, p.Name))
		}
		return acts, err
	case admin.RemoveMember:
		p, err := DecodeParameters[admin.RemoveParameters](parameters)
		return []string{admin.RemoveMemberAct(p.Name, p.Serial)}, err
	case admin.SplitSOPIN:
		p, err := DecodeParameters[admin.SplitParameters](parameters)
		return []string{admin.RotateSOPINAct(p.Member, p.Threshold)}, err
	case admin.DestroyKey:
		p, err := DecodeParameters[admin.DestroyParameters](parameters)
		if err != nil {
			return nil, err
		}
		hash, err := spkiHash(p.SPKI)
		return []string{admin.DestroyKeyAct(p.Name, hash)}, err
	case admin.RepairKey:
		p, err := DecodeParameters[admin.RepairParameters](parameters)
		return []string{admin.RepairKeyAct(p.Name, p.Member)}, err
	case admin.AdoptKey:
		p, err := DecodeParameters[admin.AdoptParameters](parameters)
		if err != nil {
			return nil, err
		}
		hash, err := spkiHash(p.SPKI)
		return []string{admin.AdoptKeyAct(p.Name, p.Purpose, p.Algorithm, p.Subject, hash, p.AcceptWeak...)}, err
	case admin.ChangePolicy:
		return policy.Acts(parameters)
	case admin.MakeIssuer:
		return issuerActs(parameters)
	case admin.RotateIssuer:
		return rotationActs(parameters)
	case admin.RotateKey:
		return keyRotationActs(parameters)
	case admin.RenewMachines:
		return machineActs(parameters)
	case admin.AdoptAccount:
		return actOf[admin.AdoptMachineParameters](parameters)
	case admin.RotateAccount:
		return actOf[admin.RotateMachineParameters](parameters)
	case admin.ConnectProgram:
		p, err := DecodeParameters[ConnectParameters](parameters)
		if err != nil {
			return nil, err
		}
		return p.Acts()
	case admin.CrossSign:
		return crossActs(parameters)
	case admin.RevokeIssuer:
		p, err := DecodeParameters[admin.RevokeIssuerParameters](parameters)
		return p.Acts(), err
	case admin.SignSubordinate:
		p, err := DecodeParameters[admin.SubordinateParameters](parameters)
		return []string{p.Act()}, err
	case admin.RevokeMany:
		p, err := DecodeParameters[admin.RevokeManyParameters](parameters)
		if err != nil {
			return nil, err
		}
		digest, err := hex.DecodeString(p.Digest)
		if err != nil || len(digest) != 32 || p.Number < 1 {
			return nil, errors.New(
				"number and digest must be those of the certificates that the search found; submit the request in the console, " +
					"or with chancery cert revoke --search")
		}
		return []string{admin.RevokeManyAct(p.Number, [32]byte(digest), p.Cause)}, nil
	case admin.AdoptIssuer:
		spec, err := adoptedIssuer(parameters)
		if err != nil {
			return nil, err
		}
		act, err := spec.Act()
		return []string{act}, err
	case admin.IssueCertificate:
		return issueActs(parameters)
	case admin.SignFile:
		return signFileActs(parameters)
	case admin.ExportKey:
		return exportActs(parameters)
	case admin.ImportKey:
		spec, _, err := importSpec(parameters)
		return []string{spec.Act()}, err
	case admin.ReplaceHSMs:
		p, err := DecodeParameters[admin.ReplaceParameters](parameters)
		if err != nil {
			return nil, err
		}
		return p.Acts()
	case admin.RecoverLedger:
		p, err := DecodeParameters[admin.RecoverParameters](parameters)
		if err != nil {
			return nil, err
		}
		root, err := hex.DecodeString(p.Root)
		if err != nil || len(root) != 32 {
			return nil, fmt.Errorf("root %q must be 64 hex digits", audit.Text(p.Root, 80))
		}
		return []string{admin.RecoverAct(p.Size, [32]byte(root), p.Common, p.Known)}, nil
	}
	if acts, err := backupActsOf(action, parameters); acts != nil || err != nil {
		return acts, err
	}
	return nil, fmt.Errorf("this chancery does not know the action %q; use the same version as the server", audit.Text(action, 64))
}

// backupActsOf derives the acts of actions about backups; nil for others.
func backupActsOf(action string, parameters []byte) ([]string, error) {
	switch action {
	case admin.BackupRecipient, admin.RemoveRecipient:
		p, err := DecodeParameters[admin.RecipientParameters](parameters)
		if action == admin.RemoveRecipient {
			return []string{admin.RemoveRecipientAct(p.Name, p.Serial)}, err
		}
		return []string{admin.BackupRecipientAct(p.Name, p.Serial)}, err
	case admin.Backup:
		p, err := DecodeParameters[admin.BackupParameters](parameters)
		return []string{admin.BackupAct(p.Recipient, p.Serial)}, err
	case admin.RetireCluster:
		_, err := DecodeParameters[admin.RetireParameters](parameters)
		return []string{admin.RetireAct()}, err
	case admin.Restore:
		p, err := DecodeParameters[admin.RestoreParameters](parameters)
		if err != nil {
			return nil, err
		}
		b, err := hex.DecodeString(p.Manifest)
		if err != nil || len(b) != 32 {
			return nil, fmt.Errorf("manifest_sha256 %q must be the 64 hex digits of the SHA-256 of the manifest",
				audit.Text(p.Manifest, 80))
		}
		return []string{admin.RestoreAct([32]byte(b))}, nil
	}
	return nil, nil
}

// DecodeParameters reads the parameters of an action, strictly.
func DecodeParameters[P any](parameters []byte) (p P, err error) {
	if err := json.Unmarshal(parameters, &p, json.RejectUnknownMembers(true)); err != nil {
		return p, fmt.Errorf("the parameters are not those of a %T; chancery hsm and chancery key build them", p)
	}
	return p, nil
}

func spkiHash(s string) (h [32]byte, err error) {
	b, err := hex.DecodeString(s)
	if err != nil || len(b) != len(h) {
		return h, fmt.Errorf("spki_sha256 %q must be the 64 hex digits of the SHA-256 of the public key", audit.Text(s, 80))
	}
	return [32]byte(b), nil
}
