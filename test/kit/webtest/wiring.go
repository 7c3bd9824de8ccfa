package webtest

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/admin/logins"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/credential"
	"chancery/cmd/features"
	"chancery/enrol/devices"
	"chancery/hsmstore"
	"chancery/internal/clients"
	"chancery/internal/egress"
	"chancery/ops/algorithms"
	"chancery/ops/ra"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/test/fake/fakeencryption"
	"chancery/test/fake/fakelogins"
	"chancery/test/fake/fakeprograms"
	"chancery/test/fake/faketasks"
	"chancery/test/fake/stub"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/compat/gateway"
	"chancery/web/downloads"
	"chancery/web/landing"
	"chancery/web/manual"
	"chancery/web/repository"
	"chancery/web/rest"
	acmerest "chancery/web/rest/acme"
	"chancery/web/rest/auth"
	restdevices "chancery/web/rest/devices"
	encryptionrest "chancery/web/rest/encryption"
	signingrest "chancery/web/rest/signing"
	"chancery/web/rest/ssh"
)

// Parts are the fakes behind the edge and all its handlers. A test replaces one before the edge is built.
type Parts struct {
	CA              any // see [role]
	ACME            http.Handler
	Office          any // see [role]
	Console         http.Handler
	AuditLog        FakeAuditLog
	Files           any // see [role]
	TSA             signingrest.TSA
	TSARate         int
	Approvals       Approvals
	Drills          Drills
	Policies        rest.Policies
	Officers        rest.Enrolments
	HSM             any // see [role]
	Backup          rest.Backups
	Tokens          rest.Tokens
	Ready           func(ctx context.Context) error
	Findings        func(ctx context.Context) []api.Finding
	AdminToken      func(token string) bool
	TokenOver       func(ctx context.Context) (bool, error)
	ServiceAccounts ServiceAccounts
	Workloads       Workloads
	Refused         func(audit.Refusal)
	RevokeAlone     int
	CfsslAuth       bool
	PublicURL       string
	PublicHTTPURL   string
	Dev             bool
	Landing         landing.Page
	Clients         clients.Folder
	Log             *slog.Logger
	GetCertificate  func(*tls.ClientHelloInfo) (*tls.Certificate, error)
}

// One fake serves several handlers.
type (
	Approvals interface {
		ra.Approvals
		signingrest.Approvals
		rest.Approvals
	}
	ServiceAccounts interface {
		rest.ServiceAccounts
		web.ServiceAccounts
	}
	Drills interface {
		ra.Lists
		ra.Archive
		ra.Drills
	}
	Workloads interface {
		rest.Workloads
		web.Workloads
	}
)

// role returns the part of a large fake that one set of handlers needs. If the fake lacks it, web.New refuses the handlers.
func role[Role any](fake any) Role {
	r, _ := fake.(Role)
	return r
}

func stillAuthorized(context.Context, admin.Creator) (admin.Principal, error) {
	return admin.Principal{Kind: admin.ByAdminToken}, nil
}

// Budget has room for two files of one caller, and refuses at once.
var Budget = bodies.Limits{
	WithRole:    bodies.Size{Memory: 128 << 20, Disk: 1 << 20, Files: 4},
	WithoutRole: bodies.Size{Memory: 32 << 20, Disk: 1 << 20, Files: 4},
}

// NewServer wires the parts as the real server does.
func (p Parts) NewServer() (*web.Server, error) {
	terminals := fakelogins.New(func(ctx context.Context) (admin.History, error) { return p.Approvals.UserLists(ctx) }, time.Now)
	fakelogins.Fill(terminals, ApprovalID)
	credentials := &credential.Checker{Inventory: role[credential.Inventory](p.CA), Creators: stub.Creators(stillAuthorized), Now: time.Now}
	cfg := web.Config{
		Registry:    role[web.Registry](p.CA),
		Credentials: credentials,
		Approvals:   p.Approvals, ServiceAccounts: p.ServiceAccounts, Workloads: p.Workloads, Logins: terminals,
		Bodies:     bodies.New(Budget),
		AdminToken: p.AdminToken, TokenOver: p.TokenOver, Ready: p.Ready, Findings: p.Findings, Refused: p.Refused,
		PublicURL: p.PublicURL, PublicHTTPURL: p.PublicHTTPURL, Dev: p.Dev, Log: p.Log, GetCertificate: p.GetCertificate,
	}

	handlers := append(p.restHandlers(credentials, terminals),
		&web.Mount{Prefix: "/acme/", Handler: p.ACME},
		&web.Mount{Prefix: "/console/", Handler: p.Console, Pages: true},
		&acmerest.Handlers{Records: role[acmerest.Records](p.Office), Office: role[acmerest.Office](p.Office)},
		&signingrest.Signing{
			Approvals: p.Approvals,
			Catalog:   signing.Catalog{Source: role[signing.CatalogSource](p.Files)},
			OpenPGP:   role[signingrest.OpenPGP](p.Files),
			Signer:    role[signingrest.Signer](p.Files),
			Releases:  role[signingrest.Releases](p.Files),
			Requests:  signing.Requests{Approvals: p.Approvals, Signatures: role[signing.SignatureFinder](p.Files)},
			Refused:   p.Refused,
		},
		&signingrest.Verification{
			Spool: role[signingrest.Spool](p.Files),
			Examiner: &examine.Examiner{
				CA: role[examine.Authority](p.CA), Signatures: role[examine.Signatures](p.Files), Client: egress.PublicClient(), Log: p.Log,
			},
		},
		&signingrest.Timestamps{TSA: p.TSA, TSARate: p.TSARate},
		&encryptionrest.Handlers{
			Service: fakeencryption.Service{}, Tenants: fakeencryption.Tenants{}, Objects: fakeencryption.Objects{},
			Media: fakeencryption.Service{},
		},
		&gateway.Root{Handler: p.ACME}, &web.Mount{Prefix: "/v1/", Handler: p.ACME}, &web.Mount{Prefix: "/xks/", Handler: p.ACME},
		&auth.Handlers{Workloads: fakeprograms.Programs{}, Mounts: fakeprograms.Programs{}.Mounts},
		&restdevices.Handlers{Devices: fakeprograms.Devices{}},
		&ssh.Handlers{Issuer: fakeprograms.SSH{}, Inventory: fakeprograms.SSH{}, CAs: fakeprograms.SSH{}},
		&web.Mount{Prefix: devices.ESTPrefix, Handler: p.ACME}, &web.Mount{Prefix: devices.SCEPPrefix, Handler: p.ACME, Plain: true},
		&repository.Handlers{
			Registry:  role[repository.Registry](p.CA),
			Publisher: role[repository.Publisher](p.CA),
			Responder: role[repository.Responder](p.CA),
		},
		&landing.Handlers{Landing: p.Landing},
		&manual.Handlers{},
		&downloads.Handlers{Clients: p.Clients},
	)
	return web.New(cfg, handlers...)
}

func (p Parts) restHandlers(credentials *credential.Checker, terminals *logins.Service) []web.Handlers {
	registry := role[rest.Registry](p.CA)
	cluster := role[rest.Cluster](p.HSM)
	orders := hsmstore.KeyRecord{Name: "orders", Purpose: audit.PurposeEncryption, Algorithm: "HMAC-256", State: hsmstore.KeyUsable}
	keys := fakeencryption.KeyService(func() []hsmstore.KeyInfo { return append(cluster.Keys(), hsmstore.KeyInfo{KeyRecord: orders}) })
	issuers := func(ctx context.Context) ([]ca.IssuerInfo, error) { return registry.Issuers(ctx) }
	authority := &ra.Service{
		Registry: role[ra.Registry](p.CA), Authority: role[ra.Authority](p.CA), Inventory: role[ra.Inventory](p.CA),
		Revoker: role[ra.Revoker](p.CA), Lists: p.Drills, Archive: p.Drills, Compromises: fakeprograms.Compromises{},
		Approvals: p.Approvals, Drills: p.Drills, Importer: role[ra.Importer](p.CA), Renewals: role[ra.Renewals](p.Office),
		CRLImporter: role[ra.CRLImporter](p.CA), Credentials: credentials, RevokeAlone: p.RevokeAlone,
	}

	return []web.Handlers{
		&rest.CertificateHandlers{
			RA: authority, Registry: registry, Inventory: role[rest.Inventory](p.CA), Catalog: tooManyToSort{},
			Revoker: role[rest.Revoker](p.CA), SSHRevocations: noSSHRevocations{}, ServiceAccounts: p.ServiceAccounts,
			CfsslAuth: p.CfsslAuth,
		},
		&rest.CAHandlers{
			RA: authority, Registry: registry,
			Algorithms: &algorithms.Service{Certificates: oneLeaf{}, Issuers: issuers, Keys: keys.List, Now: time.Now},
		},
		&rest.HSMHandlers{
			Cluster: cluster, Membership: role[rest.Membership](p.HSM), Custody: role[rest.Custody](p.HSM),
			Drift: role[rest.Drift](p.HSM), Tokens: p.Tokens,
		},
		&rest.KeyHandlers{
			Authority: role[rest.Authority](p.CA), Cluster: cluster, Keys: keys, Lifecycle: role[rest.Lifecycle](p.HSM),
			Imports: role[rest.Imports](p.HSM), Features: features.All(),
		},
		&rest.BackupHandlers{Tokens: p.Tokens, Backups: p.Backup, BackupSets: fakeBackup{}},
		&rest.PolicyHandlers{
			RA: authority, ACMENames: acme.Names{}, Policies: p.Policies, PolicyPlanner: fakeencryption.Service{},
			Features: features.All(),
		},
		&rest.AuditLogHandlers{AuditLog: p.AuditLog, AuditTasks: faketasks.Queue{}, Why: noRecords{}},
		&rest.ApprovalHandlers{
			Keys: keys, Approvals: p.Approvals, Describer: fakeDescriber{}, Limits: fakeLimits{}, Connections: fakeencryption.Planner{},
			Enrolments: p.Officers, AuditLog: p.AuditLog, Features: features.All(),
		},
		&rest.AccessHandlers{
			RA: authority, Logins: terminals, ServiceAccounts: p.ServiceAccounts, Workloads: p.Workloads, Lineage: fakeLineage{},
		},
		&rest.NodeHandlers{Node: fakeNode{}, Health: fakeNode{}},
	}
}

type tooManyToSort struct{}

func (tooManyToSort) Sorted(context.Context, ca.Query, catalog.Order) (ca.Page, error) {
	return ca.Page{}, catalog.ErrTooMany
}

type noSSHRevocations struct{}

func (noSSHRevocations) BlockedKeys(context.Context) ([]api.BlockedKey, error) { return nil, nil }

// oneLeaf is a store with one valid certificate.
type oneLeaf struct{}

func (oneLeaf) Walk(_ context.Context, now time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error {
	fn("issuing", "tls-server", now, PKI().Leaf)
	return nil
}
