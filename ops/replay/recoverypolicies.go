package replay

import (
	"slices"

	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/policy"
	"chancery/admin/sessions"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/audit/archive"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
	"chancery/ca/responder"
	"chancery/feature"
	"chancery/feature/recoverypolicy"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/record"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
)

type (
	ops  = []audit.Op
	rows = []audit.RowChange
)

// kinds returns every operation and row change once: the kinds that every CA has, and between them the kinds of the features. An operation
// here whose kind returns in a recovery needs a line in [replayers], and the rows that it needs require a line in [journaled].
func kinds(features feature.List) []recoverypolicy.Kind {
	of := map[recoverypolicy.Place][]recoverypolicy.Kind{}
	for _, d := range features {
		for _, k := range d.Records {
			of[k.Place] = append(of[k.Place], k)
		}
	}

	return slices.Concat(
		decisionKinds, of[recoverypolicy.AfterServiceAccounts],
		historyKinds, of[recoverypolicy.AfterAuditLog],
		sessionKinds, of[recoverypolicy.AfterSessions],
		otherKinds, of[recoverypolicy.Last],
	)
}

var decisionKinds = []recoverypolicy.Kind{
	{
		What: "keys", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops:  ops{audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpKeyState, audit.OpKeyDestroy},
		Rows: rows{record.PutKey{}, record.KeyCopied{}, record.KeyGone{}, record.SetKeyState{}},
	},
	{
		What: "HSMs and backup HSMs", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Gone,
		Ops: ops{audit.OpHSMAdd, audit.OpHSMState, audit.OpBackup, audit.OpReplace}, // the last is refused
		Rows: rows{record.PutHSM{}, record.SetStanding{}, record.PutShares{}, record.PutRecipient{}, record.RecipientRemoved{},
			record.PutBackup{}},
	},
	{
		What: "people", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops:  ops{audit.OpUserList},
		Rows: rows{admin.PutUserListChange{}},
	},
	{
		What: "requests and votes", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Gone,
		Ops:  ops{audit.OpProposal, audit.OpVote, audit.OpGrant, audit.OpGrantResult, audit.OpProposalEnd, audit.OpKeyExport},
		Rows: rows{admin.PutProposal{}, admin.PutVote{}, admin.SpendProposal{}, admin.EndProposal{}},
	},
	{
		What: "policies", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops:  ops{audit.OpPolicy},
		Rows: rows{policy.Enforce{}, policy.Reinstate{}},
	},
	{
		What: "CAs", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops:  ops{audit.OpIssuerAdopt, audit.OpIssuerRenew},
		Rows: rows{ca.PutIssuer{}, ca.PutRestoredIssuer{}, ca.PutRenewedIssuer{}, ca.PutCrossCertificate{}, ca.PutSubordinate{}},
	},
	{
		What: "revocations and blocked keys", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops: ops{audit.OpRevoke, audit.OpRelease, audit.OpKeyBlock, audit.OpKeyUnblock},
		Rows: rows{ca.RevokeSerial{}, ca.ReleaseSerial{}, ca.CarryRevocation{}, ca.LoseSerial{}, record.Orphaned{}, ca.BlockKey{},
			ca.UnblockKey{}},
	},
	{
		What: "service accounts", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Returns,
		Ops: ops{audit.OpServiceAccount},
		Rows: rows{admin.PutServiceAccount{}, admin.RevokeServiceAccount{}, admin.RenewServiceAccount{}, admin.RotateServiceAccount{},
			admin.ReplayRotation{}, admin.RetireCredentials{}, admin.AdoptServiceAccount{}},
	},
}

var historyKinds = []recoverypolicy.Kind{
	{
		What: "ends of enrolment links", Recovery: recoverypolicy.Returns, Restore: recoverypolicy.Needless,
		Ops: ops{audit.OpEnrol}, Rows: rows{admin.CloseEnrolment{}},
	},
	{
		What: "open enrolment links", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Rows: rows{admin.PutEnrolment{}, admin.AddPasskey{}},
	},
	{
		What: "erasures of personal data", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Needless,
		Ops:  ops{audit.OpErase},
		Rows: rows{audit.EraseOpenings{}, audit.KeepNotes{}},
	},
	{
		What: "the list of issued and imported certificates, with owners and notes", Recovery: recoverypolicy.Gone,
		Restore: recoverypolicy.Gone,
		Ops:     ops{audit.OpCertificate, audit.OpImport},
		Rows: rows{ca.ReserveSerial{}, ca.PutCertificate{}, ca.PutForeign{}, ca.PutInventory{}, catalog.PutNote{}, catalog.Dismiss{},
			catalog.PutBrowserKey{}},
	},
	{
		What: recoverypolicy.AuditLog, Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Ops: ops{audit.OpCMS, audit.OpTimestamp, audit.OpCode, audit.OpRequest, audit.OpDigest, audit.OpOpenPGP, audit.OpXML,
			audit.OpSeal, audit.OpDecrypt, audit.OpDigestBatch, audit.OpTimestampBatch, audit.OpSecret, audit.OpSession, audit.OpRefusals,
			audit.OpEnvelope},
		Rows: rows{audit.PutOpenings{}, audit.IndexUses{}, record.SeenNonce{}, activity.Put{}},
	},
	{
		What: "the list of what is archived", Recovery: recoverypolicy.Needless, Restore: recoverypolicy.Needless,
		Ops: ops{audit.OpArchive},
		Rows: rows{archive.Claim{}, archive.Put{}, archive.DropEntries{}, archive.DropUses{}, archive.DropSerial{}, archive.DropOrders{},
			archive.Cleared{}, archive.DropCertificates{}, archive.PutPersonal{}, archive.DropPersonal{}},
	},
}

var sessionKinds = []recoverypolicy.Kind{
	{
		What: "console sessions and saved views", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Rows: rows{sessions.Put{}, sessions.Rotate{}, sessions.Touch{}, sessions.Close{}, sessions.Spend{}, sessions.PutView{},
			sessions.DropView{}},
	},
}

var otherKinds = []recoverypolicy.Kind{
	{
		What: "command-line logins", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Rows: rows{logins.Put{}, logins.Confirm{}, logins.End{}},
	},
	{
		What: "short tokens of programs, and the list of their refusals", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Rows: rows{workload.PutState{}, workload.PutRefusal{}},
	},
	{
		What: "drafts of policies, reports and watched endpoints", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Gone,
		Ops:  ops{audit.OpReport, audit.OpEndpoints},
		Rows: rows{policy.Put{}, ca.PutReport{}, endpoint.Put{}},
	},
	{What: "descriptions of keys", Recovery: recoverypolicy.Gone, Restore: recoverypolicy.Returns, Rows: rows{record.KeyDescribed{}}},
	{
		What: "CRLs and OCSP responses", Recovery: recoverypolicy.Needless, Restore: recoverypolicy.Needless,
		Ops:  ops{audit.OpCRL, audit.OpOCSP, audit.OpOCSPBatch},
		Rows: rows{ca.BeginCRL{}, ca.PutCRL{}, ca.RaiseCRLs{}, responder.BeginBatch{}, responder.Drop{}, responder.PutBatch{}},
	},
	{
		What: "the server's own records", Recovery: recoverypolicy.Needless, Restore: recoverypolicy.Needless,
		Ops: ops{audit.OpGenesis, audit.OpRestore, audit.OpRecovery, audit.OpConfig, audit.OpKeyProof, audit.OpCounts, audit.OpKeyDrift,
			audit.OpHSMDevice, audit.OpActivate, audit.OpDeactivate},
		Rows: rows{audit.Probe{}, audit.PutDecisionRecord{}, audit.PutRecovery{}, admin.PutUserList{}, admin.TouchServiceAccount{},
			ca.PutSetting{},
			admin.LearnSecret{}, ca.PutOnce{}, ca.PutPendingIssuer{}, batching.Spend{}, audit.AdoptRows{}, audit.RepairRows{},
			jobs.Put{}, jobs.Claim{}, jobs.Renew{}, jobs.Finish{}, jobs.Retry{}, jobs.GiveUp{}, jobs.Resume{}, jobs.Sweep{},
			notifications.PutTrouble{}, notifications.EndTrouble{}, notifications.TouchTrouble{}, notifications.PutReminderScan{},
			witness.PutCosigned{}},
	},
}

// replayers turn a lost event into the change that repeats it. Their operations are journaled. Unlike the replayers of the features they
// see the whole pass, because keys, requests and CAs depend on each other.
var replayers = map[audit.Op]func(*run, *entry) (recoverypolicy.Change, error){
	audit.OpProposal:       (*run).proposal,
	audit.OpVote:           (*run).vote,
	audit.OpGrant:          (*run).grant,
	audit.OpGrantResult:    (*run).end,
	audit.OpProposalEnd:    (*run).end,
	audit.OpUserList:       (*run).userList,
	audit.OpPolicy:         (*run).policy,
	audit.OpKeyGenerate:    (*run).newKey,
	audit.OpKeyAdopt:       (*run).newKey,
	audit.OpKeyImport:      (*run).newKey,
	audit.OpKeyReplicate:   (*run).keyCopy,
	audit.OpKeyState:       (*run).keyState,
	audit.OpKeyDestroy:     (*run).keyDestroyed,
	audit.OpKeyExport:      (*run).keyExported,
	audit.OpHSMAdd:         (*run).newHSM,
	audit.OpHSMState:       (*run).hsmState,
	audit.OpBackup:         (*run).backup,
	audit.OpIssuerAdopt:    (*run).adoptedIssuer,
	audit.OpIssuerRenew:    (*run).renewedIssuer,
	audit.OpReplace:        func(*run, *entry) (c recoverypolicy.Change, _ error) { return c, errReplaced },
	audit.OpRevoke:         (*run).revocation,
	audit.OpRelease:        (*run).revocation,
	audit.OpKeyBlock:       (*run).block,
	audit.OpKeyUnblock:     (*run).unblock,
	audit.OpServiceAccount: (*run).serviceAccount,
	audit.OpEnrol:          (*run).enrolment,
}

// journaled are the rows that the decision journal holds, under names that never change. Replayers rebuild the others from the
// entry. Secrets and personal data stay out.
var journaled = []recoverypolicy.Format{
	recoverypolicy.Whole[admin.PutProposal]("proposal"),
	recoverypolicy.Whole[admin.PutVote]("vote"),
	recoverypolicy.Whole[admin.SpendProposal]("grant"),
	recoverypolicy.Whole[admin.EndProposal]("proposal-end"),
	recoverypolicy.Whole[policy.Enforce]("policy"),
	recoverypolicy.Whole[policy.Reinstate]("policy-reinstated"),
	recoverypolicy.Whole[record.PutKey]("key"),
	recoverypolicy.Whole[record.KeyCopied]("key-copied"),
	recoverypolicy.Whole[record.KeyGone]("key-gone"),
	recoverypolicy.Whole[record.SetKeyState]("key-state"),
	recoverypolicy.Whole[record.PutHSM]("member"),
	recoverypolicy.Whole[record.PutShares]("shares"),
	recoverypolicy.Whole[record.PutRecipient]("recipient"),
	recoverypolicy.Whole[record.PutBackup]("backup"),
	recoverypolicy.Whole[ca.ReserveSerial]("serial"),
	recoverypolicy.Whole[ca.PutIssuer]("issuer"),
	recoverypolicy.Whole[ca.PutCrossCertificate]("cross-certificate"),
	recoverypolicy.Whole[ca.PutSubordinate]("subordinate"),
	recoverypolicy.Whole[admin.RevokeServiceAccount]("machine-revoked"),
	recoverypolicy.Whole[admin.CloseEnrolment]("enrolment-closed"),
	recoverypolicy.Part("certificate", func(p ca.PutCertificate) ca.PutCertificate { return ca.PutCertificate{Profile: p.Profile} }),
	recoverypolicy.Part("machine", func(p admin.PutServiceAccount) admin.PutServiceAccount {
		return admin.PutServiceAccount{ID: p.ID, Name: p.Name}
	}),
	recoverypolicy.Part("machine-rotated", func(p admin.RotateServiceAccount) admin.RotateServiceAccount {
		return admin.RotateServiceAccount{To: admin.ServiceAccount{ID: p.To.ID}, Retire: p.Retire}
	}),
	// A recovery repeats a rotation with one of these two rows. The journal gets them as the rotation that they stand for, so that the next
	// recovery finds what this recovery found.
	recoverypolicy.Part("machine-rotated", func(p admin.RetireCredentials) admin.RotateServiceAccount {
		return admin.RotateServiceAccount{Retire: p}
	}),
	recoverypolicy.Part("machine-rotated", func(p admin.ReplayRotation) admin.RotateServiceAccount {
		return admin.RotateServiceAccount{To: admin.ServiceAccount{ID: p.To.ID}, Retire: p.Retire}
	}),
	recoverypolicy.Whole[admin.RenewServiceAccount]("machine-renewed"),
}
