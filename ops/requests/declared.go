package requests

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/feature"
	"chancery/feature/request"
	"chancery/hsmstore/protocol/keyalg"
	"chancery/ops/keys"
)

// This file has what officers sign for each request. None of it needs a server.

// Declared returns all requests: those that every CA has, and those of the features.
func Declared(features feature.List) request.List {
	purposes := keys.Purposes(features)

	// The features say what their kinds of policy are called.
	policyChange := changePolicy
	policyChange.Brief = func(p policy.Parameters) request.Brief { return policyBrief(PolicyKinds(features), p) }

	all := request.List{
		changeRoster, policyChange, setCeilings, Connect(features), renewMachines, adoptAccount, rotateAccount,
		generateKey(purposes), adoptKey, importKey(purposes), rotateKey(purposes), exportKey, repairKey, destroyKey,
		addMember, removeMember, splitSOPIN,
		makeIssuer, rotateIssuer, crossSign, signSubordinate, adoptIssuer, revokeIssuer, issueCertificate, revokeMany,
		designateRecipient, removeRecipient, backUp, retireCluster, restore, replaceHSMs, recoverLedger,
	}
	for _, d := range features {
		all = append(all, d.Requests...)
	}

	return all
}

// oneAct declares a request with a single act, which any parameters have.
func oneAct[P any](name string, brief func(P) request.Brief, act func(P) string) request.Request[P] {
	return request.Request[P]{Name: name, Brief: brief, Acts: func(p P) ([]string, error) { return []string{act(p)}, nil }}
}

// People, policies and service accounts.
var (
	// The board carries this one out itself, and reads its parameters.
	changeRoster = request.Request[[]byte]{
		Name:  quorum.ChangeRoster,
		Read:  func(parameters []byte) ([]byte, error) { return parameters, nil },
		Acts:  admin.RosterActs,
		Brief: rosterBrief,
	}
	changePolicy = request.Request[policy.Parameters]{
		Name:   admin.ChangePolicy,
		Read:   policy.ReadParameters,
		Acts:   func(p policy.Parameters) ([]string, error) { return p.Acts(), nil },
		Effect: policyEffect,
	}
	renewMachines = request.Request[admin.RenewMachinesParameters]{Name: admin.RenewMachines, Acts: renewalActs, Brief: renewalBrief}
	adoptAccount  = oneAct(admin.AdoptAccount, accountAdoptionBrief, admin.AdoptMachineParameters.Act)
	rotateAccount = oneAct(admin.RotateAccount, accountRotationBrief, admin.RotateMachineParameters.Act)
)

func renewalActs(p admin.RenewMachinesParameters) (acts []string, _ error) {
	for _, m := range p.Machines {
		acts = append(acts, quorum.RenewMachineAct(m.ID, m.Name, p.Until))
	}
	return acts, nil
}

// Keys. What a new one may be depends on the table of purposes.
var (
	exportKey = request.Request[admin.ExportParameters]{Name: admin.ExportKey, Acts: exportActs, Brief: exportBrief}
	repairKey = oneAct(admin.RepairKey, repairBrief, func(p admin.RepairParameters) string {
		return quorum.RepairKeyAct(p.Name, p.Member)
	})
	destroyKey = request.Request[admin.DestroyParameters]{Name: admin.DestroyKey, Acts: destroyActs, Brief: destructionBrief}
)

func generateKey(purposes feature.Purposes) request.Request[admin.KeyParameters] {
	acts := func(p admin.KeyParameters) ([]string, error) {
		spec, err := keySpec(purposes, p)
		return []string{spec.Act()}, err
	}
	effect := func(p admin.KeyParameters) (request.Effect, error) { return keyEffect(p.Name, p.Purpose, p.Algorithm) }
	return request.Request[admin.KeyParameters]{Name: admin.GenerateKey, Read: readKey, Acts: acts, Brief: generationBrief, Effect: effect}
}

var adoptKey = request.Request[admin.AdoptParameters]{
	Name:  admin.AdoptKey,
	Acts:  adoptKeyActs,
	Brief: keyAdoptionBrief,
	Effect: func(p admin.AdoptParameters) (request.Effect, error) {
		return keyEffect(p.Name, p.Purpose, p.Algorithm)
	},
	Advise: func(p admin.AdoptParameters) []request.Line {
		return request.Lines("warning", keys.Arrival{Name: p.Name, Purpose: p.Purpose, Subject: p.Subject}.Describe(admin.AdoptKey))
	},
}

func adoptKeyActs(p admin.AdoptParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	return []string{quorum.AdoptKeyAct(p.Name, p.Purpose, p.Algorithm, p.Subject, hash, p.AcceptWeak...)}, err
}

func importKey(purposes feature.Purposes) request.Request[admin.ImportParameters] {
	return request.Request[admin.ImportParameters]{
		Name:  admin.ImportKey,
		Brief: importBrief,
		Acts: func(p admin.ImportParameters) ([]string, error) {
			spec, err := importSpec(purposes, p)
			return []string{spec.Act()}, err
		},
		Effect: func(p admin.ImportParameters) (request.Effect, error) {
			return keyEffect(p.Name, p.Purpose, p.Algorithm)
		},
		Advise: func(p admin.ImportParameters) []request.Line {
			return request.Lines("warning", keys.Arrival{Name: p.Name, Purpose: p.Purpose, Subject: p.Subject}.Describe(admin.ImportKey))
		},
	}
}

func rotateKey(purposes feature.Purposes) request.Request[keys.Rotation] {
	advise := func(p keys.Rotation) []request.Line {
		if p.Wish.Retire > 0 { // only the server knows whom that stops
			return nil
		}
		return request.Lines("note", p.Describe(purposes))
	}
	return request.Request[keys.Rotation]{
		Name: admin.RotateKey, Acts: keyRotationActs, Brief: keyRotationBrief, Advise: advise, Effect: keyRotationEffect,
	}
}

func exportActs(p admin.ExportParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	return []string{quorum.ExportKeyAct(p.Name, hash, sha256.Sum256(p.WrappingKey), p.Mechanism)}, err
}

func destroyActs(p admin.DestroyParameters) ([]string, error) {
	hash, err := spkiHash(p.SPKI)
	return []string{quorum.DestroyKeyAct(p.Name, hash)}, err
}

func spkiHash(s string) (h [32]byte, err error) {
	h, ok := quorum.ParseHash(s)
	if !ok {
		return h, fmt.Errorf("spki_sha256 %q must be the 64 hex digits of the SHA-256 of the public key", audit.Text(s, 80))
	}
	return h, nil
}

// Members of the HSM cluster.
var (
	addMember    = request.Request[admin.MemberParameters]{Name: admin.AddMember, Acts: memberActs, Brief: joiningBrief}
	removeMember = oneAct(admin.RemoveMember, leavingBrief, func(p admin.RemoveParameters) string {
		return quorum.RemoveMemberAct(p.Name, p.Serial)
	})
	splitSOPIN = oneAct(admin.SplitSOPIN, splitBrief, func(p admin.SplitParameters) string {
		return quorum.RotateSOPINAct(p.Member, p.Threshold)
	})
)

func memberActs(p admin.MemberParameters) ([]string, error) {
	acts := []string{
		quorum.AddMemberAct(p.Name, p.Serial, p.Role),
		quorum.GenerateKeyAct(p.ProbeKey, audit.PurposeProbe.String(), keyalg.Probe, nil, p.Name),
	}
	if p.CheckpointKey != "" {
		acts = append(acts, quorum.GenerateKeyAct(p.CheckpointKey, audit.PurposeCheckpoint.String(), p.CheckpointAlgorithm, nil, p.Name))
	}
	return acts, nil
}

// CAs and certificates.
var (
	makeIssuer = request.Request[admin.IssuerParameters]{
		Name: admin.MakeIssuer, Acts: issuerActs, Brief: issuerBrief, Effect: issuerEffect, CheckTerms: checkParties(issuerParties),
	}
	rotateIssuer = request.Request[RotationParameters]{
		Name: admin.RotateIssuer, Read: readRotation, Acts: rotationActs, Brief: rotationBrief, Effect: rotationEffect,
		CheckTerms: checkParties(rotationParties),
	}
	crossSign = request.Request[admin.CrossParameters]{
		Name:       admin.CrossSign,
		Acts:       func(p admin.CrossParameters) ([]string, error) { return []string{quorum.CrossSignAct(p.By, p.Of)}, nil },
		Brief:      crossBrief,
		CheckTerms: checkParties(crossParties),
	}
	signSubordinate = request.Request[admin.SubordinateParameters]{
		Name:       admin.SignSubordinate,
		Acts:       func(p admin.SubordinateParameters) ([]string, error) { return []string{p.Act()}, nil },
		Brief:      subordinateBrief,
		CheckTerms: checkParties(subordinateParties),
	}
	adoptIssuer = request.Request[admin.AdoptIssuerParameters]{
		Name: admin.AdoptIssuer, Acts: adoptIssuerActs, Brief: adoptionBrief, Effect: adoptionEffect,
	}
	revokeIssuer = request.Request[admin.RevokeIssuerParameters]{
		Name:  admin.RevokeIssuer,
		Acts:  func(p admin.RevokeIssuerParameters) ([]string, error) { return p.Acts(), nil },
		Brief: issuerRevocationBrief,
	}
	issueCertificate = request.Request[admin.IssueParameters]{
		Name: admin.IssueCertificate, Acts: issueActs, Brief: issuanceBrief, CheckTerms: checkParties(issueParties),
	}
	revokeMany = request.Request[admin.RevokeManyParameters]{Name: admin.RevokeMany, Acts: revokeManyActs, Brief: massRevocationBrief}
)

func adoptIssuerActs(p admin.AdoptIssuerParameters) ([]string, error) {
	act, err := adoptedIssuer(p).Act()
	return []string{act}, err
}

func issueActs(p admin.IssueParameters) ([]string, error) {
	r, err := ca.RequestOf(p)
	if err != nil {
		return nil, err
	}

	// Officers read the summary, so it must be the one that follows from the rest.
	derived, err := r.ForOfficers(p.Issuer)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(derived.Asked, p.Asked) {
		return nil, fmt.Errorf("asked: the CSR asks for %q, the parameters say %q", derived.Asked, p.Asked)
	}

	return []string{derived.Act()}, nil
}

func revokeManyActs(p admin.RevokeManyParameters) ([]string, error) {
	digest, ok := quorum.ParseHash(p.Digest)
	if !ok || p.Number < 1 {
		return nil, errors.New(
			"number and digest must be those of the certificates that the search found; submit the request in the console, " +
				"or with chancery cert revoke --search")
	}
	return []string{quorum.RevokeManyAct(p.Number, digest, p.Cause)}, nil
}

// Backups, and what is decided while no server runs.
var (
	designateRecipient = oneAct(admin.BackupRecipient, designationBrief, func(p admin.RecipientParameters) string {
		return quorum.BackupRecipientAct(p.Name, p.Serial)
	})
	removeRecipient = oneAct(admin.RemoveRecipient, dismissalBrief, func(p admin.RecipientParameters) string {
		return quorum.RemoveRecipientAct(p.Name, p.Serial)
	})
	backUp = oneAct(admin.Backup, backupBrief, func(p admin.BackupParameters) string {
		return quorum.BackupAct(p.Recipient, p.Serial)
	})
	retireCluster = oneAct(admin.RetireCluster, retirementBrief, func(admin.RetireParameters) string { return quorum.RetireAct() })
	restore       = request.Request[admin.RestoreParameters]{Name: admin.Restore, Acts: restoreActs, Brief: restoreBrief}
	replaceHSMs   = request.Request[admin.ReplaceParameters]{
		Name: admin.ReplaceHSMs, Acts: admin.ReplaceParameters.Acts, Brief: replacementBrief,
	}
	recoverLedger = request.Request[admin.RecoverParameters]{Name: admin.RecoverLedger, Acts: recoverActs, Brief: recoveryBrief}
)

func restoreActs(p admin.RestoreParameters) ([]string, error) {
	manifest, ok := quorum.ParseHash(p.Manifest)
	if !ok {
		return nil, fmt.Errorf("manifest_sha256 %q must be the 64 hex digits of the SHA-256 of the manifest", audit.Text(p.Manifest, 80))
	}
	return []string{quorum.RestoreAct(manifest)}, nil
}

func recoverActs(p admin.RecoverParameters) ([]string, error) {
	root, ok := quorum.ParseHash(p.Root)
	if !ok {
		return nil, fmt.Errorf("root %q must be 64 hex digits", audit.Text(p.Root, 80))
	}
	return []string{quorum.RecoverAct(p.Size, root, p.Common, p.Known)}, nil
}
