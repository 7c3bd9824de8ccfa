package acme

import (
	"crypto/hmac"

	"chancery/acme"
	"chancery/dbstore/dbkey"
)

// Accounts, orders, authorizations and challenges are too many for protected tables, so each row has two MACs under the database secret.
// Its tag covers what never changes, and its proof covers its state. They are separate so that a writer can compute the next proof from the
// row change alone: a MAC over values that were read back would vouch for whatever somebody had put there.
//
// Contacts, errors and the steps of a validation decide nothing, and are not covered.

// taggedRow is a row with a tag and a proof.
type taggedRow interface {
	TableName() string
	// columns lists what fields scans, for a table with the alias r. The first is the ID.
	// columns must exist in every release, because backups are checked before they are migrated.
	columns() string
	fields() []any
	// stored returns what the database has.
	stored() (id string, tag, proof []byte)
	// tag and proof compute what it should have. A state that gives nothing needs no proof, which is then nil.
	tag(key *dbkey.Key) []byte
	proof(key *dbkey.Key) []byte
}

// isAuthentic reports whether a node wrote a row like this, at some time. Without a key, every row is trusted.
func isAuthentic(key *dbkey.Key, r taggedRow) bool {
	if key == nil {
		return true
	}

	_, _, proof := r.stored()
	needed := r.proof(key)
	proved := needed == nil || hmac.Equal(proof, needed)
	return proved && hasTag(key, r)
}

func hasTag(key *dbkey.Key, r taggedRow) bool {
	_, tag, _ := r.stored()
	return hmac.Equal(tag, r.tag(key))
}

func selectFrom(r taggedRow) string {
	return "SELECT " + r.columns() + " FROM " + r.TableName() + " r "
}

func (*accountRow) columns() string {
	return "r.id, r.provisioner, r.binding, r.grp, r.thumbprint, r.jwk, r.contact, r.status, r.terms_agreed, r.created, r.tag, r.proof"
}

func (r *accountRow) fields() []any {
	return []any{&r.ID, &r.Provisioner, &r.Binding, &r.Grp, &r.Thumbprint, &r.JWK, &r.Contact, &r.Status, &r.TermsAgreed, &r.Created,
		&r.Tag, &r.Proof}
}

func (r *accountRow) stored() (id string, tag, proof []byte) { return r.ID, r.Tag, r.Proof }

func (r *accountRow) tag(key *dbkey.Key) []byte {
	return key.Tag("acme account", r.ID, r.Provisioner, r.Binding, r.Grp, r.TermsAgreed, r.Created)
}

// proof covers the key. The status of an account is taken from the revocations.
func (r *accountRow) proof(key *dbkey.Key) []byte {
	return key.Tag("acme account key", r.ID, r.Thumbprint, string(r.JWK))
}

func (*orderRow) columns() string {
	return "r.id, r.account, r.provisioner, r.status, r.names, r.authzs, r.created, r.expires, r.profile, r.not_before, r.not_after, " +
		"r.replaces, r.csr, r.serial, r.error, r.tag, r.proof"
}

func (r *orderRow) fields() []any {
	return []any{&r.ID, &r.Account, &r.Provisioner, &r.Status, &r.Names, &r.Authzs, &r.Created, &r.Expires, &r.Profile,
		&r.NotBefore, &r.NotAfter, &r.Replaces, &r.CSR, &r.Serial, &r.Error, &r.Tag, &r.Proof}
}

func (r *orderRow) stored() (id string, tag, proof []byte) { return r.ID, r.Tag, r.Proof }

func (r *orderRow) tag(key *dbkey.Key) []byte {
	return key.Tag("acme order", r.ID, r.Account, r.Provisioner, r.Names, r.Authzs, r.Created, r.Expires, r.Profile,
		r.NotBefore, r.NotAfter, r.Replaces)
}

// proof covers the CSR that a resumed order is issued for, and the serial. "Ready" has the proof of "pending", because finalization
// reads the authorizations themselves.
func (r *orderRow) proof(key *dbkey.Key) []byte {
	if r.Status == string(acme.Invalid) {
		return nil
	}
	if r.isOpen() {
		return key.Tag("acme order open", r.ID, r.Serial)
	}
	return key.Tag("acme order state", r.ID, r.Status, r.Serial, string(r.CSR))
}

func (r *orderRow) isOpen() bool {
	return r.Status == string(acme.Pending) || r.Status == string(acme.Ready)
}

func (*authzRow) columns() string {
	return "r.id, r.account, r.name, r.subdomains, r.granted, r.status, r.created, r.expires, r.era, r.tag, r.proof"
}

func (r *authzRow) fields() []any {
	return []any{&r.ID, &r.Account, &r.Name, &r.Subdomains, &r.Granted, &r.Status, &r.Created, &r.Expires, &r.Era, &r.Tag, &r.Proof}
}

func (r *authzRow) stored() (id string, tag, proof []byte) { return r.ID, r.Tag, r.Proof }

func (r *authzRow) tag(key *dbkey.Key) []byte {
	return key.Tag("acme authz", r.ID, r.Account, r.Name, r.Subdomains, r.Granted, r.Created, r.Era)
}

// proof covers a revocation too. Otherwise a client could be told that its authorization has been revoked, and so be kept from deactivating
// it.
func (r *authzRow) proof(key *dbkey.Key) []byte {
	if r.hasEnded() {
		return key.Tag("acme authz end", r.ID, r.Status)
	}
	return key.Tag("acme authz state", r.ID, r.Status, r.Expires)
}

func (r *authzRow) hasEnded() bool {
	return r.Status != string(acme.Pending) && r.Status != string(acme.Valid)
}

func (*challengeRow) columns() string {
	return "r.id, r.authz, r.type, r.token, r.status, r.validated, r.attested, r.tag, r.proof"
}

func (r *challengeRow) fields() []any {
	return []any{&r.ID, &r.Authz, &r.Type, &r.Token, &r.Status, &r.Validated, &r.Attested, &r.Tag, &r.Proof}
}

func (r *challengeRow) stored() (id string, tag, proof []byte) { return r.ID, r.Tag, r.Proof }

func (r *challengeRow) tag(key *dbkey.Key) []byte {
	return key.Tag("acme challenge", r.ID, r.Authz, r.Type, r.Token)
}

// proof covers what becomes the evidence of a certificate.
func (r *challengeRow) proof(key *dbkey.Key) []byte {
	claimsSuccess := r.Status == string(acme.Valid) || r.Validated != 0 || r.Attested != ""
	if !claimsSuccess {
		return nil
	}
	return key.Tag("acme challenge result", r.ID, r.Status, r.Validated, r.Attested)
}
