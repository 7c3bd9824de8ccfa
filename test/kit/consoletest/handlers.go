package consoletest

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/api/rbac"
	"chancery/ca/endpoint"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/clients"
	"chancery/internal/event"
	"chancery/ops/notifications"
	"chancery/ops/ra"
	"chancery/ops/requests"
	filesigning "chancery/signing"
	"chancery/signing/release"
	"chancery/test/fake/fakeencryption"
	"chancery/test/fake/fakeprograms"
	"chancery/test/fake/faketasks"
	"chancery/web/console"
	acmepages "chancery/web/console/acme"
	"chancery/web/console/auth"
	"chancery/web/console/devices"
	"chancery/web/console/encryption"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/signin"
	"chancery/web/console/signing"
	"chancery/web/console/ssh"
	"chancery/web/console/wiring"
)

// Backend is what tests replace or set before the console of a fixture is built.
type Backend struct {
	Certificates services.Inventory
	Drills       *FakeDrills
	Approvals    services.Approvals
	Enrolments   services.Enrolments
	Sessions     interface {
		kit.SessionStore
		services.SavedViews
	}
	ServiceAccounts services.ServiceAccounts
	Devices         fakeprograms.Devices
	SSH             fakeprograms.SSH
	Provider        signin.Provider
	RequestIndex    services.RequestIndex
	Recorder        services.Recorder
	Entries         services.Entries
	AuditLog        services.AuditLog
	Now             func() time.Time

	Secret        []byte
	ACMEDirectory string
	CertbotLine   string
	PublicURL     string
	PublicHTTPURL string
	RootSHA256    string
	HTTP01Port    int
	RevokeAlone   int
	Dev           bool
	Features      feature.Set
	Clients       clients.Folder
}

func (c *fakeCluster) HSMs() []hsmstore.HSMStatus { return c.f.HSMs }

func (c *fakeCluster) Keys() []hsmstore.KeyInfo { return c.f.Keys }

// Services returns the services of a console on a backend.
func (f *Fixture) Services(b Backend) *wiring.Services {
	catalog := f.catalog()
	core := &services.Core{
		RA: &ra.Service{
			Registry: fakeHierarchy{}, Authority: fakeAuthority{f: f}, Inventory: f.CA, Revoker: f.CA, Lists: b.Drills,
			Archive: b.Drills, Compromises: fakeprograms.Compromises{}, Approvals: b.Approvals, RevokeAlone: b.RevokeAlone,
			Drills: b.Drills, Importer: struct{ ra.Importer }{}, CRLImporter: struct{ ra.CRLImporter }{},
			Renewals: f.Office,
		},
		Registry: fakeHierarchy{}, Inventory: b.Certificates, Catalog: catalog, SavedViews: b.Sessions,
		CRLs: fakeHierarchy{}, Rotations: fakeHierarchy{}, Drills: b.Drills,
		Orders: acme.OrderSearch(f.Office.ACMESearchOrders), SSHNames: noSSHNames{}, Algorithms: fakeAlgorithms{f},
		Watcher: &endpoint.Watcher{
			Results: f.endpoints, Certificate: f.CA.CertificateByDER, Write: catalog.Write, Dial: noNetwork,
			Roots: func() [][]byte { return nil },
		},

		Cluster: f.Cluster, Membership: f.Cluster, Custody: f.Cluster, Drift: f.Cluster, Tokens: fakeTokens{f},
		Keys: f.keyService(), Lifecycle: f.Cluster, Imports: f.Cluster, OpenPGP: f.Signer, Usage: fakeUsage{},
		Backups: fakeBackups{f}, KeyBackups: fakeBackups{f}, Manifests: fakeBackups{f},

		Approvals: b.Approvals, Acts: fakeActs{}, RequestIndex: b.RequestIndex, ReleaseReviews: fakeReleases{}, Describer: f.describer(b),
		Policies: f.Policies, PolicyPlanner: fakeencryption.Service{}, Connections: fakeencryption.Planner{}, FileName: noName,
		Enrolments: b.Enrolments, Logins: f.Logins, ServiceAccounts: b.ServiceAccounts,

		Recorder: b.Recorder, Entries: b.Entries, Intents: f.Ledger, AuditLog: b.AuditLog, AuditTasks: faketasks.Queue{},
		Health: fakeHealth{f}, Node: f.Service,

		Features: features.All(), On: b.Features, ACMEDirectory: b.ACMEDirectory,
		NotificationTargets: []notifications.TargetSummary{
			{Name: "ops", To: "hooks.corp.example", Events: event.Subscribable[1:5]},
			{Name: "pay", Mail: true, To: "pay@corp.example", Names: []string{"pay.corp.example"}},
		},
	}
	return &wiring.Services{Core: core, Signer: refusingSigner{f.Signer}, Cipher: fakeencryption.Service{}, Encryption: fakeEncryption{}}
}

// Handlers returns the parts that every CA has, sign-in, and the pages of all features.
func (f *Fixture) Handlers(b Backend, open *kit.Sessions) []console.Handlers {
	s := f.Services(b)
	invitations := fakeprograms.DevicesAndHost{Devices: b.Devices}
	programs := fakeprograms.Programs{}

	return append(s.Parts(),
		&acmepages.Handlers{Core: s.Core, Records: f.Office, Office: f.Office},
		&signing.Handlers{
			Core: s.Core, Signer: f.Signer, Examine: examined, Releases: fakeReleases{}, Ledger: s.Reader(),
		},
		encryptionPages(s.Core),
		&auth.Handlers{Workloads: programs, Mounts: programs.Mounts},
		&devices.Handlers{Core: s.Core, Devices: invitations, Refusals: programs.Refusals, Drafts: s.Drafts()},
		&ssh.Handlers{Core: s.Core, SSH: b.SSH, Invitations: invitations, Refusals: programs.Refusals, Drafts: s.Drafts()},
		&signin.Handlers{Core: s.Core, Sessions: open, Provider: b.Provider, Secret: b.Secret, Now: b.Now},
	)
}

// Challenge is one that the fixture's console would accept for a purpose.
func (f *Fixture) Challenge(purpose string) []byte {
	return (&signin.Handlers{Secret: f.Backend.Secret, Now: f.Backend.Now}).NewChallenge(purpose)
}

func encryptionPages(core *services.Core) *encryption.Handlers {
	return &encryption.Handlers{
		Core:    core,
		Service: fakeencryption.Service{Text: "<b>\u202e"},
		Tenants: fakeencryption.Tenants{Text: "<b>\u202e"},
		Proof: func(_ context.Context, done uint64, use int) ([]byte, error) {
			return fmt.Appendf(nil, "[%d, %d]", done, use), nil
		},
		NewToken: func(context.Context, admin.Principal, string, []rbac.Assignment, time.Duration) (string, admin.ServiceAccount, error) {
			return "chy_0000000000000000_" + strings.Repeat("0", 64), admin.ServiceAccount{}, nil
		},
	}
}

// CertificatesInUse is how many certificates each CA of the fixture has.
const CertificatesInUse = 2831

// Describer puts requests into words, with the figures of the fakes.
func (f *Fixture) Describer() *requests.Describer { return f.describer(f.Backend) }

// fakeRequestSource has the keys of the fixture, and the same files for every release.
type fakeRequestSource struct{ signing.Signer }

func (fakeRequestSource) ReleaseFiles(ctx context.Context, _ string) (*release.List, error) {
	_, list, err := fakeReleases{}.Files(ctx, &admin.Approval{})
	return list, err
}

func (f *Fixture) describer(b Backend) *requests.Describer {
	return requests.NewDescriber(requests.Sources{
		Features: features.All(), OfFeatures: filesigning.Assessors(fakeRequestSource{f.Signer}),
		Keys: f.keyService(), Plan: fakeencryption.Service{}.Plan, Certificate: b.Certificates.Certificate, Report: b.Drills.Report,
		Accounts: b.ServiceAccounts.List, UserLists: f.Approvals.UserLists, Requests: f.Approvals.List,
		Issuers: fakeHierarchy{}.Issuers, HSMs: f.Cluster.HSMs,
		InUse:      func(context.Context, string) (int, error) { return CertificatesInUse, nil },
		Recipients: func(context.Context) ([]hsmstore.RecipientRecord, error) { return nil, nil },
		Log:        slog.New(slog.NewTextHandler(f.Logged, nil)),
		Approvers: func(context.Context) (map[string][]string, error) {
			return map[string][]string{"eve": {"release"}, "gone": {"tools"}}, nil
		},
	})
}
