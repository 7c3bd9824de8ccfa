// Package event names the events of which notices tell. It lies below the features, whose health checks say which event a finding
// is sent as; package ops/notices sends them.
package event

// Type is the kind of a notice. Receivers branch on it; it never changes its meaning.
type Type string

// The events.
const (
	Issued           Type = "certificate.issued"
	Expiring         Type = "certificate.expiring"
	Overdue          Type = "certificate.renewal-overdue"
	Expired          Type = "certificate.expired"
	CRLOld           Type = "crl.old"
	OCSPOld          Type = "ocsp.old"
	HSMMember        Type = "hsm.member-down"
	LedgerAlarm      Type = "ledger.alarm"
	BackupOld        Type = "backup.old"
	MachineExpiring  Type = "machine.expiring"
	IssuanceStopped  Type = "issuance.stopped"
	IssuerShortening Type = "issuer.shortening"
	IssuerExpiring   Type = "issuer.expiring"
	SuccessorDue     Type = "issuer.successor-due"
	KeyStopped       Type = "key.stopped"
	KeyExpiring      Type = "key.certificate-expiring"
	BackupIncomplete Type = "backup.incomplete"
	ServerProblem    Type = "server.problem"
	MachineStopped   Type = "machine.stopped"
	EndpointBroken   Type = "endpoint.broken"
	JobFailed        Type = "job.failed"
	Decided          Type = "signing.decided"
	Test             Type = "test"
)

// Subscribable are those that a target can ask for.
var Subscribable = []Type{
	Issued, Expiring, Overdue, Expired, CRLOld, OCSPOld, BackupOld, HSMMember, LedgerAlarm, JobFailed, Decided, MachineExpiring,
	IssuanceStopped, IssuerShortening, IssuerExpiring, KeyStopped, KeyExpiring, BackupIncomplete, ServerProblem, SuccessorDue,
	MachineStopped, EndpointBroken,
}

// OnDemand are the events that a target gets only if it asks for them.
var OnDemand = []Type{Issued, Decided}
