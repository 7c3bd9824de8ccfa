package recovery

import (
	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/admin/policy"
	"chancery/admin/sessions"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/audit/activity"
	"chancery/audit/archive"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
	"chancery/ca/responder"
	"chancery/enrol/devices"
	"chancery/hsmstore/gather"
	"chancery/hsmstore/record"
	"chancery/kms/tenant"
	"chancery/ops/jobs"
	"chancery/ops/notices"
	"chancery/signing"
	"chancery/sshca"
)

// Fate is what becomes of a kind of thing when the database is lost.
type Fate uint8

// The fates.
const (
	Returns  Fate = iota + 1 // it comes back, or each exception is reported
	Gone                     // it does not, and the operator is told
	Needless                 // the server makes it again, or needs it only for a moment
)

// Kind is a kind of thing, with the operations and projections that record it.
type Kind struct {
	What     string // as the operator reads it
	Recovery Fate   // of what was recorded after the database's backup
	Restore  Fate   // in a new ledger, from a manifest
	Ops      []audit.Op
	Rows     []audit.Projection
}

type (
	ops  = []audit.Op
	rows = []audit.Projection
)

// Kinds lists every operation and projection once. An operation whose kind returns in a recovery needs a line in [replayers],
// and the rows that it needs one in [journaled].
var Kinds = []Kind{
	{
		What: "keys", Recovery: Returns, Restore: Returns,
		Ops:  ops{audit.OpKeyGenerate, audit.OpKeyAdopt, audit.OpKeyImport, audit.OpKeyReplicate, audit.OpKeyState, audit.OpKeyDestroy},
		Rows: rows{record.PutKey{}, record.KeyCopied{}, record.KeyGone{}, record.SetKeyState{}},
	},
	{What: "tenant keys", Recovery: Returns, Restore: Returns, Ops: ops{audit.OpTenantKey}, Rows: rows{tenant.Put{}}},
	{
		What: "HSMs and backup tokens", Recovery: Returns, Restore: Gone,
		Ops: ops{audit.OpMemberAdd, audit.OpMemberState, audit.OpBackup, audit.OpReplace}, // the last is refused
		Rows: rows{record.PutMember{}, record.SetStanding{}, record.PutShares{}, record.PutRecipient{}, record.RecipientRemoved{},
			record.PutBackup{}},
	},
	{
		What: "people", Recovery: Returns, Restore: Returns,
		Ops:  ops{audit.OpRoster},
		Rows: rows{admin.PutRosterChange{}},
	},
	{
		What: "requests and votes", Recovery: Returns, Restore: Gone,
		Ops:  ops{audit.OpProposal, audit.OpVote, audit.OpGrant, audit.OpGrantResult, audit.OpProposalEnd, audit.OpKeyExport},
		Rows: rows{admin.PutProposal{}, admin.PutVote{}, admin.SpendProposal{}, admin.EndProposal{}},
	},
	{
		What: "policies", Recovery: Returns, Restore: Returns,
		Ops:  ops{audit.OpPolicy},
		Rows: rows{policy.Enforce{}, policy.Reinstate{}},
	},
	{
		What: "CAs", Recovery: Returns, Restore: Returns,
		Ops:  ops{audit.OpIssuerAdopt, audit.OpIssuerRenew},
		Rows: rows{ca.PutIssuer{}, ca.PutRestoredIssuer{}, ca.PutRenewedIssuer{}, ca.PutCrossCertificate{}, ca.PutSubordinate{}},
	},
	{
		What: "revocations and blocked keys", Recovery: Returns, Restore: Returns,
		Ops: ops{audit.OpRevoke, audit.OpRelease, audit.OpKeyBlock, audit.OpKeyUnblock},
		Rows: rows{ca.RevokeSerial{}, ca.ReleaseSerial{}, ca.CarryRevocation{}, ca.LoseSerial{}, record.Orphaned{}, ca.BlockKey{},
			ca.UnblockKey{}},
	},
	{
		What: "service accounts", Recovery: Returns, Restore: Returns,
		Ops: ops{audit.OpMachine},
		Rows: rows{admin.PutMachine{}, admin.RevokeMachine{}, admin.RenewMachine{}, admin.RotateMachine{},
			admin.ReplayRotation{}, admin.RetireCredentials{}, admin.AdoptMachine{}},
	},
	{
		What: "ends of ACME accounts and their keys", Recovery: Returns, Restore: Returns,
		Ops:  ops{audit.OpACME},
		Rows: rows{acme.DeactivateAccount{}, acme.ChangeAccountKey{}},
	},
	{What: "new ACME accounts", Recovery: Gone, Restore: Returns, Rows: rows{acme.CreateAccount{}}},
	{What: "external account keys", Recovery: Returns, Restore: Gone, Rows: rows{acme.PutBinding{}, acme.RevokeBinding{}}},
	{What: "ends of enrolment links", Recovery: Returns, Restore: Needless, Ops: ops{audit.OpEnrol}, Rows: rows{admin.CloseEnrolment{}}},
	{What: "open enrolment links", Recovery: Gone, Restore: Gone, Rows: rows{admin.PutEnrolment{}, admin.AddPasskey{}}},
	{
		What: "erasures of personal data", Recovery: Gone, Restore: Needless,
		Ops:  ops{audit.OpErase},
		Rows: rows{audit.EraseOpenings{}, audit.KeepNotes{}},
	},
	{
		What: "the list of issued and imported certificates, with owners and notes", Recovery: Gone, Restore: Gone,
		Ops: ops{audit.OpCertificate},
		Rows: rows{ca.ReserveSerial{}, ca.PutCertificate{}, ca.PutForeign{}, ca.PutInventory{}, catalog.PutNote{}, catalog.Dismiss{},
			catalog.PutBrowserKey{}},
	},
	{
		What: "the audit log of signatures, encryptions and sign-ins", Recovery: Gone, Restore: Gone,
		Ops: ops{audit.OpCMS, audit.OpTimestamp, audit.OpCode, audit.OpRequest, audit.OpDigest, audit.OpOpenPGP, audit.OpXML,
			audit.OpSeal, audit.OpDecrypt, audit.OpDigestBatch, audit.OpTimestampBatch, audit.OpSecret, audit.OpSession, audit.OpRefusals,
			audit.OpEnvelope},
		Rows: rows{audit.PutOpenings{}, audit.IndexUses{}, signing.Begin{}, signing.PutSignature{}, record.SeenNonce{}, activity.Put{}},
	},
	{
		What: "the list of what is archived", Recovery: Needless, Restore: Needless, Ops: ops{audit.OpArchive},
		Rows: rows{archive.Claim{}, archive.Put{}, archive.DropEntries{}, archive.DropUses{}, archive.DropSerial{}, archive.DropOrders{},
			archive.Cleared{}, archive.DropCertificates{}, archive.PutPersonal{}, archive.DropPersonal{}},
	},
	{
		What: "ACME orders, authorizations, contacts and early renewals", Recovery: Gone, Restore: Gone,
		Rows: rows{acme.UpdateContact{}, acme.CreateOrder{}, acme.CreateAuthz{}, acme.PurgeOrders{}, acme.ChallengeProcessing{},
			acme.ChallengeValid{}, acme.ChallengeInvalid{}, acme.DeactivateAuthz{}, acme.OrderProcessing{}, acme.OrderValid{},
			acme.OrderInvalid{}, acme.PutIncident{}, acme.SetWindow{}},
	},
	{
		What: "console sessions and saved views", Recovery: Gone, Restore: Gone,
		Rows: rows{sessions.Put{}, sessions.Rotate{}, sessions.Touch{}, sessions.Close{}, sessions.Spend{}, sessions.PutView{},
			sessions.DropView{}},
	},
	{
		What: "invitations of devices", Recovery: Gone, Restore: Gone,
		Ops: ops{audit.OpInvitation}, Rows: rows{devices.PutInvitation{}, devices.EndInvitation{}},
	},
	{
		What: "the list of SSH certificates", Recovery: Gone, Restore: Gone,
		Ops: ops{audit.OpSSHUser, audit.OpSSHHost}, Rows: rows{sshca.PutCertificate{}},
	},
	{What: "SSH revocations", Recovery: Returns, Restore: Returns, Ops: ops{audit.OpSSHRevoke}},
	{What: "command-line logins", Recovery: Gone, Restore: Gone, Rows: rows{logins.Put{}, logins.Confirm{}, logins.End{}}},
	{
		What: "short tokens of programs, and the list of their refusals", Recovery: Gone, Restore: Gone,
		Rows: rows{workload.PutState{}, workload.PutRefusal{}},
	},
	{
		What: "drafts of policies, reports and watched endpoints", Recovery: Gone, Restore: Gone,
		Ops:  ops{audit.OpReport, audit.OpEndpoints},
		Rows: rows{policy.Put{}, ca.PutReport{}, endpoint.Put{}},
	},
	{What: "descriptions of keys", Recovery: Gone, Restore: Returns, Rows: rows{record.KeyDescribed{}}},
	{
		What: "CRLs and OCSP responses", Recovery: Needless, Restore: Needless,
		Ops:  ops{audit.OpCRL, audit.OpOCSP, audit.OpOCSPBatch},
		Rows: rows{ca.BeginCRL{}, ca.PutCRL{}, ca.RaiseCRLs{}, responder.BeginBatch{}, responder.Drop{}, responder.PutBatch{}},
	},
	{
		What: "the server's own records", Recovery: Needless, Restore: Needless,
		Ops: ops{audit.OpGenesis, audit.OpRestore, audit.OpRecovery, audit.OpConfig, audit.OpKeyProof, audit.OpCounts, audit.OpKeyDrift,
			audit.OpMemberDevice, audit.OpActivate, audit.OpDeactivate},
		Rows: rows{audit.Probe{}, audit.PutLasting{}, audit.PutRecovery{}, admin.PutRoster{}, admin.TouchMachine{}, ca.PutSetting{},
			admin.LearnSecret{}, ca.PutOnce{}, ca.PutPendingIssuer{}, acme.Spend{}, gather.Spend{},
			jobs.Put{}, jobs.Claim{}, jobs.Renew{}, jobs.Finish{}, jobs.Retry{}, jobs.GiveUp{}, jobs.Sweep{},
			notices.PutTrouble{}, notices.EndTrouble{}, notices.TouchTrouble{}, notices.PutReminderScan{}},
	},
}

// GoneInRecovery names what a recovery does not bring back from the lost time.
func GoneInRecovery() []string { return gone(func(k Kind) Fate { return k.Recovery }) }

// GoneInRestore names what no manifest holds.
func GoneInRestore() []string { return gone(func(k Kind) Fate { return k.Restore }) }

func gone(fate func(Kind) Fate) (out []string) {
	for _, k := range Kinds {
		if fate(k) == Gone {
			out = append(out, k.What)
		}
	}
	return out
}

// replayers turn a lost event into the change that repeats it. Their operations are the ones that are journaled.
var replayers = map[audit.Op]func(*run, *entry) (change, error){
	audit.OpProposal:     (*run).proposal,
	audit.OpVote:         (*run).vote,
	audit.OpGrant:        (*run).grant,
	audit.OpGrantResult:  (*run).end,
	audit.OpProposalEnd:  (*run).end,
	audit.OpRoster:       (*run).roster,
	audit.OpPolicy:       (*run).policy,
	audit.OpKeyGenerate:  (*run).newKey,
	audit.OpKeyAdopt:     (*run).newKey,
	audit.OpKeyImport:    (*run).newKey,
	audit.OpKeyReplicate: (*run).keyCopy,
	audit.OpKeyState:     (*run).keyState,
	audit.OpKeyDestroy:   (*run).keyDestroyed,
	audit.OpKeyExport:    (*run).keyExported,
	audit.OpTenantKey:    (*run).tenantKeys,
	audit.OpMemberAdd:    (*run).newMember,
	audit.OpMemberState:  (*run).memberState,
	audit.OpBackup:       (*run).backup,
	audit.OpIssuerAdopt:  (*run).adoptedIssuer,
	audit.OpIssuerRenew:  (*run).renewedIssuer,
	audit.OpReplace:      func(*run, *entry) (c change, _ error) { return c, errReplaced },
	audit.OpRevoke:       (*run).revocation,
	audit.OpRelease:      (*run).revocation,
	audit.OpKeyBlock:     (*run).block,
	audit.OpKeyUnblock:   (*run).unblock,
	audit.OpSSHRevoke:    sshRevocation,
	audit.OpMachine:      (*run).machine,
	audit.OpACME:         (*run).acme,
	audit.OpEnrol:        (*run).enrolment,
}

// journaled are the rows that the decision journal holds, under names that never change. Replayers rebuild the others from the
// entry. Secrets and personal data stay out.
var journaled = []rowFormat{
	rowAs[admin.PutProposal]("proposal"),
	rowAs[admin.PutVote]("vote"),
	rowAs[admin.SpendProposal]("grant"),
	rowAs[admin.EndProposal]("proposal-end"),
	rowAs[policy.Enforce]("policy"),
	rowAs[policy.Reinstate]("policy-reinstated"),
	rowAs[record.PutKey]("key"),
	rowAs[record.KeyCopied]("key-copied"),
	rowAs[record.KeyGone]("key-gone"),
	rowAs[record.SetKeyState]("key-state"),
	rowAs[tenant.Put]("tenant-key"),
	rowAs[record.PutMember]("member"),
	rowAs[record.PutShares]("shares"),
	rowAs[record.PutRecipient]("recipient"),
	rowAs[record.PutBackup]("backup"),
	rowAs[ca.ReserveSerial]("serial"),
	rowAs[ca.PutIssuer]("issuer"),
	rowAs[ca.PutCrossCertificate]("cross-certificate"),
	rowAs[ca.PutSubordinate]("subordinate"),
	rowAs[admin.RevokeMachine]("machine-revoked"),
	rowAs[admin.CloseEnrolment]("enrolment-closed"),
	rowAs[acme.RevokeBinding]("binding-revoked"),
	rowAs[acme.DeactivateAccount]("account-deactivated"),
	partOf("account-key", func(p acme.ChangeAccountKey) acme.ChangeAccountKey { return acme.ChangeAccountKey{ID: p.ID} }),
	partOf("certificate", func(p ca.PutCertificate) ca.PutCertificate { return ca.PutCertificate{Profile: p.Profile} }),
	partOf("machine", func(p admin.PutMachine) admin.PutMachine {
		return admin.PutMachine{Machine: admin.Machine{ID: p.ID, Name: p.Name}}
	}),
	partOf("machine-rotated", func(p admin.RotateMachine) admin.RotateMachine {
		return admin.RotateMachine{To: admin.Machine{ID: p.To.ID}, Retire: p.Retire}
	}),
	// A recovery repeats a rotation with one of these two rows. The journal gets them as the rotation that they stand for, so that
	// the next recovery finds what this one found.
	standingFor("machine-rotated", func(p admin.RetireCredentials) admin.RotateMachine { return admin.RotateMachine{Retire: p} }),
	standingFor("machine-rotated", func(p admin.ReplayRotation) admin.RotateMachine {
		return admin.RotateMachine{To: admin.Machine{ID: p.To.ID}, Retire: p.Retire}
	}),
	rowAs[admin.RenewMachine]("machine-renewed"),
	partOf("binding", func(p acme.PutBinding) acme.PutBinding { return acme.PutBinding{Binding: acme.Binding{ID: p.ID}} }),
}
