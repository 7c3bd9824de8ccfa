package sshca

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// RevokeSerial revokes a certificate of the list. Revoking an invited host's certificate also revokes all its renewals, earlier and later.
func (s *Service) RevokeSerial(ctx context.Context, by admin.Principal, serial Serial, reason string) (Revocation, error) {
	c, err := s.Get(ctx, by, rbac.RevokeCertificates, serial)
	if err != nil {
		return Revocation{}, err
	}
	return s.revokeCertificate(ctx, by.Requester(), c.Certificate, reason)
}

// RevokeCertificate is [Service.RevokeSerial] also for what a key of the cluster signed and the list does not have.
func (s *Service) RevokeCertificate(ctx context.Context, by admin.Principal, cert *ssh.Certificate, reason string) (Revocation, error) {
	listed, err := s.Get(ctx, by, rbac.RevokeCertificates, Serial(cert.Serial))
	if err != nil && refusal.As(err) == nil {
		return Revocation{}, err
	}
	if err != nil || !bytes.Equal(listed.Marshal(), cert.Marshal()) {
		if err := mayRevokeAnything(by); err != nil {
			return Revocation{}, err
		}
	}
	return s.revokeCertificate(ctx, by.Requester(), cert, reason)
}

func mayRevokeAnything(by admin.Principal) error {
	if !by.May(rbac.RevokeCertificates, rbac.Resource{}) {
		return refusal.New(refusal.NotAllowed, "", "%s needs the role %s without limits for this",
			by.Requester(), rbac.RegistrationOfficer)
	}
	return nil
}

func isOfSSH(k hsmstore.KeyInfo) bool {
	return k.Purpose == audit.PurposeSSHUser || k.Purpose == audit.PurposeSSHHost
}

// ownKey returns the key of an SSH CA in the cluster that has a fingerprint.
func (s *Service) ownKey(fingerprint string) (hsmstore.KeyInfo, bool) {
	return KeyWith(s.cfg.Keys.Keys(), fingerprint)
}

// KeyWith returns the key in keys that belongs to an SSH CA and has a fingerprint.
func KeyWith(keys []hsmstore.KeyInfo, fingerprint string) (hsmstore.KeyInfo, bool) {
	for _, k := range keys {
		if !isOfSSH(k) {
			continue
		}
		if key, err := keyOfSPKI(k.SPKI); err == nil && ssh.FingerprintSHA256(key) == fingerprint {
			return k, true
		}
	}
	return hsmstore.KeyInfo{}, false
}

func (s *Service) revokeCertificate(ctx context.Context, by string, cert *ssh.Certificate, reason string) (Revocation, error) {
	signer, ours := s.ownKey(ssh.FingerprintSHA256(cert.SignatureKey))
	if !ours || !isSigned(cert) {
		return Revocation{}, refusal.New(refusal.NotFound, "certificate", "its signature is not that of an SSH CA here; revoke its key")
	}
	if cert.Serial == 0 {
		return Revocation{}, refusal.New(refusal.Invalid, "certificate", "no list can name the serial 0; revoke the certificate's key")
	}

	r := Revocation{Serial: Serial(cert.Serial), CAs: [][]byte{signer.SPKI}}
	_, r.Ends = Validity(cert)

	if isLineage(cert) {
		r = Revocation{KeyID: cert.KeyId, Ends: s.cfg.Now().Add(MaxLifetime).UTC().Truncate(time.Second)}
		for _, k := range s.cfg.Keys.Keys() { // its renewals may be of other versions, or of a key that the CA had before
			if k.Purpose == audit.PurposeSSHHost && k.SPKI != nil {
				r.CAs = append(r.CAs, k.SPKI)
			}
		}
		slices.SortFunc(r.CAs, bytes.Compare)
	}

	return s.revoke(ctx, by, r, reason)
}

// RevokeKey revokes a public key by its fingerprint, for good: servers refuse it with any certificate or none, and it is blocked for
// X.509 too. The key of a CA takes all its certificates with it, so a crypto officer must have stopped it first.
func (s *Service) RevokeKey(ctx context.Context, by admin.Principal, fingerprint, reason string) (Revocation, error) {
	if err := mayRevokeAnything(by); err != nil {
		return Revocation{}, err
	}
	if _, ok := digestOf(fingerprint); !ok {
		return Revocation{}, refusal.New(refusal.Invalid, "key", "write the fingerprint as ssh-keygen -l does: SHA256: and 43 characters")
	}

	if err := s.checkNotKeyInUse(ctx, fingerprint); err != nil {
		return Revocation{}, err
	}

	return s.revoke(ctx, by.Requester(), Revocation{Key: fingerprint}, reason)
}

// checkNotKeyInUse refuses the fingerprint of a key with which an SSH CA signs.
func (s *Service) checkNotKeyInUse(ctx context.Context, fingerprint string) error {
	k, ours := s.ownKey(fingerprint)
	if !ours || k.State != hsmstore.KeyUsable {
		return nil
	}

	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	if _, inUse := isInUse(set, k); inUse {
		return refusal.New(refusal.WrongState, "key",
			"that is key %s of an SSH CA, and would revoke all its certificates; to do so, disable or retire it first", k.Name)
	}

	return nil
}

// maxReason is in bytes: the 400 characters that the console takes, in any script.
const maxReason = 1600

// revoke records a revocation, or returns the earlier revocation of the same object.
func (s *Service) revoke(ctx context.Context, by string, r Revocation, reason string) (Revocation, error) {
	earlier, err := s.cfg.Revocations.first(ctx, r.index())
	if err != nil {
		return Revocation{}, err
	}
	if earlier != nil {
		return *earlier, nil
	}

	r.At = s.cfg.Now().UTC().Truncate(time.Second)
	r.By = by
	r.Reason = audit.Text(reason, maxReason)
	return r, s.cfg.Revocations.Add(ctx, r)
}

// KRL returns the list of all revocations for OpenSSH. An audit log that is closed gives no list, so that machines keep their lists.
func (s *Service) KRL(ctx context.Context, withExpired bool) ([]byte, error) {
	if err := s.cfg.Ledger.Broken(); err != nil {
		return nil, fmt.Errorf("%w: %w", audit.ErrUnavailable, err)
	}
	if withExpired {
		return s.cfg.Revocations.KRLWithExpired(ctx)
	}
	return s.cfg.Revocations.KRL(ctx, s.cfg.Now())
}
