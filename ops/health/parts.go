package health

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/verify"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/ca/keyless"
	"chancery/ca/revocation"
	"chancery/enrol/devices"
	"chancery/enrol/intune"
	"chancery/feature"
	"chancery/feature/checkup"
	"chancery/hsmstore"
	"chancery/hsmstore/gather"
	"chancery/internal/certfile"
	"chancery/kms"
	"chancery/ops/archiver"
	"chancery/ops/backup"
	"chancery/ops/jobs"
	"chancery/ops/notices"
	"chancery/ops/publish"
	"chancery/ops/successors"
	"chancery/signing"
	"chancery/sshca"
)

// Parts are the parts of a running server. They implement [Sources].
type Parts struct {
	PolicyKinds feature.PolicyKinds

	Node      string
	Started   time.Time
	Ledger    *audit.Ledger
	Sweeper   *verify.Sweeper
	HSM       *hsmstore.Store
	Authority *ca.Authority
	Publisher *revocation.Publisher
	Policies  *policy.Book
	Sealer    *kms.Service
	Copies    *backup.Copies
	Keyless   keyless.Issuers
	Endpoints *endpoint.Watcher
	SSH       *sshca.Service

	Rows        Rows
	Quotas      Quotas
	Entries     audit.FindStorage
	Jobs        jobs.Storage
	Machines    *admin.Machines
	Logins      func(ctx context.Context) (map[string]error, error) // see [workload.Service.Failures]
	Intune      func(context.Context, intune.Settings) error        // logs in to a tenant
	ESTListener bool                                                // this node has one that asks for client certificates
	Orders      func(ctx context.Context, f acme.OrderFilter, after acme.Cursor, limit int) ([]acme.Order, error)

	SCEP func(ctx context.Context, p *devices.Provisioner, issuer string) error // see scep.Server.CheckRA
	Dev  bool                                                                   // there is a built-in provisioner of devices

	Disks        []Disk
	BackupDir    string
	HTTPS        func() OwnCertificate
	Archive      func() archiver.State
	Needs        func() []successors.Need
	Clock        func() (jump, mismatch string)
	ACMENames    acme.Names   // of the default provisioner, until officers define it
	Synchronized func() error // nil: the clock is not judged

	UnwrittenBackup *atomic.Pointer[error] // see [backup.Service.RunDaily]

	backups backupEntries
}

// Rows reads what the database has of the CA.
type Rows interface {
	CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error)
	DueCRLs(ctx context.Context, now time.Time) ([]ca.CRLRecord, error)
	// KeyCertificates returns when the last unrevoked certificates of keys (SHA-256 of the SPKI) end.
	KeyCertificates(ctx context.Context, keys [][32]byte) (map[ca.KeyCertificate]time.Time, error)
}

// Quotas reads how much of their quotas keys have used.
type Quotas interface {
	QuotasUsed(ctx context.Context, counters [][32]byte, at time.Time) (map[[32]byte]gather.Used, error)
}

// Live implements [Sources].
func (p *Parts) Live(all bool) Live {
	l := Live{Alarms: p.Sweeper.State().Alarms, HSMsReady: p.HSM.Ready()}
	l.CRLsReplaced, l.CRLAhead = p.Publisher.FromFuture()
	if !all {
		return l
	}
	l.Uptime = time.Since(p.Started)
	l.Members = p.HSM.Members()
	l.Keys = p.HSM.Keys()
	l.Copies = p.Copies.States()
	if err := p.UnwrittenBackup.Load(); err != nil {
		l.UnwrittenBackup = *err
	}
	l.OwnCertificate = p.HTTPS()
	l.Unusable = p.Authority.Registry.Unusable()
	l.Needs = p.Needs()
	l.Archive = p.Archive()
	l.BrokenEndpoints = p.Endpoints.Broken()
	l.ClockJump, l.ClockMismatch = p.Clock()
	if drift, ok := p.HSM.Drift.LastDrift(); ok {
		l.Drift = drift.Findings
	}
	if p.Synchronized != nil {
		l.Unsynchronized = p.Synchronized()
	}
	return l
}

// Probe implements [Sources].
func (p *Parts) Probe(ctx context.Context) (out Probed) {
	for _, d := range p.Disks {
		out.Disks = append(out.Disks, d.measure())
	}
	// A commit that reaches the disk: an empty one succeeds on a disk that is full.
	out.Unwritten = p.Ledger.Write(ctx, audit.Probe{Node: p.Node})
	return out
}

// Stored implements [Sources].
func (p *Parts) Stored(ctx context.Context) (s Stored, err error) {
	if s.Machines, err = p.Machines.Storage.LiveMachines(ctx, time.Now().Add(-checkup.Horizon)); err != nil {
		return s, fmt.Errorf("reading machines: %w", err)
	}
	for _, read := range []func(context.Context, *Stored) error{
		p.readIssuers, p.readRoutes, p.readKeyCertificates, p.readRecipients, p.readEncryption, p.readQuotas, p.readRetried,
		p.readSchedules, p.readPolicyMistakes,
	} {
		if err := read(ctx, &s); err != nil {
			return s, err
		}
	}
	if s.Machines, err = p.Machines.WithKeyProblems(ctx, s.Machines); err != nil {
		return s, fmt.Errorf("checking the keys of machines: %w", err)
	}
	if s.Ownerless, err = p.Machines.Ownerless(ctx, s.Machines); err != nil {
		return s, fmt.Errorf("reading the owners of machines: %w", err)
	}
	return s, nil
}

func (p *Parts) readIssuers(ctx context.Context, s *Stored) error {
	infos, err := p.Authority.Registry.Issuers(ctx)
	if err != nil {
		return fmt.Errorf("reading issuers: %w", err)
	}
	loaded := map[string]ca.LoadedIssuer{}
	for _, l := range p.Authority.Registry.Loaded() {
		loaded[l.Name] = l
	}
	var due []ca.CRLRecord
	if slices.ContainsFunc(infos, func(i ca.IssuerInfo) bool { return p.Publisher.Waits(loaded[i.Name].SPKI) }) {
		if due, err = p.Rows.DueCRLs(ctx, time.Now()); err != nil {
			return fmt.Errorf("reading the CRLs that are due: %w", err)
		}
	}
	for _, info := range infos {
		l, ok := loaded[info.Name]
		if !ok {
			continue
		}
		i := Issuer{IssuerInfo: info, SPKI: l.SPKI, NotBefore: l.Certificate.NotBefore, NotAfter: l.Certificate.NotAfter}
		if l.Adoption != nil {
			i.External = info.ExternalParent != ""
			i.NotAfter = earliestEnd(i.NotAfter, l.Adoption.Above)
			i.Keyless = p.Keyless.In(l.Adoption.Above)
		}
		if i.CRLs, err = p.Rows.CRLs(ctx, l.SPKI); err != nil {
			return fmt.Errorf("reading the CRLs of %s: %w", i.Name, err)
		}
		i.Due = slices.DeleteFunc(slices.Clone(due), func(c ca.CRLRecord) bool { return c.Issuer != l.SPKI })
		s.Issuers = append(s.Issuers, i)
	}
	return nil
}

func earliestEnd(end time.Time, certificates [][]byte) time.Time {
	for _, der := range certificates {
		if c, err := certfile.Parse(der); err == nil && c.NotAfter.Before(end) { // they were parsed when they were loaded
			end = c.NotAfter
		}
	}
	return end
}

func (p *Parts) readRoutes(ctx context.Context, s *Stored) error {
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	registry := p.Authority.Registry
	profiles, err := registry.Profiles(ctx)
	if err != nil {
		return err
	}
	byName := map[string]*certprofile.Profile{}
	for _, profile := range profiles {
		byName[profile.Name] = profile
		if profile.IsCA() {
			continue
		}
		_, changed := set.Find(ca.ProfilePolicy, profile.Name)
		route, err := registry.Route(profile, "")
		s.Routes = append(s.Routes, checkup.Route{
			Profile: profile.Name, Issuer: route.Issuer, Validity: time.Duration(profile.Validity),
			Requests: profile.For(certprofile.Requests), Shipped: !changed, Err: err,
		})
	}
	for _, d := range set.Kind(ca.ProfilePolicy) {
		if byName[d.Name] == nil {
			s.Routes = append(s.Routes, checkup.Route{Profile: d.Name, Requests: true, Err: ca.CheckProfile(d.Name, d.JSON)})
		}
	}
	if err := p.readPrograms(ctx, s, set, byName); err != nil {
		return err
	}
	if err := p.readSSH(ctx, s); err != nil {
		return err
	}
	provisioners := set.Kind(acme.PolicyKind)
	_, defined := set.Find(acme.PolicyKind, acme.DefaultProvisioner)
	if !defined {
		provisioners = append(provisioners, policy.Document{Name: acme.DefaultProvisioner, JSON: []byte("{}")})
	}
	for _, d := range provisioners {
		provisioner, err := acme.ReadProvisioner(d.Name, d.JSON)
		if err != nil {
			s.Routes = append(s.Routes, checkup.Route{Provisioner: d.Name, Err: err})
			continue
		}
		shipped := false
		if d.Name == acme.DefaultProvisioner && !defined {
			provisioner.Names = p.ACMENames
			shipped = len(p.ACMENames.Permit) == 0
		}
		for _, name := range provisioner.Offered() {
			r := checkup.Route{Provisioner: d.Name, Profile: name, Shipped: shipped, Err: fmt.Errorf("there is no profile %q", name)}
			if profile := byName[name]; profile != nil {
				r.Validity = time.Duration(profile.Validity)
				r.Issuer, r.Err = provisioner.Route(profile, registry.Route)
			}
			if provisioner.Attestation != nil {
				r.RootsEnd = provisioner.Attestation.RootsEnd()
			}
			if r.Shipped && r.Err != nil {
				if r.InUse, err = p.hasClients(ctx, r); err != nil {
					return err
				}
			}
			s.Routes = append(s.Routes, r)
		}
	}
	return nil
}

// hasClients reports whether one of the newest orders got a certificate by a route, which its client will want to renew.
func (p *Parts) hasClients(ctx context.Context, r checkup.Route) (bool, error) {
	newest, err := p.Orders(ctx, acme.OrderFilter{Status: acme.Valid}, acme.Cursor{}, 500)
	if err != nil {
		return false, fmt.Errorf("reading ACME orders: %w", err)
	}
	return slices.ContainsFunc(newest, func(o acme.Order) bool {
		return o.Provisioner == r.Provisioner && time.Since(o.Created) < r.Validity
	}), nil
}

func (p *Parts) readKeyCertificates(ctx context.Context, s *Stored) error {
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	s.Supplied = map[string]time.Time{}
	for _, d := range set.Kind(signing.PolicyKind) {
		if ends := signing.SuppliedUntil(d.JSON); !ends.IsZero() {
			s.Supplied[d.Name] = ends
		}
	}
	var keys [][32]byte
	for _, k := range p.HSM.AllKeys() {
		if k.State() == hsmstore.KeyUsable && (k.Purpose() == audit.PurposeOCSP || signing.ProfileFor(k.Purpose()) != "") {
			keys = append(keys, sha256.Sum256(k.SPKI()))
		}
	}
	for _, m := range s.Machines {
		if m.Kind == admin.MachineCertificate {
			keys = append(keys, m.Secret)
		}
	}
	if s.KeyCertificates, err = p.Rows.KeyCertificates(ctx, keys); err != nil {
		return fmt.Errorf("reading the certificates of keys: %w", err)
	}
	return nil
}

func (p *Parts) readRetried(ctx context.Context, s *Stored) error {
	for _, kind := range []string{publish.JobKind, notices.JobKind} {
		waiting, err := p.Jobs.DueJobs(ctx, kind, time.Now().Add(checkup.Horizon), 200)
		if err != nil {
			return fmt.Errorf("reading jobs: %w", err)
		}
		s.Retried = append(s.Retried, slices.DeleteFunc(waiting, func(j jobs.Job) bool { return j.Attempts < failedAttempts })...)
	}
	return nil
}
