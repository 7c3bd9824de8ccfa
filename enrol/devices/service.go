// Package devices gives certificates to devices, whichever protocol they speak; packages est and scep only translate.
//
// Officers put a [Provisioner] into force. A device shows that it may have its names by a one-time password, a service account, its
// manufacturer's certificate, its old certificate, or Intune's word. Each of these checks returns an [Entitlement], which nothing else
// can make. [Service.Enrol] holds the prepared certificate against that and against the provisioner's rules, so it does not matter
// where in a request a name came from.
package devices

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/admin/workload"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/credential"
	"chancery/ca/revocation"
	"chancery/enrol/intune"
	"chancery/internal/refusal"
)

// Policies is the part of [policy.Book] that the service uses.
type Policies interface {
	policy.Source
	Since(ctx context.Context, kind, name string) (uint64, error)
}

// Config holds the dependencies of a [Service].
type Config struct {
	CA          *ca.Authority
	Revoker     *revocation.Revoker
	Credentials *credential.Checker
	Ledger      *audit.Ledger
	Storage     Storage
	Policies    Policies
	// SSHResource returns what a role must cover for the invitations of SSH hosts that have a provisioner.
	SSHResource func(ctx context.Context, provisioner string) rbac.Resource
	Accounts    workload.ServiceAccounts
	Creators    admin.Creators
	Workloads   *workload.Service // keeps refusals for administrators
	// PrepareSCEP creates the key of the built-in provisioner if there is none; nil outside development.
	PrepareSCEP func(context.Context) error
	Intune      *intune.Client
	// ESTListener is set if this node has a listener that asks for client certificates.
	ESTListener bool

	ESTBase, SCEPBase string // scheme, host and port
	Dev               bool
	Now               func() time.Time
	Log               *slog.Logger
}

// Service serves the provisioners in force. Errors are *[refusal.Error] for the caller's mistakes, else errors from the CA.
type Service struct {
	cfg     Config
	current atomic.Pointer[provisioners]
	inUse   sync.Map // by the ID of each invitation whose certificate this node is issuing, a channel that is closed afterwards
}

type provisioners struct {
	set *policy.Set
	all []*Provisioner
}

// New returns a service.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Provisioners lists the provisioners in force. Callers do not change them.
func (s *Service) Provisioners(ctx context.Context) ([]*Provisioner, error) {
	set, err := s.cfg.Policies.InForce(ctx)
	if err != nil {
		return nil, err
	}
	known := s.current.Load()
	if known == nil || known.set != set {
		known = &provisioners{set: set, all: ProvisionersOf(set, s.cfg.Dev)}
		s.current.Store(known)
	}
	return known.all, nil
}

// Find returns the provisioner of a name, if it has the protocol. An unknown name never stands for the default.
func (s *Service) Find(ctx context.Context, name string, protocol Protocol) (*Provisioner, error) {
	all, err := s.Provisioners(ctx)
	if err != nil {
		return nil, err
	}
	at := slices.IndexFunc(all, func(p *Provisioner) bool { return p.Name == name && p.Serves(protocol) })
	if at < 0 {
		return nil, refusal.New(refusal.NotFound, "", "there is no provisioner %q for %s; chancery enrol list shows the URLs",
			refusal.Clip(name), strings.ToUpper(string(protocol)))
	}
	return all[at], nil
}

// The paths below which the protocols are served.
const (
	ESTPrefix  = "/.well-known/est/"
	SCEPPrefix = "/scep/"
)

// URL returns where the clients of a protocol reach a provisioner, or "" if it does not serve them.
func (s *Service) URL(p *Provisioner, protocol Protocol) string {
	switch {
	case !p.Serves(protocol):
		return ""
	case protocol == SCEP:
		return s.cfg.SCEPBase + SCEPPrefix + p.Name
	case p.Name == DefaultName:
		return s.cfg.ESTBase + strings.TrimSuffix(ESTPrefix, "/")
	}
	return s.cfg.ESTBase + ESTPrefix + p.Name
}

// Issuer returns the issuer that signs for a provisioner now.
func (s *Service) Issuer(ctx context.Context, p *Provisioner) string {
	return s.cfg.CA.Registry.IssuerFor(ctx, p.Profile, p.Issuer)
}

// Path returns the CA certificates that a provisioner's devices need, its issuer's first.
func (s *Service) Path(ctx context.Context, p *Provisioner) ([][]byte, error) {
	return s.cfg.CA.Registry.CACertificates(s.Issuer(ctx, p))
}

// Resource returns what a role must cover to act on a provisioner.
func (s *Service) Resource(ctx context.Context, p *Provisioner) rbac.Resource {
	return rbac.Resource{Issuer: s.Issuer(ctx, p), Profile: p.Profile}
}

// PrepareSCEP gives the built-in provisioner of development its key when that is first needed.
func (s *Service) PrepareSCEP(ctx context.Context, p *Provisioner) error {
	if p.Entry != 0 || s.cfg.PrepareSCEP == nil {
		return nil
	}
	return s.cfg.PrepareSCEP(ctx)
}
