package fakeprograms

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"math"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/enrol/devices"
	"chancery/internal/refusal"
	"chancery/sshca"
	"chancery/sshca/krl"
	"chancery/sshca/sshapi"
)

// SSH has one CA, with a certificate of a user, one of a host, and a revoked one.
type SSH struct {
	None    bool                // it has nothing
	Revoked *[]sshca.Revocation // if set, what it is asked to revoke is added
}

// SSHSerial is that of the user's certificate. The others follow it.
const SSHSerial sshca.Serial = 5000000000000000001

var (
	sshPolicies = policy.NewSet(policy.Document{
		Kind: sshca.PolicyKind, Name: sshca.DefaultName, Leaf: 4,
		JSON: []byte(`{"users": {"roles": {"default": {"requesters": ["officer:*"], "principals": ["{user}"]}}},
			"hosts": {"roles": {"default": {"principals": ["dns:**.net.example"]}}}}`),
	})
	sshKey, _ = ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))) // the kind is known
	sshBegin  = time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC)
)

// SSHCertificates lists the three, newest first.
func SSHCertificates() (all []sshca.Certificate) {
	for i, principal := range []string{"ada", "web1.net.example", "bob"} {
		c := sshca.Certificate{CA: sshca.DefaultName, Role: sshca.DefaultName, Issuer: "ssh-user", Requester: "officer:" + principal,
			Entry:    uint64(9 - i),
			Evidence: "chancery/evidence/v1\nssh default\nrole default\nproof credential officer\n"}

		c.Certificate = &ssh.Certificate{
			Key: sshKey.PublicKey(), Serial: uint64(SSHSerial) + uint64(i), CertType: ssh.UserCert, KeyId: c.Requester,
			ValidPrincipals: []string{principal},
			ValidAfter:      uint64(sshBegin.Unix()), ValidBefore: uint64(sshBegin.AddDate(79, 0, 0).Unix()),
		}

		switch i {
		case 1:
			c.CertType = ssh.HostCert
			c.Issuer = "ssh-host"
			c.Requester = "ssh:default/default/invitation"
			c.KeyId = "ssh:default/default/00112233445566af"
		case 2:
			c.Revoked = &sshca.Revocation{Serial: sshca.Serial(c.Serial), At: sshBegin, By: "officer:ada", Reason: "<b>left\u202e"}
		}

		if err := c.SignCert(rand.Reader, sshKey); err != nil {
			panic(err)
		}
		all = append(all, c)
	}

	return all
}

// CAs lists the one.
func (s SSH) CAs(context.Context) ([]*sshca.CA, error) {
	if s.None {
		return nil, nil
	}
	return sshca.CAsOf(sshPolicies, false), nil
}

// Find knows the default one.
func (s SSH) Find(_ context.Context, name string) (*sshca.CA, error) {
	if s.None || name != "" && name != sshca.DefaultName {
		return nil, refusal.New(refusal.NotFound, "ca", "SSH CA %q does not exist; chancery ssh roles lists them", name)
	}
	return sshca.CAsOf(sshPolicies, false)[0], nil
}

// Signer is as the real one.
func (s SSH) Signer(ctx context.Context, name string, t sshca.Type) (*sshca.Signer, error) {
	c, err := s.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	return c.Signer(t), nil
}

// TrustLines has one key.
func (SSH) TrustLines(_ context.Context, signer *sshca.Signer) ([]string, error) {
	if signer.Type == sshca.Host {
		return []string{"@cert-authority *.net.example " + sshapi.Line(sshKey.PublicKey())}, nil
	}
	return []string{sshapi.Line(sshKey.PublicKey())}, nil
}

// KRL is empty.
func (SSH) KRL(context.Context, bool) ([]byte, error) { return new(krl.List).Marshal(0), nil }

// Import finds nothing new in a list.
func (SSH) Import(_ context.Context, by admin.Principal, _ *krl.List, _ string) ([]sshca.Revocation, error) {
	return nil, lacksRole(by, rbac.RevokeCertificates, rbac.Resource{})
}

func lacksRole(by admin.Principal, needs rbac.Permission, on rbac.Resource) error {
	if !by.May(needs, on) {
		return refusal.New(refusal.NotAllowed, "", "%s lacks the role", by.Requester())
	}
	return nil
}

// Sign checks the role, and returns the user's certificate.
func (SSH) Sign(_ context.Context, c sshca.Caller, signer *sshca.Signer, _ sshca.Order) (sshca.Certificate, error) {
	return SSHCertificates()[0], lacksRole(c.Principal, rbac.EnrolCertificates, signer.SortedRoles()[0].Resource())
}

// Invite checks the role, and that there are names.
func (SSH) Invite(
	_ context.Context, by admin.Principal, signer *sshca.Signer, _ string, hosts []string, _ time.Duration,
) (devices.Invited, error) {
	if err := lacksRole(by, rbac.IssueCertificates, signer.SortedRoles()[0].Resource()); err != nil {
		return devices.Invited{}, err
	}
	if len(hosts) == 0 {
		return devices.Invited{}, refusal.New(refusal.BadName, "principals",
			"name 1 to %d principals; role %s allows %s", 32, "default", "dns:**.net.example")
	}
	i := invitation("00112233445566af", 10, hosts...)
	i.Provisioner = "ssh:default/default"
	return devices.Invited{Invitation: i, Secret: Password}, nil
}

// Enrol checks the password, and returns the host's certificate.
func (SSH) Enrol(_ context.Context, _, password string, _ ssh.PublicKey) (sshca.Certificate, error) {
	if password != Password {
		return sshca.Certificate{}, refusal.New(refusal.Denied, "", "the password is not that of an invitation")
	}
	return SSHCertificates()[1], nil
}

// Renew returns the host's certificate.
func (SSH) Renew(context.Context, string, sshca.Renewal) (sshca.Certificate, error) {
	return SSHCertificates()[1], nil
}

// Report keeps nothing.
func (SSH) Report(_ context.Context, _ workload.Refusal, err error) error { return err }

// List selects by role, type, end and text.
func (s SSH) List(_ context.Context, by admin.Principal, q sshca.Query) (list []sshca.Certificate, next uint64, _ error) {
	list = slices.DeleteFunc(SSHCertificates(), func(c sshca.Certificate) bool {
		return s.None || !by.May(rbac.ReadCertificates, c.Resource()) || !selects(q, c)
	})
	if len(list) > q.Limit {
		return list[:q.Limit], list[q.Limit-1].Entry, nil
	}
	return list, 0, nil
}

func selects(q sshca.Query, c sshca.Certificate) bool {
	_, end := sshca.Validity(c.Certificate)
	named := strings.Contains(c.ValidPrincipals[0], q.Text) || q.Text == sshca.Serial(c.Serial).String() ||
		q.Text == ssh.FingerprintSHA256(c.Key)
	ends := end.After(q.EndsAfter) && (q.EndsBefore.IsZero() || !end.After(q.EndsBefore))
	return named && ends && c.Entry < cmp.Or(q.Before, math.MaxInt64) && (q.Type == "" || q.Type == sshca.TypeOf(c.Certificate))
}

// Get finds one of the three.
func (s SSH) Get(_ context.Context, by admin.Principal, needs rbac.Permission, serial sshca.Serial) (sshca.Certificate, error) {
	for _, c := range SSHCertificates() {
		if !s.None && c.Serial == uint64(serial) && by.May(needs, c.Resource()) {
			return c, nil
		}
	}
	return sshca.Certificate{}, refusal.New(refusal.NotFound, "serial", "no SSH certificate %s is listed for you", serial)
}

// RevokeSerial changes nothing.
func (s SSH) RevokeSerial(ctx context.Context, by admin.Principal, serial sshca.Serial, reason string) (sshca.Revocation, error) {
	_, err := s.Get(ctx, by, rbac.RevokeCertificates, serial)
	return s.note(sshca.Revocation{Serial: serial, At: sshBegin, By: by.Requester(), Reason: reason}, err)
}

func (s SSH) note(r sshca.Revocation, err error) (sshca.Revocation, error) {
	if err == nil && s.Revoked != nil {
		*s.Revoked = append(*s.Revoked, r)
	}
	return r, err
}

// RevokeCertificate changes nothing.
func (s SSH) RevokeCertificate(ctx context.Context, by admin.Principal, cert *ssh.Certificate, reason string) (sshca.Revocation, error) {
	return s.RevokeSerial(ctx, by, sshca.Serial(cert.Serial), reason)
}

// RevokeKey changes nothing.
func (s SSH) RevokeKey(_ context.Context, by admin.Principal, fingerprint, reason string) (sshca.Revocation, error) {
	r := sshca.Revocation{Key: fingerprint, At: sshBegin, By: by.Requester(), Reason: reason}
	return s.note(r, lacksRole(by, rbac.RevokeCertificates, rbac.Resource{}))
}

// DevicesAndHost is [Devices] with the used invitation of the SSH host on its first page.
type DevicesAndHost struct{ Devices }

// Invitations lists the host's first.
func (d DevicesAndHost) Invitations(
	ctx context.Context, by admin.Principal, before uint64, limit int,
) ([]devices.Invitation, uint64, error) {
	list, next, err := d.Devices.Invitations(ctx, by, before, limit)
	if before != 0 || list == nil {
		return list, next, err
	}
	host := invitation("00112233445566af", 10, "web1.net.example")
	host.Provisioner = "ssh:default/default"
	host.Serial = (SSHSerial + 1).String()
	return slices.Insert(list, 0, host), next, err
}
