package sshca

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/audit"
	"chancery/ca"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/hsmstore/versions"
	"chancery/internal/ratelimit"
	"chancery/internal/refusal"
	"chancery/sshca/sshapi"
)

// Cluster has the keys; *hsmstore.Store implements it.
type Cluster interface {
	versions.Cluster
	Keys() []hsmstore.KeyInfo
}

// Config holds the dependencies of a [Service].
type Config struct {
	Keys        Cluster
	Ledger      *audit.Ledger
	Storage     Storage
	Revocations *Revocations
	Invitations *devices.Service
	Policies    policy.Source
	// BlockedKey returns audit.ErrNotFound for a key that the X.509 CAs have not blocked.
	BlockedKey func(ctx context.Context, spki [32]byte) (*ca.BlockedKey, error)
	Workloads  *workload.Service // keeps refusals for administrators
	// Generate creates a key of the built-in CA if there is none; nil outside development.
	Generate func(context.Context, admin.KeyParameters) error

	Dev bool
	Now func() time.Time
	Log *slog.Logger
}

// Service serves the CAs in force. Errors are *[refusal.Error] for the caller's mistakes, else errors from the HSMs and the audit log.
type Service struct {
	cfg      Config
	current  atomic.Pointer[inForce]
	renewals ratelimit.Hourly // by lineage
	overdue  overdueWatch
}

type inForce struct {
	set *policy.Set
	all []*CA
}

// New returns a service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// CAs lists the CAs in force. Callers do not change them.
func (s *Service) CAs(ctx context.Context) ([]*CA, error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	known := s.current.Load()
	if known == nil || known.set != set {
		known = &inForce{set: set, all: CAsOf(set, s.cfg.Dev)}
		s.current.Store(known)
	}
	return known.all, nil
}

// Find returns the CA of a name. "" stands for the default CA, or the only CA.
func (s *Service) Find(ctx context.Context, name string) (*CA, error) {
	all, err := s.CAs(ctx)
	if err != nil {
		return nil, err
	}

	at := slices.IndexFunc(all, func(c *CA) bool { return c.Name == cmp.Or(name, DefaultName) || name == "" && len(all) == 1 })
	switch {
	case len(all) == 0:
		return nil, refusal.New(refusal.NotFound, "ca",
			"no SSH CA exists; ask the officers for one with chancery connect default --for ssh")
	case at < 0 && name == "":
		return nil, refusal.New(refusal.Invalid, "ca", "there are several SSH CAs; name one (--ca), as chancery ssh roles lists them")
	case at < 0:
		return nil, refusal.New(refusal.NotFound, "ca", "SSH CA %q does not exist; chancery ssh roles lists them", refusal.Clip(name))
	case all[at].Broken != nil:
		return nil, refusal.New(refusal.WrongState, "ca", "this node cannot read the policy of SSH CA %s; upgrade it", all[at].Name)
	}

	return all[at], nil
}

// Signer returns the part of a CA for a type.
func (s *Service) Signer(ctx context.Context, name string, t Type) (*Signer, error) {
	c, err := s.Find(ctx, name)
	if err != nil {
		return nil, err
	}
	if c.Signer(t) == nil {
		return nil, refusal.New(refusal.NotFound, "type", "SSH CA %s has no roles for %ss", c.Name, t)
	}
	return c.Signer(t), nil
}

// AtPath returns the signer that a path of Vault's API is in, or nil, and the rest of the path.
func (s *Service) AtPath(ctx context.Context, path string) (found *Signer, rest string, err error) {
	all, err := s.CAs(ctx)
	if err != nil {
		return nil, "", err
	}

	for _, c := range all {
		for _, signer := range c.Signers() {
			if rest, within := strings.CutPrefix(path+"/", signer.Path+"/"); within {
				return signer, strings.TrimSuffix(rest, "/"), nil
			}
		}
	}

	return nil, "", nil
}

// CheckKeyPurpose refuses a purpose that the key of a signer cannot have. Errors: *refusal.Error.
func (s *Signer) CheckKeyPurpose(purpose audit.Purpose) error {
	if purpose != s.Type.Purpose() {
		return refusal.New(refusal.KeyDisabled, "", "key %s has the purpose %s; %ss.key needs one for %s",
			s.Key, purpose, s.Type, s.Type.Purpose())
	}
	return nil
}

// CurrentKey returns the version of a signer's key that signs now. Errors: *refusal.Error.
func (s *Signer) CurrentKey(keys versions.Cluster, set *policy.Set, now time.Time) (*hsmstore.Key, error) {
	found, err := versions.Find(keys, set, s.Key, now)
	if err != nil {
		return nil, refusal.New(refusal.KeyDisabled, "",
			"SSH CA %s needs the usable key %s: chancery key enable %[2]s, or chancery key create %[2]s --purpose %s",
			s.CA.Name, s.Key, s.Type.Purpose())
	}
	return found.Current, s.CheckKeyPurpose(found.Current.Purpose())
}

// Check returns the name of the key with which a signer signs now, or of the key whose state stops it. err is any other obstacle.
func (s *Service) Check(ctx context.Context, signer *Signer) (key string, err error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return "", err
	}

	current, err := signer.CurrentKey(s.cfg.Keys, set, s.cfg.Now())
	if err != nil {
		for _, k := range s.cfg.Keys.Keys() {
			if owner, inUse := isInUse(set, k); owner == signer.Key && inUse && k.State == hsmstore.KeyDisabled {
				return k.Name, nil
			}
		}
		return "", errors.New(refusal.As(err).Detail)
	}

	public, err := ssh.NewPublicKey(current.Public())
	if err != nil {
		return "", err
	}

	r, err := s.cfg.Revocations.first(ctx, revoked{key: ssh.FingerprintSHA256(public)})
	if r != nil {
		return "", errors.New(errCARevoked.Detail)
	}

	return current.Name(), err
}

var errCARevoked = refusal.New(refusal.KeyDisabled, "", "the key of the SSH CA is revoked; replace it with chancery key rotate")

// policiesFor returns the policies in force, once the built-in CA of development has its key.
func (s *Service) policiesFor(ctx context.Context, signer *Signer) (*policy.Set, error) {
	if signer.CA.Entry == 0 && s.cfg.Generate != nil {
		key := admin.KeyParameters{Name: signer.Key, Purpose: signer.Type.Purpose().String(), Algorithm: KeyAlgorithm}
		if err := s.cfg.Generate(ctx, key); err != nil {
			return nil, fmt.Errorf("generating key %s: %w", signer.Key, err)
		}
	}
	return s.cfg.Policies.InForce(ctx)
}

// Current returns the public key with which a signer signs now.
func (s *Service) Current(ctx context.Context, signer *Signer) (ssh.PublicKey, error) {
	key, err := s.signingKey(ctx, signer)
	if err != nil {
		return nil, err
	}
	return ssh.NewPublicKey(key.Public())
}

func (s *Service) signingKey(ctx context.Context, signer *Signer) (*hsmstore.Key, error) {
	set, err := s.policiesFor(ctx, signer)
	if err != nil {
		return nil, err
	}
	return signer.CurrentKey(s.cfg.Keys, set, s.cfg.Now())
}

// Trusted returns the public keys to trust for a signer, oldest first: the versions of its key that are neither retired nor
// destroyed. Prepared ones are among them, so that they are known everywhere when their turn comes.
func (s *Service) Trusted(ctx context.Context, signer *Signer) (keys []ssh.PublicKey, err error) {
	set, err := s.policiesFor(ctx, signer)
	if err != nil {
		return nil, err
	}
	if _, err := versions.InForce(set, signer.Key); err != nil {
		return nil, err
	}

	all := s.cfg.Keys.Keys()
	slices.SortFunc(all, func(a, b hsmstore.KeyInfo) int { return cmp.Compare(a.CreationEntry, b.CreationEntry) })

	for _, k := range all {
		if owner, inUse := isInUse(set, k); owner != signer.Key || k.Purpose != signer.Type.Purpose() || !inUse {
			continue
		}
		key, err := keyOfSPKI(k.SPKI)
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}

	if keys == nil { // an empty file would lock everyone out
		return nil, refusal.New(refusal.KeyDisabled, "", "SSH CA %s has no key yet: chancery key create %s --purpose %s",
			signer.CA.Name, signer.Key, signer.Type.Purpose())
	}

	return keys, nil
}

// isInUse returns the key of which a key of the cluster is a version, and reports whether that version is to be trusted.
func isInUse(set *policy.Set, k hsmstore.KeyInfo) (owner string, inUse bool) {
	owner, version := versions.Owner(set, k.Name, k.Purpose, k.Algorithm)
	schedule, _ := versions.InForce(set, owner) // a schedule that cannot be read retires nothing
	return owner, version >= schedule.Oldest && (k.State == hsmstore.KeyUsable || k.State == hsmstore.KeyDisabled)
}

// TrustLines returns the keys to trust as OpenSSH's files have them: TrustedUserCAKeys for users, and known_hosts for hosts.
func (s *Service) TrustLines(ctx context.Context, signer *Signer) (lines []string, err error) {
	keys, err := s.Trusted(ctx, signer)
	for _, key := range keys {
		line := sshapi.Line(key) + " " + signer.Key
		if signer.Type == Host {
			line = "@cert-authority " + strings.Join(signer.HostPatterns(), ",") + " " + line
		}
		lines = append(lines, line)
	}
	return lines, err
}

func keyOfSPKI(spki []byte) (ssh.PublicKey, error) {
	key, err := x509.ParsePKIXPublicKey(spki)
	if err != nil {
		return nil, fmt.Errorf("reading the key of an SSH CA: %w", err)
	}
	return ssh.NewPublicKey(key)
}

// Report keeps the refusal of a certificate for administrators, as nobody watches a host's timer. It returns err.
func (s *Service) Report(ctx context.Context, kept workload.Refusal, err error) error {
	refused := refusal.As(err)
	if refused == nil {
		return err
	}
	kept.Told = refused.Detail
	s.cfg.Ledger.Refused(audit.Refusal{Kind: "ssh:" + string(refused.Code), Detail: refused.Field, Client: kept.Address})
	if _, failure := s.cfg.Workloads.Record(ctx, kept); failure != nil {
		s.cfg.Log.Warn("a refusal was not recorded", "id", kept.ID, "err", failure)
	}
	return err
}
