package sshca

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.step.sm/crypto/sshutil"
	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca/certprofile"
	"chancery/hsmstore"
	"chancery/internal/refusal"
)

// Order asks for a certificate.
type Order struct {
	Role       string // "": the default role, or the only role that fits
	Key        ssh.PublicKey
	Principals []string      // none: for users, what the role gives the caller by name
	Otherwise  string        // the principal if the role gives none by name
	Lifetime   time.Duration // 0: the role's ttl

	// Each of these is NAME, or NAME=VALUE with the value that the role gives.
	Extensions      []string // nil: the role's extensions; otherwise the role's extensions that are listed
	CriticalOptions []string // options that the role must have; the certificate gets all of the role's options
}

// Sign certifies a key for a caller whom a role lists. Such a certificate does not renew itself: it would outlast the caller's access.
func (s *Service) Sign(ctx context.Context, c Caller, signer *Signer, o Order) (Certificate, error) {
	admit := func(r *Role) error {
		if on := r.Resource(); !c.May(rbac.EnrolCertificates, on) {
			return refusal.New(refusal.NotAllowed, "", "%s lacks the role %s for issuer %s and profile %s",
				c.Requester(), rbac.Enroller, on.Issuer, on.Profile)
		}
		if c.Kind == admin.ByOIDC && c.User == "" {
			return refusal.New(refusal.NotAllowed, "",
				"your sign-on gave no user name; SSH needs the server's setting oidc.username_claim, and that claim from the provider")
		}
		if !r.Lists(c) {
			return refusal.New(refusal.NotAllowed, "", "role %s of SSH CA %s does not list %s among its requesters",
				r.Name, signer.CA.Name, c.Requester())
		}
		return nil
	}

	principals := func(r *Role) ([]string, error) {
		asked := o.Principals
		if len(asked) == 0 && signer.Type == User {
			asked = r.usualPrincipals(r.values(c))
		}
		if len(asked) == 0 && o.Otherwise != "" {
			asked = []string{o.Otherwise}
		}
		names, err := r.evaluate(asked, r.values(c))
		if err != nil {
			return nil, err
		}

		// A role fits only if it has the order's options, and the caller the values for the role's.
		if _, err := r.permissions(o, r.values(c)); err != nil {
			return nil, err
		}
		return names, nil
	}

	r, names, err := signer.choose(o.Role, admit, principals)
	if err != nil {
		return Certificate{}, err
	}
	if o.Lifetime < 0 || o.Lifetime > r.MaxTTL.Std() {
		return Certificate{}, refusal.New(refusal.BadValidity, "lifetime", "role %s gives certificates for at most %s", r.Name, r.MaxTTL)
	}

	o.Principals = names
	proof := "credential " + cmp.Or(c.Credential, c.Login, string(c.Kind))
	return s.issue(ctx, r, o, entitlement{
		requester: c.Requester(), address: c.Address, proof: proof, facts: c.Evidence(), values: r.values(c),
	})
}

// choose returns the role of a name with the principals that it gives. Without a name it takes the default role if that fits, or else the
// only role that does: among several, the choice of a stronger role should be the caller's.
func (s *Signer) choose(name string, admit func(*Role) error, principals func(*Role) ([]string, error)) (*Role, []string, error) {
	candidates := s.SortedRoles()
	if name != "" {
		if s.Roles[name] == nil {
			return nil, nil, refusal.New(refusal.NotFound, "role", "SSH CA %s has no role %q for %ss; chancery ssh roles lists yours",
				s.CA.Name, refusal.Clip(name), s.Type)
		}
		candidates = []*Role{s.Roles[name]}
	}

	var notAdmitted, notAllowed error
	var fitting, names []string
	for _, r := range candidates {
		if err := admit(r); err != nil {
			notAdmitted = cmp.Or(notAdmitted, err)
			continue
		}

		given, err := principals(r)
		if err != nil {
			notAllowed = cmp.Or(notAllowed, err)
			continue
		}
		if r.Name == DefaultName {
			return r, given, nil
		}

		fitting = append(fitting, r.Name)
		names = given
	}

	switch len(fitting) {
	case 0:
		return nil, nil, cmp.Or(notAllowed, notAdmitted)
	case 1:
		return s.Roles[fitting[0]], names, nil
	}

	return nil, nil, refusal.New(refusal.Invalid, "role", "name one of these roles (--role): %s", strings.Join(fitting, ", "))
}

// entitlement is why a certificate is issued.
type entitlement struct {
	requester, address, proof string
	lineage                   string                              // the key ID of a host that renews; see [Role.lineage]
	spend                     func(serial Serial) audit.RowChange // commits with the certificate; may be nil
	facts                     audit.Evidence                      // what else the evidence says
	values                    map[string]string                   // of the requester; see [Role.values]
}

// backdate allows for servers whose clocks are behind.
const backdate = 5 * time.Minute

// issue signs what has been evaluated, but for the key.
func (s *Service) issue(ctx context.Context, r *Role, o Order, e entitlement) (Certificate, error) {
	if err := s.checkKey(ctx, o.Key); err != nil {
		return Certificate{}, err
	}
	if err := r.checkKeyType(o.Key); err != nil {
		return Certificate{}, err
	}

	key, err := s.signingKey(ctx, r.Signer)
	if err != nil {
		return Certificate{}, err
	}

	cert := r.certificate(o, cmp.Or(e.lineage, e.requester), s.cfg.Now())
	if cert.Permissions, err = r.permissions(o, e.values); err != nil {
		return Certificate{}, err
	}
	if cert.SignatureKey, err = ssh.NewPublicKey(key.Public()); err != nil {
		return Certificate{}, err
	}
	if err := s.checkNotRevoked(ctx, cert); err != nil {
		return Certificate{}, err
	}

	facts := audit.Evidence{{Name: "ssh", Value: r.Signer.CA.Name}, {Name: "role", Value: r.Name}, {Name: "proof", Value: e.proof},
		{Name: "key", Value: ssh.FingerprintSHA256(o.Key)}}
	evidence := append(facts, e.facts...).Record()
	if err := key.CheckLoad(hsmstore.ClassAPI); err != nil {
		return Certificate{}, err
	}

	op, err := key.Begin(ctx, hsmstore.SignRequest{
		Op: r.Signer.Type.op(), Message: unsigned(cert), SSHSerial: cert.Serial, Profile: r.Signer.CA.digest,
		Evidence: audit.EvidenceDigest(evidence), Requester: e.requester,
		Private: []audit.Private{
			{Tag: audit.TagAsked, Value: namesIn(cert)},
			{Tag: audit.TagAddress, Value: e.address},
		},
	})
	if err != nil {
		return Certificate{}, err
	}
	defer op.Close()

	signer, err := ssh.NewSignerFromSigner(op)
	if err != nil {
		return Certificate{}, err
	}
	if _, err := sshutil.CreateCertificate(cert, signer); err != nil {
		return Certificate{}, fmt.Errorf("signing an SSH certificate: %w", err)
	}

	issued := Certificate{
		Certificate: cert, CA: r.Signer.CA.Name, Role: r.Name, Issuer: r.Signer.Key, Requester: e.requester,
		Evidence: string(evidence), Entry: op.Index(),
	}

	// The invitation comes first. If it is spent, the database never sees the certificate.
	var rows []audit.RowChange
	if e.spend != nil {
		rows = append(rows, e.spend(Serial(cert.Serial)))
	}
	rows = append(rows, PutCertificate{issued})

	if _, err := op.Commit(ctx, audit.Done{Artefact: sha256.Sum256(cert.Marshal())}, rows...); err != nil {
		return Certificate{}, err
	}

	return issued, nil
}

// namesIn returns what a certificate says about its holder, in the format of [audit.TagAsked]. A vendor's option can name an account.
func namesIn(cert *ssh.Certificate) string {
	var lines []string
	for _, name := range cert.ValidPrincipals {
		lines = append(lines, "principal:"+name)
	}
	for _, option := range vendors(OptionTexts(cert.Extensions)) {
		lines = append(lines, "extension:"+option)
	}
	for _, option := range vendors(OptionTexts(cert.CriticalOptions)) {
		lines = append(lines, "critical:"+option)
	}
	return strings.Join(lines, "\n")
}

func (t Type) op() audit.Op {
	if t == Host {
		return audit.OpSSHHost
	}
	return audit.OpSSHUser
}

// certificate returns a certificate without its options, CA and signature.
func (r *Role) certificate(o Order, keyID string, now time.Time) *ssh.Certificate {
	random := make([]byte, 40)
	rand.Read(random)

	cert := &ssh.Certificate{
		Nonce: random[:32], Key: o.Key, CertType: ssh.HostCert, KeyId: keyID, ValidPrincipals: o.Principals,
		Serial:      binary.BigEndian.Uint64(random[32:])>>2 | 1<<62, // the serial fits a BIGINT, and always has 19 digits
		ValidAfter:  uint64(now.Add(-backdate).Unix()),
		ValidBefore: uint64(now.Add(cmp.Or(o.Lifetime, r.TTL.Std())).Unix()),
	}

	if r.Signer.Type == User {
		cert.CertType = ssh.UserCert
	}

	return cert
}

// unsigned returns what the CA signs: all fields before the signature (PROTOCOL.certkeys).
func unsigned(cert *ssh.Certificate) []byte {
	bare := *cert
	bare.Signature = nil
	whole := bare.Marshal()
	return whole[:len(whole)-4] // the length of the empty signature
}

const (
	minRSABits, maxRSABits = 2048, 8192
	maxKeySize             = 4096
)

// checkKey refuses a key that is weak or blocked.
func (s *Service) checkKey(ctx context.Context, key ssh.PublicKey) error {
	const field = "public_key"
	plain, ok := key.(ssh.CryptoPublicKey)
	if !ok {
		return refusal.New(refusal.BadPublicKey, field, "a key of the type %s is not certified; create one with ssh-keygen -t ed25519",
			key.Type())
	}
	if len(key.Marshal()) > maxKeySize { // the key of a FIDO token has a text of any length
		return refusal.New(refusal.BadPublicKey, field, "the key has more than %d bytes", maxKeySize)
	}

	allowed := []certprofile.KeyAlgorithm{"Ed25519", "P-256", "P-384", "P-521"}
	if k, ok := plain.CryptoPublicKey().(*rsa.PublicKey); ok {
		if k.N.BitLen() < minRSABits || k.N.BitLen() > maxRSABits {
			return refusal.New(refusal.BadPublicKey, field, "an RSA key must have %d to %d bits; create another with ssh-keygen -t ed25519",
				minRSABits, maxRSABits)
		}
		allowed = append(allowed, certprofile.KeyAlgorithm(fmt.Sprintf("RSA-%d", k.N.BitLen())))
	}

	if err := certprofile.CheckKey(field, plain.CryptoPublicKey(), allowed); err != nil {
		return err
	}

	return s.checkNotBlocked(ctx, key)
}

// checkNotBlocked refuses a key that was blocked for X.509. [Service.checkNotRevoked] knows the other part of the list.
func (s *Service) checkNotBlocked(ctx context.Context, key ssh.PublicKey) error {
	const field = "public_key"
	spki, ok := SPKIHash(key)
	if !ok {
		return fmt.Errorf("a key of the type %s cannot be looked up in the list of blocked keys", key.Type())
	}

	blocked, err := s.cfg.BlockedKey(ctx, spki)
	if errors.Is(err, audit.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("checking the list of blocked keys: %w", err)
	}
	return refusal.New(refusal.BadPublicKey, field, "the key has been blocked since %s (%s); create a new one",
		blocked.At.Format(time.RFC3339), blocked.Reason)
}

// checkNotRevoked refuses a certificate that the list of revocations covers. If a revocation overtakes this check, the list covers
// the new certificate too, by its key or key ID.
func (s *Service) checkNotRevoked(ctx context.Context, cert *ssh.Certificate) error {
	r, err := s.cfg.Revocations.Of(ctx, cert)
	switch {
	case err != nil || r == nil:
		return err
	case r.Key == ssh.FingerprintSHA256(cert.SignatureKey):
		return errCARevoked
	case r.Key != "":
		return refusal.New(refusal.BadPublicKey, "public_key", "the key has been revoked since %s; create a new one",
			r.At.Format(time.RFC3339))
	}

	return refusal.New(refusal.Denied, "", "the certificate of %s has been revoked since %s; enrol again with a new invitation",
		strings.Join(cert.ValidPrincipals, ", "), r.At.Format(time.RFC3339))
}

// Seconds reads a lifetime from the API. What would overflow stays too long.
func Seconds(n int64) time.Duration {
	return time.Duration(min(max(n, -1), int64(MaxLifetime/time.Second)+1)) * time.Second
}
