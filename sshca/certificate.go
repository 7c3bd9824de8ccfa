package sshca

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/internal/refusal"
	"chancery/sshca/sshapi"
)

// Serial is the number of a certificate. OpenSSH writes it in decimal.
type Serial uint64

func (s Serial) String() string { return strconv.FormatUint(uint64(s), 10) }

// ParseSerial reads a serial, also in Vault's hex after 0x. Errors: *refusal.Error.
func ParseSerial(text string) (Serial, error) {
	digits, base := strings.TrimSpace(text), 10
	if hex, ok := strings.CutPrefix(digits, "0x"); ok {
		digits, base = hex, 16
	}
	n, err := strconv.ParseUint(digits, base, 64)
	if err != nil {
		return 0, refusal.New(refusal.Invalid, "serial", "%q is not a serial in decimal, as ssh-keygen -L and sshd's log show it",
			refusal.Clip(text))
	}
	return Serial(n), nil
}

// Certificate is an SSH certificate that this CA issued.
type Certificate struct {
	*ssh.Certificate
	CA, Role  string
	Issuer    string // the name of the key
	Requester string
	Evidence  string // the record to which its entry commits; see [audit.Evidence]
	Entry     uint64 // its intent

	// The service sets these.
	Revoked *Revocation
	Cut     bool // the version of the key that signed it is no longer published
}

// TypeOf returns the type of a certificate.
func TypeOf(cert *ssh.Certificate) Type {
	if cert.CertType == ssh.HostCert {
		return Host
	}
	return User
}

// Validity returns when a certificate becomes valid and when it expires. A certificate of another CA can be valid forever, which here is
// until the year 9999.
func Validity(cert *ssh.Certificate) (from, until time.Time) {
	const last = 253402300799
	return time.Unix(int64(min(cert.ValidAfter, last)), 0).UTC(), time.Unix(int64(min(cert.ValidBefore, last)), 0).UTC()
}

func validAt(cert *ssh.Certificate, now time.Time) bool {
	from, until := Validity(cert)
	return !now.Before(from) && now.Before(until)
}

// The states of a certificate.
const (
	Good      = "good"
	Revoked   = "revoked"
	Expired   = "expired"
	Untrusted = "untrusted" // see [Certificate.Cut]
)

// State says what has become of a certificate.
func (c Certificate) State(now time.Time) string {
	switch {
	case c.Revoked != nil:
		return Revoked
	case !validAt(c.Certificate, now):
		return Expired
	case c.Cut:
		return Untrusted
	}
	return Good
}

// Resource returns what a role of Chancery must cover to see or revoke the certificate.
func (c Certificate) Resource() rbac.Resource {
	return rbac.Resource{Issuer: c.Issuer, Profile: c.Role}
}

// Shown returns a certificate as the API and exports have it.
func (c Certificate) Shown(now time.Time) sshapi.Certificate {
	out := sshapi.Certificate{
		Serial: Serial(c.Serial).String(), Type: string(TypeOf(c.Certificate)), Principals: c.ValidPrincipals, KeyID: c.KeyId,
		Fingerprint: ssh.FingerprintSHA256(c.Key), State: c.State(now), CA: c.CA, Role: c.Role, Requester: c.Requester,
		Entry: c.Entry, Evidence: c.Evidence, Certificate: sshapi.Line(c.Certificate),
		Extensions: OptionTexts(c.Extensions), CriticalOptions: OptionTexts(c.CriticalOptions),
	}
	out.NotBefore, out.NotAfter = Validity(c.Certificate)
	if c.Revoked != nil {
		out.Revocation = c.Revoked.Shown()
	}
	return out
}

// Shown returns a revocation as the API has it.
func (r Revocation) Shown() *sshapi.Revocation {
	out := &sshapi.Revocation{KeyID: r.KeyID, Key: r.Key, At: r.At, By: r.By, Reason: r.Reason}
	if r.Serial != 0 {
		out.Serial = r.Serial.String()
	}
	return out
}

// KeptAfterEnd is how long a certificate stays in the list, and its revocation in the published one. It is more than a year, so that
// a clock that is wrong by that much drops nothing that matters.
const KeptAfterEnd = 400 * 24 * time.Hour

// PutCertificate commits with the signature, and removes certificates that expired more than [KeptAfterEnd] ago.
type PutCertificate struct{ Certificate }

// RowChange marks the type as audit.RowChange; dbstore applies it.
func (PutCertificate) RowChange() {}

// Query selects certificates. What is zero selects all.
type Query struct {
	Text       string // a serial, a key's fingerprint, or part of a principal, key ID or requester
	Type       Type
	EndsAfter  time.Time
	EndsBefore time.Time // and no later certificate of a host has the same principals
	OverdueAt  time.Time // likewise, and the certificate should be renewed; see [Certificate.OverdueAt]
	Serials    []Serial
	Before     uint64 // an entry
	Limit      int

	Within []rbac.Resource // set by the service; see [admin.Principal.Reach]
}

// Storage reads certificates.
type Storage interface {
	// BySerial returns audit.ErrNotFound if there is none.
	BySerial(ctx context.Context, serial Serial) (Certificate, error)
	// Find lists the newest first.
	Find(ctx context.Context, q Query) ([]Certificate, error)
}

// List returns a page of certificates, without certificates that a principal may not see. next is [Query.Before] of the next page, or 0.
func (s *Service) List(ctx context.Context, by admin.Principal, q Query) (list []Certificate, next uint64, err error) {
	var everything bool
	if q.Within, everything = by.Reach(rbac.ReadCertificates); q.Within == nil && !everything {
		return nil, 0, nil
	}
	return s.page(ctx, q)
}

// page returns a page of the certificates that match a query, without a check of access.
func (s *Service) page(ctx context.Context, q Query) (list []Certificate, next uint64, err error) {
	limit := q.Limit
	q.Limit++
	q.Before = cmp.Or(q.Before, math.MaxInt64)
	if list, err = s.cfg.Storage.Find(ctx, q); err != nil {
		return nil, 0, err
	}

	if len(list) > limit {
		list = list[:limit]
		next = list[limit-1].Entry
	}
	if err := s.addStates(ctx, list); err != nil {
		return nil, 0, err
	}

	return list, next, nil
}

func (s *Service) addStates(ctx context.Context, list []Certificate) error {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return err
	}

	cut := map[string]bool{} // by the fingerprint of the CA's key
	for i, c := range list {
		if list[i].Revoked, err = s.cfg.Revocations.Of(ctx, c.Certificate); err != nil {
			return err
		}

		signer := ssh.FingerprintSHA256(c.SignatureKey)
		if _, known := cut[signer]; !known {
			key, _ := s.ownKey(signer)
			_, inUse := isInUse(set, key)
			cut[signer] = !inUse
		}

		list[i].Cut = cut[signer]
	}

	return nil
}

// Get returns a certificate on which a principal has a permission.
func (s *Service) Get(ctx context.Context, by admin.Principal, needs rbac.Permission, serial Serial) (Certificate, error) {
	c, err := s.cfg.Storage.BySerial(ctx, serial)
	if errors.Is(err, audit.ErrNotFound) || err == nil && !by.May(needs, c.Resource()) {
		return Certificate{}, refusal.New(refusal.NotFound, "serial",
			"no SSH certificate %s is listed for you; one from before a recovery or restore is revoked by its file or its key", serial)
	}
	if err != nil {
		return Certificate{}, err
	}
	if _, ours := s.ownKey(ssh.FingerprintSHA256(c.SignatureKey)); !ours || !isSigned(c.Certificate) { // its key may be revoked next
		return Certificate{}, fmt.Errorf("%w: no SSH CA here signed what the row of certificate %s holds", audit.ErrTampered, serial)
	}

	list := []Certificate{c}
	if err := s.addStates(ctx, list); err != nil {
		return Certificate{}, err
	}

	return list[0], nil
}

// OverdueAt returns when a host should long have renewed, which it does halfway: in the last quarter of the certificate's lifetime, and
// within 30 days of its expiry. It is the expiry for users, and for hosts that come and go within a day.
func (c Certificate) OverdueAt() time.Time {
	from, until := Validity(c.Certificate)
	lifetime := until.Sub(from) - backdate
	if c.CertType != ssh.HostCert || lifetime <= 24*time.Hour {
		return until
	}
	return until.Add(-min(lifetime/4, 30*24*time.Hour))
}
