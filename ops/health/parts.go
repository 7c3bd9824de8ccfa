package health

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"chancery/admin"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/ca/certprofile"
	"chancery/ca/endpoint"
	"chancery/ca/lostissuer"
	"chancery/ca/revocation"
	"chancery/feature/healthcheck"
	"chancery/hsmstore"
	"chancery/hsmstore/batching"
	"chancery/hsmstore/protocol"
	"chancery/internal/certfile"
	"chancery/ops/admintoken"
	"chancery/ops/archiver"
	"chancery/ops/backup"
	"chancery/ops/backup/sets"
	"chancery/ops/jobs"
	"chancery/ops/notifications"
	"chancery/ops/publish"
	"chancery/ops/successors"
)

// Parts are the parts of a running server. They implement [Sources].
type Parts struct {
	Node          string
	Started       time.Time
	Ledger        *audit.Ledger
	Sweeper       *integrity.Sweeper
	HSM           *hsmstore.Store
	Authority     *ca.Authority
	Publisher     *revocation.Publisher
	Policies      *policy.Book
	Copies        *backup.Copies
	Sets          *sets.Keeper
	Uploads       *publish.Publisher
	Keyless       lostissuer.Issuers
	Endpoints     *endpoint.Watcher
	Chains        *ChainSurvey
	SigningLimits SigningLimitSource
	Features      Features
	Dev           bool // features are on to be tried, so none is noted as unused

	Rows            Rows
	Quotas          Quotas
	Entries         audit.FindStorage
	Jobs            jobs.Storage
	ServiceAccounts *admin.ServiceAccounts
	AdminToken      func(context.Context) (admintoken.State, error)
	UserLists       func(context.Context) (admin.History, error)

	Disks        []Disk
	SignerFolder protocol.SignerFolder
	BackupDir    string
	LossesFile   string
	RecoveryKeys func() (sets.Keys, error)
	WantsSets    bool // nothing else backs the database up
	HTTPS        func() OwnCertificate
	Archive      func() archiver.State
	Protection   func() Protection
	Exposure     func() Exposure
	Witnesses    func() []witness.State
	Needs        func() []successors.Need
	Unfinished   func(context.Context) (map[string]string, error) // see [Stored.Unfinished]
	Standby      func() error                                     // see [Live.MissingStandby]
	Clock        func() (jump, mismatch string)
	Synchronized func() error // nil: the clock is not evaluated
	LoadSettings func() error // reads the configuration file as a start would

	UnwrittenBackup *atomic.Pointer[error] // see [backup.Service.RunDaily]
	FirstBackup     *atomic.Bool           // set while a development server makes its first backup; nil in production

	Settings           backup.Settings
	OnOwnDisk          func(ctx context.Context, recipient string) bool // see [Recipient].SameDisk
	ManifestsElsewhere func() bool                                      // see [Stored].ManifestsElsewhere

	backups backupEntries
}

// Rows reads the CA's rows in the database.
type Rows interface {
	CRLs(ctx context.Context, issuer [32]byte) ([]ca.CRLRecord, error)
	DueCRLs(ctx context.Context, now time.Time) ([]ca.CRLRecord, error)
	// KeyCertificates returns when the last unrevoked certificates of keys (SHA-256 of the SPKI) end.
	KeyCertificates(ctx context.Context, keys [][32]byte) (map[ca.KeyCertificate]time.Time, error)
}

// Quotas reads how much of their quotas keys have used.
type Quotas interface {
	QuotasUsed(ctx context.Context, counters [][32]byte, at time.Time) (map[[32]byte]batching.Used, error)
}

// busyFor bridges the moments of an overload in which requests are let in.
const busyFor = 10 * time.Second

// Live implements [Sources].
func (p *Parts) Live(all bool) Live {
	l := Live{Alarms: p.Sweeper.State().Alarms, HSMsReady: p.HSM.Ready(), MissingStandby: p.Standby()}
	l.CRLsReplaced, l.CRLAhead = p.Publisher.FromFuture()
	if !all {
		return l
	}

	l.Uptime = time.Since(p.Started)
	l.CRLsFailing = p.Publisher.Failing()
	l.HSMsBusy = time.Since(p.HSM.LastOverload()) < busyFor
	l.SpentRates = p.HSM.SpentRates()
	l.HSMs = p.HSM.HSMs()
	l.Keys = p.HSM.Keys()
	l.Off = p.Features.off()
	l.Copies = p.Copies.States()
	l.Sets = p.Sets.States()
	l.WantsSets = p.WantsSets
	l.Dev = p.Dev
	l.Losses = readLosses(p.LossesFile)
	l.Uploads = p.Uploads.Failures()

	if err := p.UnwrittenBackup.Load(); err != nil {
		l.UnwrittenBackup = *err
	}
	l.OwnCertificate = p.HTTPS()
	l.Unusable = p.Authority.Registry.Unusable()
	l.Needs = p.Needs()
	l.Archive = p.Archive()
	l.Protection = p.Protection()
	l.Exposure = p.Exposure()
	l.Witnesses = p.Witnesses()
	l.Signer = readSigner(p.SignerFolder, p.Dev)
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
	if s.ServiceAccounts, err = p.ServiceAccounts.Storage.LiveServiceAccounts(ctx, time.Unix(0, 0)); err != nil {
		return s, fmt.Errorf("reading service accounts: %w", err)
	}
	if s.AdminToken, err = p.AdminToken(ctx); err != nil {
		return s, err
	}

	users, err := p.UserLists(ctx)
	if err != nil {
		return s, fmt.Errorf("reading the list of users: %w", err)
	}
	s.Users = users.Current()

	genesis, err := p.Ledger.Leaf(ctx, 0)
	if err != nil {
		return s, fmt.Errorf("reading entry 0: %w", err)
	}
	s.Begun = genesis.Time
	s.Settings = p.LoadSettings()

	keys, _ := p.RecoveryKeys() // the backups report a key that cannot be read
	s.HasClassicRecoveryKey = !p.Dev && keys.HasClassic()

	if s.Unfinished, err = p.Unfinished(ctx); err != nil {
		return s, err
	}

	for _, read := range []func(context.Context, *Stored) error{
		p.readIssuers, p.readRecipients, p.readSetup, p.readRetried, p.readSchedules, p.readPolicyMistakes, p.readSigningLimits,
	} {
		if err := read(ctx, &s); err != nil {
			return s, err
		}
	}

	if s.ServiceAccounts, err = p.ServiceAccounts.WithKeyProblems(ctx, s.ServiceAccounts); err != nil {
		return s, fmt.Errorf("checking the keys of service accounts: %w", err)
	}
	if s.Ownerless, err = p.ServiceAccounts.Ownerless(ctx, s.ServiceAccounts); err != nil {
		return s, fmt.Errorf("reading the owners of service accounts: %w", err)
	}

	s.Chains = p.Chains.recent(ctx)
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
		if c, err := certfile.Parse(der); err == nil && c.NotAfter.Before(end) { // the certificates were parsed when they were loaded
			end = c.NotAfter
		}
	}
	return end
}

// readSetup reads the profiles, and what the features make of the CA as it is set up. The recipients must have been read.
func (p *Parts) readSetup(ctx context.Context, s *Stored) error {
	set, err := p.Policies.InForce(ctx)
	if err != nil {
		return err
	}
	profiles, err := p.Authority.Registry.Profiles(ctx)
	if err != nil {
		return err
	}

	setup := &healthcheck.Setup{
		Policies: set, Registry: p.Authority.Registry, Profiles: map[string]*certprofile.Profile{},
		Keys: p.HSM.Keys(), BackedUp: p.backedUp(s),
	}
	for _, profile := range profiles {
		setup.Profiles[profile.Name] = profile
	}
	s.Routes = profileRoutes(setup, profiles)

	if !p.Dev {
		if s.Use, err = p.Features.Use(ctx, setup); err != nil {
			return err
		}
	}
	return p.readFeatures(ctx, s, setup)
}

// profileRoutes returns a route for each profile that is not for CAs, and for each that cannot be read.
func profileRoutes(setup *healthcheck.Setup, profiles []*certprofile.Profile) (routes []healthcheck.Route) {
	for _, profile := range profiles {
		if profile.IsCA() {
			continue
		}

		_, changed := setup.Policies.Find(ca.ProfilePolicy, profile.Name)
		route, err := setup.FindRoute(profile, "")
		routes = append(routes, healthcheck.Route{
			Profile: profile.Name, Purpose: profile.Purpose, Issuer: route.Issuer, Validity: profile.Validity.Std(),
			Requests: profile.For(certprofile.Requests), Shipped: !changed, Err: err,
		})
	}

	for _, d := range setup.Policies.Kind(ca.ProfilePolicy) {
		if setup.Profiles[d.Name] == nil {
			routes = append(routes, healthcheck.Route{Profile: d.Name, Requests: true, Err: ca.CheckProfile(d.Name, d.JSON)})
		}
	}
	return routes
}

// readFeatures collects the facts of the features. Their quotas and certificates take one query each, however many they are.
func (p *Parts) readFeatures(ctx context.Context, s *Stored, setup *healthcheck.Setup) error {
	all, err := p.Features.Gather(ctx, setup)
	if err != nil {
		return err
	}

	var quotas []healthcheck.Quota
	var certified [][32]byte
	for _, facts := range all {
		s.Routes = append(s.Routes, facts.Routes...)
		quotas = append(quotas, facts.Quotas...)
		certified = append(certified, facts.Certified...)
		for _, key := range facts.VendorBackups {
			s.VendorBackups[key] = true
		}
		if facts.Evaluator != nil {
			s.Evaluators = append(s.Evaluators, facts.Evaluator)
		}
	}

	if err := p.readKeyCertificates(ctx, s, certified); err != nil {
		return err
	}
	return p.readQuotas(ctx, s, quotas)
}

// readKeyCertificates reads when the certificates end of OCSP responders, of service accounts, and of some other keys.
func (p *Parts) readKeyCertificates(ctx context.Context, s *Stored, keys [][32]byte) (err error) {
	for _, k := range p.HSM.AllKeys() {
		if k.State() == hsmstore.KeyUsable && k.Purpose() == audit.PurposeOCSP {
			keys = append(keys, sha256.Sum256(k.SPKI()))
		}
	}

	for _, m := range s.ServiceAccounts {
		if m.Kind == admin.ServiceAccountCertificate {
			keys = append(keys, m.Secret)
		}
	}

	if s.KeyCertificates, err = p.Rows.KeyCertificates(ctx, keys); err != nil {
		return fmt.Errorf("reading the certificates of keys: %w", err)
	}

	return nil
}

func (p *Parts) readRetried(ctx context.Context, s *Stored) error {
	for _, kind := range []string{publish.JobKind, notifications.JobKind} {
		waiting, err := p.Jobs.DueJobs(ctx, kind, time.Now().Add(healthcheck.Horizon), 200)
		if err != nil {
			return fmt.Errorf("reading jobs: %w", err)
		}
		s.Retried = append(s.Retried, slices.DeleteFunc(waiting, func(j jobs.Job) bool { return j.Attempts < jobs.Persistent })...)
	}
	return nil
}
