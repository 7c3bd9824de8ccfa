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
	"chancery/audit"
	"chancery/ca/endpoint"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/internal/event"
	opskeys "chancery/ops/keys"
	"chancery/ops/notices"
	"chancery/ops/ra"
	"chancery/ops/requests"
	filesigning "chancery/signing"
	"chancery/signing/release"
	"chancery/test/fake/fakeprograms"
	"chancery/test/fake/fakesealing"
	"chancery/test/fake/faketasks"
	"chancery/web/console"
	"chancery/web/console/account"
	acmepages "chancery/web/console/acme"
	"chancery/web/console/algorithms"
	"chancery/web/console/approvals"
	"chancery/web/console/auth"
	"chancery/web/console/backups"
	"chancery/web/console/cas"
	"chancery/web/console/certificates"
	"chancery/web/console/connect"
	"chancery/web/console/devices"
	"chancery/web/console/encryption"
	"chancery/web/console/endpoints"
	"chancery/web/console/evidence"
	"chancery/web/console/hsms"
	"chancery/web/console/issue"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	loginpages "chancery/web/console/logins"
	"chancery/web/console/officers"
	"chancery/web/console/overview"
	"chancery/web/console/policies"
	"chancery/web/console/serviceaccounts"
	"chancery/web/console/settings"
	"chancery/web/console/signin"
	"chancery/web/console/signing"
	"chancery/web/console/ssh"
	"chancery/web/console/use"
)

// Backend is what tests replace or set before the console of a fixture is built.
type Backend struct {
	Certificates certificates.Inventory
	Drills       *FakeDrills
	Board        interface {
		approvals.Board
		approvals.Proposer
	}
	Enrolments interface {
		signin.Enrolments
		officers.Enrolments
	}
	Sessions interface {
		kit.SessionStore
		certificates.SavedViews
	}
	Machines serviceaccounts.Registry
	Devices  fakeprograms.Devices
	SSH      fakeprograms.SSH
	Provider signin.Provider
	Ledger   *ledger.Reader
	Expiring func(context.Context, time.Time, time.Time, uint64, int) ([]string, error)
	Session  func(context.Context, audit.Session) error
	Refused  func(audit.Refusal)
	Now      func() time.Time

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
}

func (c *fakeCluster) Members() []hsmstore.MemberStatus { return c.f.Members }

func (c *fakeCluster) Keys() []hsmstore.KeyInfo { return c.f.Keys }

// Faces lists all faces, as the server does.
func (f *Fixture) Faces(b Backend, open *kit.Sessions) []console.Face {
	drafts, activity := &approvals.Drafts{Board: b.Board, Acts: fakeActs}, &hsms.Activity{}
	b.Ledger.Rosters, b.Ledger.Request, b.Ledger.Enrolments = b.Board.Rosters, b.Board.Show, b.Enrolments.List
	b.Ledger.Accounts = b.Machines.List

	catalog := f.catalog()
	invitations := fakeprograms.DevicesAndHost{Devices: b.Devices}
	authority := &ra.Service{
		Registry: fakeHierarchy{}, Authority: fakeAuthority{f: f}, Inventory: f.CA, Revoker: f.CA, Lists: b.Drills,
		Archive: b.Drills, Recalls: fakeprograms.Recalls{}, Board: b.Board, RevokeAlone: b.RevokeAlone,
	}

	return []console.Face{
		&signin.Pages{
			Sessions: open, Board: b.Board, Enrolments: b.Enrolments, Provider: b.Provider, Secret: b.Secret,
			Record: b.Session, Refused: b.Refused, Now: b.Now,
		},
		&overview.Pages{
			Cluster: f.Cluster, Certificates: b.Certificates, Board: b.Board,
			FailedOrders: acme.OrderSearch(f.Office.ACMESearchOrders).FailedLately,
			Health:       fakeHealth{f}, Catalog: catalog, Enrolments: b.Enrolments.List,
			ACMEDirectory: b.ACMEDirectory, First: &overview.FirstUses{Signed: yes, Encrypted: yes},
		},
		&certificates.Pages{
			RA: authority, Inventory: b.Certificates, SavedViews: b.Sessions, Ledger: b.Ledger, Drafts: drafts,
			Catalog: catalog,
		},
		&issue.Pages{RA: authority, Registry: fakeHierarchy{}, Catalog: catalog, Drafts: drafts},
		&endpoints.Pages{
			Watcher: &endpoint.Watcher{
				Results: f.endpoints, Certificate: f.CA.CertificateByDER, Write: catalog.Write, Dial: noNetwork,
				Roots: func() [][]byte { return nil },
			},
			Append: func(ctx context.Context, _ audit.Entry, rows ...audit.Projection) (audit.Appended, error) {
				if f.LedgerErr != nil {
					return audit.Appended{}, f.LedgerErr
				}
				return audit.Appended{}, catalog.Write(ctx, rows...)
			},
		},
		&algorithms.Pages{Report: f.algorithms},
		&acmepages.Pages{Records: f.Office, Office: f.Office, Policies: f.Policies.InForce},
		&hsms.Pages{
			Cluster: f.Cluster, Membership: f.Cluster, Custody: f.Cluster, Drift: f.Cluster, Tokens: fakeTokens{},
			Activity: activity, Ledger: b.Ledger, Drafts: drafts,
		},
		&keys.Pages{
			Life: f.keyLife(), Cluster: f.Cluster, Lifecycle: f.Cluster, Imports: f.Cluster,
			Encryption: fakesealing.Service{}.Describe,
			InUse:      keyInUse, OpenPGPKey: openPGPKey, Machines: b.Machines.List, Backups: fakeBackups{f}.Holders,
			Issuers: fakeHierarchy{}.Issuers, Ledger: b.Ledger, Drafts: drafts,
		},
		&cas.Pages{
			Issuers: fakeHierarchy{}.Issuers, CRL: fakeHierarchy{}.CRL, Rotation: fakeHierarchy{}.Rotation,
			Profiles: fakeHierarchy{}.Profiles, Members: f.Cluster.Members,
			Drills: b.Drills, Report: b.Drills.Report, Renewals: f.Office, Keys: f.Cluster.Keys, Ledger: b.Ledger, Drafts: drafts,
		},
		&backups.Pages{
			Backups: fakeBackups{f}, Health: fakeHealth{f}.Report, Manifest: fakeBackups{f}.Manifest, Ledger: b.Ledger, Drafts: drafts,
			Configured: func() ([]string, error) { return []string{"spare"}, nil },
			Candidate: func(_ context.Context, name string) (admin.RecipientParameters, error) {
				return admin.RecipientParameters{Name: name, Serial: "5e71a1"}, f.BackupFault
			},
		},
		&signing.Pages{
			Signer: f.Signer, Examine: examined, Life: f.keyLife(), Requests: b.Board.List, Ledger: b.Ledger, FileName: noName,
			Request: b.Board.Show, Releases: fakeReleases{},
		},
		sealingPages(f.keyLife()),
		&policies.Pages{
			Policies: f.Policies, Preview: f.CA.Preview, Plan: fakesealing.Service{}.Plan, Signers: f.describer(b), Drafts: drafts,
			Issuers: fakeHierarchy{}.Issuers, Keys: f.Cluster.Keys, Machines: b.Machines.List,
			Kinds: requests.PolicyKinds(features.All()), Withheld: features.All().WithheldProfiles(b.Features),
		},
		&ledger.Pages{
			Ledger: b.Ledger, Keys: f.keyLife().List, Members: f.Cluster.Members,
			Replacement: func(context.Context) ([]byte, error) { return nil, nil },
		},
		&evidence.Pages{Tasks: faketasks.Queue{}},
		&approvals.Pages{
			Board: b.Board, Expiring: b.Expiring, Drafts: drafts, Ledger: b.Ledger,
			HasChecked: fakeReleases{}.HasReviewedAll, Mismatches: fakeReleases{}.Mismatches,
		},
		&officers.Pages{Ledger: b.Ledger, Rosters: b.Board.Rosters, Enrolments: b.Enrolments, Scopes: f.Scopes(), Drafts: drafts},
		&serviceaccounts.Pages{
			Offers: features.All().Offers(), Machines: b.Machines, Keys: f.Cluster.Keys, Scopes: f.Scopes(), Drafts: drafts,
		},
		&connect.Pages{
			Features: features.All(), On: b.Features,
			Planner: fakesealing.Planner{}, Keys: f.Cluster.Keys, Request: b.Board.Show, Drafts: drafts,
		},
		&use.Pages{Signer: refusingSigner{f.Signer}, Cipher: fakesealing.Service{}, Keys: f.Cluster.Keys},
		&settings.Pages{Service: f.Service, Targets: []notices.TargetSummary{
			{Name: "ops", To: "hooks.corp.example", Events: event.Subscribable[1:5]},
			{Name: "pay", Mail: true, To: "pay@corp.example", Names: []string{"pay.corp.example"}},
		}},
		&auth.Pages{Workloads: fakeprograms.Programs{}, Mounts: fakeprograms.Programs{}.Mounts},
		&devices.Pages{
			Devices: invitations, Certificates: b.Certificates.Certificates, Refusals: fakeprograms.Programs{}.Refusals,
			Planner: fakesealing.Planner{}, Drafts: drafts,
		},
		&ssh.Pages{
			SSH: b.SSH, Invitations: invitations, Refusals: fakeprograms.Programs{}.Refusals,
			Planner: fakesealing.Planner{}, Drafts: drafts,
		},
		&loginpages.Pages{Logins: f.Logins, Refused: b.Refused},
		&account.Pages{Board: b.Board, Enrolments: b.Enrolments, Drafts: drafts},
	}
}

// Scopes lists what the fixture's roles can be limited to.
func (f *Fixture) Scopes() *officers.Scopes {
	return &officers.Scopes{Issuers: fakeHierarchy{}.Issuers, Profiles: fakeHierarchy{}.Profiles, Keys: f.Cluster.Keys}
}

// Challenge is one that the fixture's console would accept for a purpose.
func (f *Fixture) Challenge(purpose string) []byte {
	return (&signin.Pages{Secret: f.Backend.Secret, Now: f.Backend.Now}).NewChallenge(purpose)
}

func sealingPages(life opskeys.Service) *encryption.Pages {
	return &encryption.Pages{
		Life:    life,
		Service: fakesealing.Service{Text: "<b>\u202e"},
		Tenants: fakesealing.Tenants{Text: "<b>\u202e"},
		Proof: func(_ context.Context, done uint64, use int) ([]byte, error) {
			return fmt.Appendf(nil, "[%d, %d]", done, use), nil
		},
		NewToken: func(context.Context, admin.Principal, string, []rbac.Assignment, time.Duration) (string, admin.Machine, error) {
			return "chy_0000000000000000_" + strings.Repeat("0", 64), admin.Machine{}, nil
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
	_, list, err := fakeReleases{}.Files(ctx, nil)
	return list, err
}

func (f *Fixture) describer(b Backend) *requests.Describer {
	return requests.NewDescriber(requests.Sources{
		Features: features.All(), OfFeatures: filesigning.Assessors(fakeRequestSource{f.Signer}),
		Keys: f.keyLife(), Plan: fakesealing.Service{}.Plan, Certificate: b.Certificates.Certificate, Report: b.Drills.Report,
		Accounts: b.Machines.List, Rosters: f.Board.Rosters, Requests: f.Board.List,
		Issuers: fakeHierarchy{}.Issuers, Members: f.Cluster.Members,
		InUse:      func(context.Context, string) (int, error) { return CertificatesInUse, nil },
		Recipients: func(context.Context) ([]hsmstore.RecipientRecord, error) { return nil, nil },
		Log:        slog.New(slog.NewTextHandler(f.Logged, nil)),
		Approvers: func(context.Context) (map[string][]string, error) {
			return map[string][]string{"eve": {"release"}, "gone": {"tools"}}, nil
		},
	})
}
