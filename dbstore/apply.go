package dbstore

import (
	"fmt"

	"chancery/audit"
	"chancery/dbstore/invitations"
	"chancery/dbstore/sshcerts"
	"chancery/dbstore/validcerts"
	"chancery/dbstore/withdrawals"
	"chancery/kms/tenant"
	"chancery/sshca"
)

// Apply implements [audit.Tx]: it dispatches to the writer that handles the projection.
func (t *tx) Apply(p audit.Projection, at *audit.StoredLeaf) error {
	t.applied = append(t.applied, p)
	if ok, err := t.ca().applyCA(p, at); ok {
		return err
	}
	if ok, err := t.ca().applyInventory(p); ok {
		return err
	}
	if ok, err := t.applyOpening(p, at); ok {
		return err
	}
	if ok, err := t.keys().applyKeys(p, at); ok {
		return err
	}
	if ok, err := t.applyRestore(p, at); ok {
		return err
	}
	if ok, err := t.keys().applyBackup(p, at); ok {
		return err
	}
	if ok, err := t.keys().applyShares(p); ok {
		return err
	}
	if ok, err := t.applySigning(p, at); ok {
		return err
	}
	if ok, err := t.admin().applyAdmin(p, at); ok {
		return err
	}
	if ok, err := t.applySessions(p); ok {
		return err
	}
	if ok, err := t.applyLogins(p); ok {
		return err
	}
	if ok, err := t.applyWorkloads(p); ok {
		return err
	}
	if ok, err := t.applyPolicy(p, at); ok {
		return err
	}
	if ok, err := t.acme().applyACME(p); ok {
		return err
	}
	if ok, err := t.applyNotices(p); ok {
		return err
	}
	if ok, err := t.applyJobs(p); ok {
		return err
	}
	if ok, err := t.history().Apply(p, at); ok {
		return err
	}
	if ok, err := (invitations.Writer{Exec: t.exec, CAS: t.cas}).Apply(p, at); ok {
		return err
	}
	if put, ok := p.(sshca.PutCertificate); ok {
		return sshcerts.Put(t.exec, put.Certificate)
	}
	if put, ok := p.(tenant.Put); ok {
		return t.putTenantKey(put)
	}
	return fmt.Errorf("dbstore: no way to store a %T", p)
}

// Invitations returns the reader of devices' one-time passwords.
func Invitations(s *Store) invitations.Reader { return invitations.Reader{Each: s.each} }

// SSHCertificates returns the reader of their list.
func SSHCertificates(s *Store) sshcerts.Reader { return sshcerts.Reader{Each: s.each} }

// Withdrawals returns the reader of revocations by key.
func Withdrawals(s *Store) withdrawals.Reader { return withdrawals.Reader{Each: s.each} }

// ValidCertificates returns the reader of all that are neither expired nor revoked.
func ValidCertificates(s *Store) validcerts.Reader { return validcerts.Reader{Each: s.each} }
