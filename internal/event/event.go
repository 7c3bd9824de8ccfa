// Package event names the events that notifications report. It lies below the features, whose health checks say which event a finding
// is sent as; package ops/notifications sends them.
package event

// Type is the kind of a notification. Receivers branch on it; it never changes its meaning.
type Type string

// The events.
const (
	// Issued is sent when a certificate was issued for one of an owner's names, or for a wildcard that covers one. The notification
	// includes a receipt, which proves that the audit log records the certificate. A target gets this event only if it asks for it.
	Issued Type = "certificate.issued"

	// Expiring is sent when a certificate expires in 30, 14, 7 and 1 days. These times are scaled down for lifetimes under a year: for
	// 90 days, they are 7 days, 3 days, 2 days and 6 hours. Certificates with a lifetime under 12 hours get no reminder.
	// A later certificate with the same names and profile counts as a renewal, and ends the reminders.
	Expiring Type = "certificate.expiring"

	// Overdue is sent when an ACME client has not renewed its certificate, and only a quarter of the lifetime is left.
	Overdue Type = "certificate.renewal-overdue"

	// Expired is sent when a certificate has expired, and no valid certificate has replaced it.
	Expired Type = "certificate.expired"

	// CRLOld is sent when a CRL is out of date, cannot be published, or lacks a certificate that a revocation covers.
	CRLOld Type = "crl.old"

	// OCSPOld is sent when an OCSP responder cannot answer.
	OCSPOld Type = "ocsp.old"

	// HSMMember is sent when an HSM, or a key in it, is unavailable.
	HSMMember Type = "hsm.member-down"

	// LedgerAlarm is sent when there are signs of tampering or damage. Investigate this event immediately.
	LedgerAlarm Type = "ledger.alarm"

	// BackupOld is sent when backups are failing or out of date.
	BackupOld Type = "backup.old"

	// ServiceAccountExpiring is sent when the credential of a service account is about to expire.
	ServiceAccountExpiring Type = "machine.expiring"

	// IssuanceStopped is sent when clients cannot get certificates.
	IssuanceStopped Type = "issuance.stopped"

	// IssuerShortening is sent when new certificates get a shorter lifetime because their CA expires.
	IssuerShortening Type = "issuer.shortening"

	// IssuerExpiring is sent when a CA certificate is about to expire.
	IssuerExpiring Type = "issuer.expiring"

	// SuccessorDue is sent when a CA needs a successor.
	SuccessorDue Type = "issuer.successor-due"

	// KeyStopped is sent when a key can no longer be used.
	KeyStopped Type = "key.stopped"

	// KeyExpiring is sent when a key needs a new certificate or a new version.
	KeyExpiring Type = "key.certificate-expiring"

	// BackupIncomplete is sent when something could not be restored from the backups.
	BackupIncomplete Type = "backup.incomplete"

	// ServerProblem is sent when a node needs an administrator's attention.
	ServerProblem Type = "server.problem"

	// ServiceAccountStopped is sent when a service account has lost its access.
	ServiceAccountStopped Type = "machine.stopped"

	// EndpointBroken is sent when a monitored TLS endpoint has a problem.
	EndpointBroken Type = "endpoint.broken"

	// JobFailed is sent when the server has given up on sending a notification or uploading a CRL.
	JobFailed Type = "job.failed"

	// Decided is sent when a signing request that needed approval has ended. `data.request` has its `state` and the `url` of the
	// signature. Its `artefact` is the SHA-256 of the file, as stated by the requester. A release has the number `signatures` instead,
	// and the state `done` means that the signatures can be collected. A target gets this event only if it asks for it.
	Decided Type = "signing.decided"

	// Test is sent when you run `chancery notices test`.
	Test Type = "test"
)

// Subscribable are the events that a target can ask for.
var Subscribable = []Type{
	Issued, Expiring, Overdue, Expired, CRLOld, OCSPOld, BackupOld, HSMMember, LedgerAlarm, JobFailed, Decided, ServiceAccountExpiring,
	IssuanceStopped, IssuerShortening, IssuerExpiring, KeyStopped, KeyExpiring, BackupIncomplete, ServerProblem, SuccessorDue,
	ServiceAccountStopped, EndpointBroken,
}

// OnDemand are the events that a target gets only if it asks for them.
var OnDemand = []Type{Issued, Decided}
