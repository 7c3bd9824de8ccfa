package sshca

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/credential"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca/sshapi"
)

// provisioner returns the name that the invitations of a role have: ssh:CA/ROLE.
func (r *Role) provisioner() string { return devices.SSHPrefix + r.Signer.CA.Name + "/" + r.Name }

// lineage returns the key ID of an invited host. Renewals keep it, so one line of the revocation list covers them all. No requester
// begins like it, so no other certificate has such an ID.
func (r *Role) lineage(invitation string) string { return r.provisioner() + "/" + invitation }

func isLineage(cert *ssh.Certificate) bool {
	return cert.CertType == ssh.HostCert && strings.HasPrefix(cert.KeyId, devices.SSHPrefix)
}

// hostRole returns the role that a provisioner or a lineage names.
func (s *Service) hostRole(ctx context.Context, text string) (*Role, error) {
	rest, _ := strings.CutPrefix(text, devices.SSHPrefix)
	parts := strings.Split(rest, "/")
	all, err := s.CAs(ctx)
	if err != nil {
		return nil, err
	}

	for _, c := range all {
		if len(parts) > 1 && c.Name == parts[0] && c.Hosts != nil && c.Hosts.Roles[parts[1]] != nil {
			return c.Hosts.Roles[parts[1]], nil
		}
	}

	return nil, refusal.New(refusal.Denied, "", "the SSH CA or role of this host is no longer in force; enrol it with a new invitation")
}

// InvitationResource returns what a role of Chancery must cover for the invitations of a provisioner. If the provisioner is gone, only an
// unlimited role does.
func (s *Service) InvitationResource(ctx context.Context, provisioner string) rbac.Resource {
	r, err := s.hostRole(ctx, provisioner)
	if err != nil {
		return rbac.Resource{}
	}
	return r.Resource()
}

// Invite creates the one-time password with which a host gets a certificate for some names.
func (s *Service) Invite(
	ctx context.Context, by admin.Principal, signer *Signer, role string, hosts []string, lifetime time.Duration,
) (devices.Invited, error) {
	admit := func(r *Role) error {
		if on := r.Resource(); !by.May(rbac.IssueCertificates, on) {
			return refusal.New(refusal.NotAllowed, "", "%s lacks the role %s for issuer %s and profile %s",
				by.Requester(), rbac.RegistrationOfficer, on.Issuer, on.Profile)
		}
		return nil
	}

	r, names, err := signer.choose(role, admit, func(r *Role) ([]string, error) { return r.evaluate(hosts, nil) })
	if err != nil {
		return devices.Invited{}, err
	}
	if _, err := s.signingKey(ctx, signer); err != nil {
		return devices.Invited{}, err
	}

	return s.cfg.Invitations.Create(ctx, r.provisioner(), names, by, lifetime)
}

// Enrol certifies the key of a host that has the password of an invitation. A host that has lost the answer and asks again gets the
// same certificate.
func (s *Service) Enrol(ctx context.Context, address, password string, key ssh.PublicKey) (Certificate, error) {
	issued, err := s.enrol(ctx, address, password, key)
	if err != nil {
		return s.repeat(ctx, key, err)
	}
	return issued, nil
}

// repeat returns the certificate that a used invitation gave for this very key, if that is still good. Otherwise it returns refused.
func (s *Service) repeat(ctx context.Context, key ssh.PublicKey, refused error) (Certificate, error) {
	i, ok, err := s.cfg.Invitations.RecentlyUsed(ctx, refused)
	if err != nil {
		return Certificate{}, err
	}
	if !ok || !i.IsForSSH() {
		return Certificate{}, refused
	}

	serial, err := ParseSerial(i.Serial)
	if err != nil {
		return Certificate{}, err
	}
	issued, err := s.cfg.Storage.BySerial(ctx, serial)
	if err != nil {
		return Certificate{}, fmt.Errorf("reading the certificate of invitation %s: %w", i.ID, err)
	}

	list := []Certificate{issued}
	if err := s.addStates(ctx, list); err != nil {
		return Certificate{}, err
	}

	sameKey := bytes.Equal(issued.Key.Marshal(), key.Marshal())
	if !sameKey || list[0].State(s.cfg.Now()) != Good {
		return Certificate{}, refused
	}
	return list[0], nil
}

func (s *Service) enrol(ctx context.Context, address, password string, key ssh.PublicKey) (Certificate, error) {
	i, err := s.cfg.Invitations.Lookup(ctx, password)
	if err != nil {
		return Certificate{}, err
	}
	if !i.IsForSSH() {
		return Certificate{}, refusal.New(refusal.Denied, "", "invitation %s is for EST or SCEP; run chancery ssh invite", i.ID)
	}

	r, err := s.hostRole(ctx, i.Provisioner)
	if err != nil {
		return Certificate{}, err
	}
	if err := s.cfg.Invitations.CheckSameTenure(ctx, i, PolicyKind, r.Signer.CA.Name); err != nil {
		return Certificate{}, err
	}

	names, err := r.evaluate(i.Names, nil)
	if err != nil {
		return Certificate{}, err
	}

	done, err := s.cfg.Invitations.Reserve(i.ID)
	if err != nil {
		return Certificate{}, err
	}
	defer done()

	issued, err := s.issue(ctx, r, Order{Key: key, Principals: names}, entitlement{
		requester: r.provisioner() + "/" + string(devices.ByInvitation), address: address, proof: i.Proof(), lineage: r.lineage(i.ID),
		spend: func(serial Serial) audit.RowChange {
			return devices.EndInvitation{ID: i.ID, At: s.cfg.Now(), Serial: serial.String()}
		},
	})
	if errors.Is(err, audit.ErrConflict) {
		return Certificate{}, devices.JustUsed(i.ID)
	}

	return issued, err
}

// proofAge is how far the time of a renewal's proof may be from ours. It is as long as certificates are backdated.
const proofAge = backdate

// Renewal is a host's request for its next certificate.
type Renewal struct {
	Old   *ssh.Certificate
	At    time.Time
	Proof *ssh.Signature // of [sshapi.RenewalMessage]
	IfDue bool           // only once half of its time has passed, or another version of the CA's key signs
}

// NotDueError means that a certificate is in order, and need not be renewed before a time.
type NotDueError struct{ Until time.Time }

func (e NotDueError) Error() string { return "not due before " + e.Until.Format(time.RFC3339) }

// Renew gives an invited host another certificate for the same key and names, if its role still allows them.
func (s *Service) Renew(ctx context.Context, address string, asked Renewal) (Certificate, error) {
	old := asked.Old
	deny := func(format string, args ...any) (Certificate, error) {
		return Certificate{}, refusal.New(refusal.Denied, "", format, args...)
	}
	if !isLineage(old) {
		return deny("only the certificate of an invited host renews itself; request the next certificate in the same way as this one")
	}
	r, err := s.hostRole(ctx, old.KeyId)
	if err != nil {
		return Certificate{}, err
	}
	trusted, err := s.Trusted(ctx, r.Signer)
	if err != nil {
		return Certificate{}, err
	}
	signs := func(key ssh.PublicKey) bool { return bytes.Equal(key.Marshal(), old.SignatureKey.Marshal()) }
	if !slices.ContainsFunc(trusted, signs) || !isSigned(old) {
		return deny("no key of SSH CA %s that is in use signed the certificate; enrol again with a new invitation", r.Signer.CA.Name)
	}
	now := s.cfg.Now()
	host := strings.Join(old.ValidPrincipals, ", ")
	switch {
	case old.Key.Verify(sshapi.RenewalMessage(old, asked.At), asked.Proof) != nil:
		return deny("the request of %s is not signed by the key of its certificate", host)
	case now.Sub(asked.At).Abs() > proofAge:
		return deny("the clock of %s differs from the CA's by more than 5 minutes", host)
	case !validAt(old, now):
		return deny("the certificate of %s is not valid now; enrol again with a new invitation", host)
	case !r.Renews():
		return deny("role %s has renewal off; enrol %s again with a new invitation", r.Name, host)
	}
	if err := s.checkNotRevoked(ctx, old); err != nil {
		return Certificate{}, err
	}
	if err := s.checkNotBlocked(ctx, old.Key); err != nil {
		return Certificate{}, err
	}
	names, err := r.evaluate(old.ValidPrincipals, nil)
	if err != nil {
		return Certificate{}, err
	}
	current, err := s.Current(ctx, r.Signer)
	if err != nil {
		return Certificate{}, err
	}
	from, until := Validity(old)
	if half := until.Add(-until.Sub(from) / 2); asked.IfDue && now.Before(half) && signs(current) {
		return Certificate{}, NotDueError{Until: half}
	}

	origin, err := s.originOfRenewed(ctx, old)
	if err != nil {
		return Certificate{}, err
	}
	undo, ok := s.renewals.Take(old.KeyId, credential.RenewalsPerHour, time.Now())
	if !ok {
		return Certificate{}, refusal.New(refusal.QuotaSpent, "", "%s has renewed %d times within an hour; try again later",
			host, credential.RenewalsPerHour)
	}

	issued, err := s.issue(ctx, r, Order{Key: old.Key, Principals: names}, entitlement{
		requester: r.provisioner() + "/" + string(devices.ByRenewal), address: address, lineage: old.KeyId,
		proof: credential.RenewalProof(Serial(old.Serial).String()), facts: origin.Facts(),
	})
	if err != nil {
		undo()
	}
	return issued, err
}

// originOfRenewed returns the origin of a certificate that a host presents. After a recovery it may be missing from the list.
func (s *Service) originOfRenewed(ctx context.Context, old *ssh.Certificate) (credential.Origin, error) {
	serial := Serial(old.Serial).String()
	link, err := s.link(ctx, serial)
	if errors.Is(err, audit.ErrNotFound) {
		return credential.Origin{Requester: credential.UnknownRequester, Serial: serial}, nil
	}
	if err != nil {
		return credential.Origin{}, err
	}
	return link.Follow(ctx, s.link)
}

// originOf returns where the line of a certificate began.
func (s *Service) originOf(ctx context.Context, c Certificate) (credential.Origin, error) {
	link, err := linkOf(c)
	if err != nil {
		return credential.Origin{}, err
	}
	return link.Follow(ctx, s.link)
}

func (s *Service) link(ctx context.Context, serial string) (credential.Link, error) {
	number, err := ParseSerial(serial)
	if err != nil {
		return credential.Link{}, err
	}
	c, err := s.cfg.Storage.BySerial(ctx, number)
	if err != nil {
		return credential.Link{}, err
	}
	return linkOf(c)
}

func linkOf(c Certificate) (credential.Link, error) {
	evidence, err := audit.ParseEvidence([]byte(c.Evidence))
	if err != nil {
		return credential.Link{}, fmt.Errorf("reading the evidence of SSH certificate %d: %w", c.Serial, err)
	}
	return credential.Link{Serial: Serial(c.Serial).String(), Requester: c.Requester, Entry: c.Entry, Evidence: evidence}, nil
}

// isSigned reports whether the key that a certificate names as its CA has signed it.
func isSigned(cert *ssh.Certificate) bool {
	return cert.SignatureKey.Verify(unsigned(cert), cert.Signature) == nil
}
