package revocation

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/ca"
	"chancery/internal/refusal"
)

// reasonForCA reads a reason for which the certificate of a CA can be revoked.
func reasonForCA(cause string) (ca.Reason, error) {
	at := slices.IndexFunc(allowedReasons, func(r ca.Reason) bool { return r.String() == cause })
	if at < 0 {
		return 0, refusal.New(refusal.BadReason, "cause", "%q is not a reason code; chancery ca revoke --help lists them",
			refusal.Clip(cause))
	}
	return allowedReasons[at], checkReason(allowedReasons[at], true)
}

// revocableIssuer finds an issuer and the issuer that signed its certificate, or says why that certificate cannot be revoked.
func (rev *Revoker) revocableIssuer(name, cause string) (is, by *ca.Issuer, reason ca.Reason, err error) {
	if is, err = rev.registry.Issuer(name); err != nil {
		return nil, nil, 0, err
	}

	reason, err = reasonForCA(cause)
	switch {
	case err != nil:
		return nil, nil, 0, err
	case is.SignedElsewhere():
		return nil, nil, 0, refusal.New(refusal.NotFound, "name", "the certificate of %s was signed by an external CA; ask that CA",
			is.Name())
	case is.IsTop():
		return nil, nil, 0, refusal.New(refusal.NotFound, "name",
			"%s is a root, which nobody can revoke (RFC 5280 §6.1); remove it from the trust stores", is.Name())
	case is.Revoked():
		return nil, nil, 0, refusal.New(refusal.AlreadyRevoked, "name", "issuer %s is already revoked", is.Name())
	}

	if by, err = rev.registry.Issuer(is.Parent()); err != nil {
		return nil, nil, 0, err
	}
	if rev.checkPublishable(by) != nil {
		return nil, nil, 0, refusal.New(refusal.WrongState, "name",
			"no CRL could show it, because the key of %s was lost with its HSMs. Replace the CA: chancery ca rotate %s --compromised",
			by.Name(), is.Name())
	}

	return is, by, reason, nil
}

// MayRevokeIssuer reports why [Revoker.RevokeIssuer] would refuse, apart from the grant.
func (rev *Revoker) MayRevokeIssuer(ctx context.Context, name, cause string) error {
	elsewhere, err := ca.IsSubordinate(ctx, rev.cfg.Storage.Issuers, name)
	if err != nil {
		return err
	}
	if elsewhere {
		return refusal.New(refusal.BadProfile, "serials", "the key of %s is elsewhere; name its certificates by their serials", name)
	}
	_, _, _, err = rev.revocableIssuer(name, cause)
	return err
}

// RevokeIssuer revokes the certificate of an issuer, for a CRLReason (RFC 5280 §5.3.1). From then on the issuer signs only the
// CRLs for what it has issued. The grant must allow quorum.RevokeIssuerAct, and is spent after all checks.
func (rev *Revoker) RevokeIssuer(ctx context.Context, g *admin.Grant, name, cause string) error {
	is, by, reason, err := rev.revocableIssuer(name, cause)
	if err != nil {
		return err
	}

	if err := g.Spend(quorum.RevokeIssuerAct(name, cause)); err != nil {
		return fmt.Errorf("revoking issuer %s: %w", name, err)
	}

	err = rev.revokeCACertificate(ctx, g, by, is.Certificate(), reason)
	if errors.Is(err, ca.ErrAlreadyRevoked) {
		return refusal.New(refusal.AlreadyRevoked, "name", "issuer %s is already revoked", name)
	}
	if err != nil {
		return err
	}

	return rev.requestCRL(by)
}

// revokeCACertificate records the officers' revocation of a CA's certificate, which the issuer by has signed.
func (rev *Revoker) revokeCACertificate(ctx context.Context, g *admin.Grant, by *ca.Issuer, cert *x509.Certificate, why ca.Reason) error {
	w := pendingRevocation{is: by, serial: cert.SerialNumber.Bytes(), reason: why, requester: "officers", grant: g.Hash()}
	stored, err := rev.cfg.Storage.Certificates.Certificate(ctx, by.SPKI(), w.serial)
	if err == nil {
		return rev.revokeStored(ctx, w, stored)
	}
	if !errors.Is(err, audit.ErrNotFound) {
		return fmt.Errorf("reading certificate %x: %w", w.serial, err)
	}

	// The certificate was issued before a restore or an adoption.
	if err := rev.revokeWithoutRow(ctx, w, cert); err != nil {
		return err
	}
	rev.registry.MarkRevoked(by, w.serial)
	return nil
}

// RevokeSubordinate revokes certificates of a CA whose key is elsewhere. The grant must allow one act for each.
func (rev *Revoker) RevokeSubordinate(ctx context.Context, g *admin.Grant, r admin.RevokeIssuerParameters) error {
	reason, err := reasonForCA(r.Cause)
	if err != nil {
		return err
	}

	all, err := rev.registry.Subordinates(ctx)
	if err != nil {
		return err
	}

	// All serials are checked before the first act is spent, so that one wrong serial does not leave the request half done.
	var chosen []ca.Subordinate
	var parents []*ca.Issuer
	for n, serial := range r.Serials {
		at := slices.IndexFunc(all, func(s ca.Subordinate) bool { return s.Name == r.Name && s.Serial() == serial })
		if at < 0 {
			return refusal.New(refusal.NotFound, "serials", "CA %s has no certificate %s; chancery ca show lists them",
				refusal.Clip(r.Name), refusal.Clip(serial))
		}

		by, err := rev.registry.Issuer(all[at].Parent)
		if err != nil {
			return err
		}
		if all[at].Revoked != nil || slices.Contains(r.Serials[:n], serial) {
			return rev.alreadyRevoked(by, serial)
		}

		chosen = append(chosen, all[at])
		parents = append(parents, by)
	}

	acts := r.Acts()
	var unpublished error
	for n, s := range chosen {
		if err := g.Spend(acts[n]); err != nil {
			return fmt.Errorf("revoking CA %s: %w", r.Name, err)
		}

		if err := rev.revokeCACertificate(ctx, g, parents[n], s.Cert, reason); err != nil {
			return fmt.Errorf("revoking CA %s: %w", r.Name, err)
		}
		unpublished = cmp.Or(rev.requestCRL(parents[n]), unpublished)
	}

	return unpublished
}
