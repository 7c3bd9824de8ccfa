// Package credential decides whether a certificate or a key still proves anything. Every protocol in which a caller authenticates
// with a key pair asks here, after it has shown that the caller holds the private key. A way of getting a certificate, such as
// ACME, EST or the API, is called a [Protocol].
//
// Anyone who may revoke one certificate of a key can stop that key everywhere, even with a limited role or as an ACME account that
// controls the certificate's names. A revocation for keyCompromise blocks the key and revokes its SSH certificates, and any revocation
// of a client certificate stops the service account that is bound to its key.
//
// Begin with [Checker.Check], which is for certificates of this CA. It works from an allow-list, [allowed]: a certificate that came through
// a new protocol is good for no renewal until that protocol is added there. [Checker.CheckKey] is the part of it that also applies to keys
// which this CA did not certify, such as the keys of ACME accounts and of manufacturers' certificates.
//
// A certificate and its renewals form a line. Each passes on the line's [Origin], so that all that descends from a leaked
// credential can be found.
package credential

import (
	"context"
	"crypto"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/certfile"
	"chancery/internal/ratelimit"
	"chancery/internal/refusal"
)

// Use is what the holder of a certificate wants to do with it.
type Use int

// The uses.
const (
	LogIn       Use = iota + 1 // as the service account that is bound to its key
	RenewByAPI                 // at POST /api/v1/renew
	RenewDevice                // by EST or SCEP
)

// rule says which certificates are good for a use.
type rule struct {
	usages    []x509.ExtKeyUsage // the certificate must have one of these; if nil, any will do
	protocols []Protocol         // its renewal chain must have begun at one of these protocols; if nil, any will do
	misuse    string             // what the holder is told if it has none of the usages
	delegated bool               // the chain lasts only as long as its first requester has allowed, and could allow again
}

// allowed is the list of what a certificate can prove.
var allowed = map[Use]rule{
	// An administrator has bound the key to the account, so it does not matter who asked for the certificate.
	LogIn: {
		usages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		misuse: "it is not a TLS client certificate",
	},

	// A key for signing or mail must not outlive the decision to certify it. Other protocols have rules of their own, such as ACME's
	// challenges or a mount's roles, which a renewal here would evade.
	RenewByAPI: {
		usages:    []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
		protocols: []Protocol{Direct},
		misuse:    "only certificates for TLS servers or clients renew themselves; request a new one",
		delegated: true,
	},

	RenewDevice: {protocols: []Protocol{Device}},
}

// Inventory is the store that the checks read; *ca.Inventory implements it.
type Inventory interface {
	// Certificate and CertificateByDER refuse with a *refusal.Error if there is none.
	Certificate(ctx context.Context, serial string) (*ca.Certificate, error)
	CertificateByDER(ctx context.Context, der []byte) (*ca.Certificate, error)
	// LiveEvidence returns audit.ErrNotFound if none was kept, and ca.ErrEvidenceGone if it was removed.
	LiveEvidence(ctx context.Context, c *ca.Certificate) (audit.Evidence, error)
	// BlockedKey returns audit.ErrNotFound for a key that is not blocked.
	BlockedKey(ctx context.Context, spki [32]byte, key crypto.PublicKey) (*ca.BlockedKey, error)
	// RevokedInChain returns the serial whose revocation has ended the renewal chain with a first certificate, or "".
	RevokedInChain(ctx context.Context, first string) (string, error)
}

// Revocation is a certificate for TLS clients that is on hold, or revoked for another reason than that it was superseded.
type Revocation struct {
	Serial []byte
	Reason ca.Reason
}

// Checker evaluates credentials. A node must have only one, because it counts renewals in memory.
type Checker struct {
	Inventory Inventory
	// Revocations lists the client certificates of a key (SHA-256 of its SPKI) that were revoked since a time, including expired
	// certificates.
	Revocations func(ctx context.Context, spki [32]byte, since time.Time) ([]Revocation, error)
	Creators    admin.Creators // finds the first requester of a renewal chain
	Now         func() time.Time

	renewals ratelimit.Hourly
}

// Proof is a certificate that has passed [Checker.Check].
type Proof struct {
	Record      *ca.Certificate
	Certificate *x509.Certificate

	// These are read only for a renewal.
	Evidence audit.Evidence
	Origin   Origin
}

// Denial says why a credential proves nothing. Its holder has shown the key, and may learn the reason.
type Denial struct {
	Why      string   // a clause about the credential, such as "it is not valid now"
	Serial   string   // of the certificate, if this CA issued it
	Foreign  bool     // this CA did not issue the certificate
	Protocol Protocol // the protocol through which the certificate came, if that is the reason
}

func (d *Denial) Error() string { return d.Why }

// Check decides whether a certificate is good for a use. issuers are the CA certificates by which TLS verified it, if any. All
// are DER. The result is never cached, since a connection can be older than a revocation. It returns a [*Denial], or an error of
// the storage.
func (c *Checker) Check(ctx context.Context, use Use, der []byte, issuers ...[]byte) (*Proof, error) {
	rule, known := allowed[use]
	if !known {
		return nil, fmt.Errorf("checking a certificate for the unknown use %d", use)
	}

	proof, err := c.findRecord(ctx, der)
	if err != nil {
		return nil, err
	}

	err = c.checkRule(ctx, rule, proof, issuers)
	if denied, ok := errors.AsType[*Denial](err); ok {
		denied.Serial = proof.Record.Serial
	}
	if err != nil {
		return nil, err
	}
	return proof, nil
}

// findRecord finds this CA's record of a certificate that was presented.
func (c *Checker) findRecord(ctx context.Context, der []byte) (*Proof, error) {
	record, err := c.Inventory.CertificateByDER(ctx, der)
	if refusal.As(err) != nil {
		return nil, &Denial{Why: "this CA did not issue it", Foreign: true}
	}
	if err != nil {
		return nil, fmt.Errorf("looking for a certificate that was presented: %w", err)
	}

	cert, err := certfile.Parse(der)
	if err != nil {
		return nil, fmt.Errorf("reading certificate %s: %w", record.Serial, err)
	}
	return &Proof{Record: record, Certificate: cert}, nil
}

// checkRule checks a certificate's status, validity, usages and key, and then the protocol through which it came.
func (c *Checker) checkRule(ctx context.Context, rule rule, proof *Proof, issuers [][]byte) error {
	cert := proof.Certificate
	if err := checkStatus(proof.Record); err != nil {
		return err
	}
	if err := c.checkIssuers(ctx, issuers); err != nil {
		return err
	}

	now := c.Now()
	if now.Before(cert.NotBefore) || now.After(cert.NotAfter) {
		return &Denial{Why: "it is not valid now"}
	}
	if cert.IsCA {
		return &Denial{Why: "it is the certificate of a CA"}
	}

	hasUsage := func(usage x509.ExtKeyUsage) bool { return slices.Contains(cert.ExtKeyUsage, usage) }
	if rule.usages != nil && !slices.ContainsFunc(rule.usages, hasUsage) {
		return &Denial{Why: rule.misuse}
	}

	if err := c.CheckKey(ctx, sha256.Sum256(cert.RawSubjectPublicKeyInfo), cert.PublicKey); err != nil {
		return err
	}

	// The protocol comes last, because only a renewal needs it, and finding it means reading evidence and audit log entries.
	if rule.protocols == nil {
		return nil
	}
	if err := c.checkProtocol(ctx, rule.protocols, proof); err != nil {
		return err
	}
	if err := c.checkChain(ctx, proof.Origin); err != nil {
		return err
	}

	if !rule.delegated {
		return nil
	}
	if err := checkEnd(proof.Record, proof.Origin); err != nil {
		return err
	}
	return checkRequester(ctx, c.Creators, proof.Record, proof.Origin)
}

// checkStatus refuses a certificate unless this CA knows that it is good. Not being listed as revoked is not enough.
func checkStatus(record *ca.Certificate) error {
	if record.Revoked != nil && record.Revoked.Reason == ca.CertificateHold && !record.Cut {
		return &Denial{Why: "it is on hold, and counts as revoked until it is released"}
	}
	if record.Revoked != nil || record.Cut {
		return &Denial{Why: "it or its issuer is revoked"}
	}
	if record.Predecessor {
		return &Denial{Why: "this CA has no record of issuing it, which a recovery or restore may have lost"}
	}
	return nil
}

// checkIssuers refuses a path through a revoked CA certificate. That can be a cross-certificate, of which the end entity's record
// knows nothing.
func (c *Checker) checkIssuers(ctx context.Context, issuers [][]byte) error {
	for _, der := range issuers {
		record, err := c.Inventory.CertificateByDER(ctx, der)

		// A root, or an issuer that a restore took over, has no record here.
		if refusal.As(err) != nil {
			continue
		}
		if err != nil {
			return fmt.Errorf("looking for an issuer of a certificate that was presented: %w", err)
		}
		if err := checkStatus(record); err != nil {
			return err
		}
	}

	return nil
}

// checkProtocol completes a proof with its evidence and origin, and refuses it unless it came through one of the given protocols.
func (c *Checker) checkProtocol(ctx context.Context, protocols []Protocol, proof *Proof) (err error) {
	// A certificate that never had evidence counts as a direct request. So a certificate whose evidence was removed must be refused, or
	// deleting a row would change its protocol.
	proof.Evidence, err = c.evidenceOf(ctx, proof.Record)
	if errors.Is(err, ca.ErrEvidenceGone) {
		return &Denial{Why: "its evidence is gone from the database; request a new one"}
	}
	if err != nil {
		return err
	}

	proof.Origin, err = c.traceOrigin(ctx, proof.Record, proof.Evidence)
	if err != nil {
		return err
	}

	protocol := protocolOf(proof.Record.Requester, proof.Evidence, proof.Origin)
	if !slices.Contains(protocols, protocol) {
		return &Denial{Why: string(protocol), Protocol: protocol}
	}
	return nil
}

// evidenceOf returns the evidence of a certificate, or nil if its issuance kept none.
func (c *Checker) evidenceOf(ctx context.Context, record *ca.Certificate) (audit.Evidence, error) {
	evidence, err := c.Inventory.LiveEvidence(ctx, record)
	if errors.Is(err, audit.ErrNotFound) && !errors.Is(err, ca.ErrEvidenceGone) {
		return nil, nil
	}
	return evidence, err
}

// CheckKey refuses a key that is blocked: anyone who stole it holds it too. spki is the SHA-256 of its SubjectPublicKeyInfo. Errors: as for
// [Checker.Check].
func (c *Checker) CheckKey(ctx context.Context, spki [32]byte, key crypto.PublicKey) error {
	blocked, err := c.Inventory.BlockedKey(ctx, spki, key)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return &Denial{Why: fmt.Sprintf("its key has been blocked since %s (%s)", blocked.At.UTC().Format(time.RFC3339), blocked.Reason)}
}

// CheckAccountKey decides whether the key of a service account, created at a time, still gives access. The account is bound to the key, and
// its holder can have any number of certificates for that key. So revoking one client certificate ends the access of all, unless it was
// only superseded. Errors: as for [Checker.Check].
func (c *Checker) CheckAccountKey(ctx context.Context, spki [32]byte, created time.Time) error {
	if err := c.CheckKey(ctx, spki, nil); err != nil {
		return err
	}

	revocations, err := c.Revocations(ctx, spki, created)
	if err != nil {
		return fmt.Errorf("looking for revoked certificates of a service account's key: %w", err)
	}

	if len(revocations) == 0 {
		return nil
	}

	w := revocations[0]
	if w.Reason == ca.CertificateHold {
		return &Denial{Why: fmt.Sprintf("client certificate %x has the same key, and is on hold", w.Serial)}
	}
	return &Denial{Why: fmt.Sprintf("client certificate %x has the same key, and is revoked (%s)", w.Serial, w.Reason)}
}

// Confirm checks the status of a renewed certificate and its chain again, once its successor is recorded. A renewal can wait for an HSM
// while an administrator revokes the chain. If this succeeds, the revocation's search finds the successor. If it fails, the successor must
// not be delivered. Errors: *refusal.Error, and errors from the storage.
func (c *Checker) Confirm(ctx context.Context, proof *Proof) error {
	record, err := c.Inventory.CertificateByDER(ctx, proof.Certificate.Raw)
	if err != nil {
		return fmt.Errorf("reading certificate %s after its renewal: %w", proof.Record.Serial, err)
	}

	err = checkStatus(record)
	if err == nil {
		err = c.checkChain(ctx, proof.Origin)
	}
	if _, denied := errors.AsType[*Denial](err); denied {
		return refusal.New(refusal.Denied, "", "certificate %s was revoked during its renewal", record.Serial)
	}
	return err
}

// RenewalsPerHour bounds what the certificates of one line can make a node sign and store. It also keeps a thief from renewing faster
// than an administrator revokes.
const RenewalsPerHour = 30

// CountRenewal counts a renewal against the limit of its line. Call undo if no certificate comes of it, so that a client that retries
// during an outage is not locked out afterwards. Errors: *refusal.Error.
func (c *Checker) CountRenewal(proof *Proof) (undo func(), err error) {
	// Clients renew after a half or two thirds of a lifetime, which for the shortest ones is more often than the limit.
	lifetime := max(proof.Record.NotAfter.Sub(proof.Record.NotBefore), time.Minute)
	limit := max(RenewalsPerHour, int(4*time.Hour/lifetime))

	undo, ok := c.renewals.Take(proof.Origin.Serial, limit, c.Now())
	if !ok {
		return nil, refusal.New(refusal.QuotaSpent, "", "certificate %s and its renewals have renewed %d times within an hour; "+
			"try again later", proof.Origin.Serial, limit)
	}
	return undo, nil
}

// MayLogIn reports whether the certificate with which a program has logged in would still let it in.
func (c *Checker) MayLogIn(ctx context.Context, der []byte) (bool, error) {
	_, err := c.Check(ctx, LogIn, der)
	if _, denied := errors.AsType[*Denial](err); denied {
		return false, nil
	}
	return err == nil, err
}
