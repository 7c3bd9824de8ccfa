package tables

import (
	"context"

	"chancery/audit/integrity"
	"chancery/ca"
	"chancery/dbstore"
	"chancery/dbstore/acme"
	"chancery/dbstore/certificates"
	"chancery/dbstore/cluster"
	"chancery/dbstore/encryption"
	"chancery/dbstore/history"
	"chancery/dbstore/inventory"
	"chancery/dbstore/invitations"
	"chancery/dbstore/jobs"
	"chancery/dbstore/keyusage"
	"chancery/dbstore/logins"
	"chancery/dbstore/notifications"
	"chancery/dbstore/policies"
	"chancery/dbstore/serviceaccounts"
	"chancery/dbstore/sessions"
	"chancery/dbstore/signing"
	"chancery/dbstore/sshcerts"
	"chancery/dbstore/users"
	"chancery/dbstore/witnesses"
)

// readers makes the readers of the stores, for a database or for one snapshot of it.
type readers struct {
	db    *dbstore.DB
	cache caches
	index *inventory.Index
}

// Users returns the reader of user lists, enrolments, requests and votes.
func (r readers) Users() *users.Reader { return users.NewReader(r.db, r.cache.people) }

// ServiceAccounts returns the reader of service accounts.
func (r readers) ServiceAccounts() *serviceaccounts.Reader {
	return serviceaccounts.NewReader(r.db, r.cache.serviceAccounts)
}

// Policies returns the reader of policies.
func (r readers) Policies() *policies.Reader { return policies.NewReader(r.db) }

// Logins returns the reader of logins at the command line, and of programs' short tokens.
func (r readers) Logins() *logins.Reader { return logins.NewReader(r.db) }

// Sessions returns the console's sessions, which are written through an audit log.
func (r readers) Sessions(ledger sessions.Ledger) *sessions.Store {
	return sessions.NewStore(r.db, ledger)
}

// Cluster returns the reader of keys, HSMs, shares and backups.
func (r readers) Cluster() *cluster.Reader { return cluster.NewReader(r.db) }

// Uses returns the reader of the uses of keys, and of their quotas.
func (r readers) Uses() *keyusage.Reader { return keyusage.NewReader(r.db) }

// CA returns the reader of issuers, certificates, revocations and CRLs.
func (r readers) CA() *certificates.Reader { return certificates.NewReader(r.db, r.cache.certificates) }

// Inventory returns the reader of the inventory, which searches use.
func (r readers) Inventory() *inventory.Reader { return inventory.NewReader(r.db, r.index) }

// History returns the reader of the database together with its archive.
func (r readers) History() *history.Reader { return history.NewReader(r.db, r.ACME()) }

// Jobs returns the reader of background work.
func (r readers) Jobs() *jobs.Reader { return jobs.NewReader(r.db) }

// Notifications returns the reader of troubles and reminders.
func (r readers) Notifications() *notifications.Reader { return notifications.NewReader(r.db) }

// Witnesses returns the reader of cosigned checkpoints.
func (r readers) Witnesses() *witnesses.Reader { return witnesses.NewReader(r.db) }

// Invitations returns the reader of one-time passwords.
func (r readers) Invitations() *invitations.Reader { return invitations.NewReader(r.db) }

// ACME returns the reader of ACME's accounts, orders and authorizations.
func (r readers) ACME() *acme.Reader { return acme.NewReader(r.db, r.cache.acme) }

// Signing returns the reader of signatures of files.
func (r readers) Signing() *signing.Reader { return signing.NewReader(r.db) }

// Encryption returns the reader of tenant keys, and of the uses of encryption keys.
func (r readers) Encryption() *encryption.Reader { return encryption.NewReader(r.db) }

// SSHCertificates returns the reader of SSH certificates.
func (r readers) SSHCertificates() *sshcerts.Reader { return sshcerts.NewReader(r.db) }

// CAStorage returns what package ca reads.
func (r readers) CAStorage() ca.Storage {
	rows := r.CA()
	return ca.Storage{Issuers: rows, Certificates: rows, Keys: rows, CRLs: rows, Chains: rows, Inventory: r.Inventory()}
}

// VerifySource returns the readers that a verification of this database needs.
func (r readers) VerifySource() integrity.Source {
	ledger := ledgerAndCertificates{r.db.Ledger(), r.CA()}
	return integrity.Source{
		Ledger:       ledger,
		Ranges:       ledger,
		Archive:      r.db.Segments(),
		Certificates: r.CA(),
		Revocations:  certificates.Unchecked{Reader: r.CA()},
		Cluster:      r.Cluster(),
		Approvals:    approvals{r.Users(), r.Policies()},
		Uses:         r.Uses(),
	}
}

// ledgerAndCertificates joins two readers, because the verifier also asks of the audit log which rows have no entry.
type ledgerAndCertificates struct {
	dbstore.LedgerReader
	*certificates.Reader
}

// approvals joins the readers of what officers decide.
type approvals struct {
	*users.Reader
	policies *policies.Reader
}

// PolicyRows implements [integrity.ApprovalReader].
func (a approvals) PolicyRows(ctx context.Context, fn func(integrity.PolicyRow) error) error {
	return a.policies.PolicyRows(ctx, fn)
}
