package webtest

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"time"

	"chancery/acme"
	"chancery/admin"
	"chancery/api"
	"chancery/audit"
	"chancery/ca"
	"chancery/ca/catalog"
	"chancery/ca/credential"
	"chancery/cmd/features"
	"chancery/enrol/devices"
	"chancery/feature"
	"chancery/hsmstore"
	"chancery/ops/algorithms"
	"chancery/ops/ra"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/test/fake/fakelogins"
	"chancery/test/fake/fakeprograms"
	"chancery/test/fake/fakesealing"
	"chancery/test/fake/faketasks"
	"chancery/web"
	"chancery/web/bodies"
	"chancery/web/compat/gateway"
	"chancery/web/landing"
	"chancery/web/manual"
	"chancery/web/repository"
	acmerest "chancery/web/rest/acme"
	algorithmsrest "chancery/web/rest/algorithms"
	"chancery/web/rest/approvals"
	"chancery/web/rest/audittasks"
	"chancery/web/rest/auth"
	"chancery/web/rest/backups"
	"chancery/web/rest/cas"
	"chancery/web/rest/certificates"
	"chancery/web/rest/connect"
	"chancery/web/rest/contentkeys"
	"chancery/web/rest/descendants"
	restdevices "chancery/web/rest/devices"
	encryptionrest "chancery/web/rest/encryption"
	"chancery/web/rest/hsms"
	"chancery/web/rest/keys"
	"chancery/web/rest/ledger"
	"chancery/web/rest/logins"
	"chancery/web/rest/officers"
	"chancery/web/rest/policies"
	"chancery/web/rest/serviceaccounts"
	"chancery/web/rest/settings"
	signingrest "chancery/web/rest/signing"
	"chancery/web/rest/ssh"
)

// Parts are the fakes behind the edge and all its faces. A test replaces one before the edge is built.
type Parts struct {
	CA              any // see [role]
	ACME            http.Handler
	Office          any // see [role]
	Console         http.Handler
	Checkpoint      func(ctx context.Context) (string, error)
	Proof           func(ctx context.Context, serial string) ([]byte, error)
	LeafProof       func(ctx context.Context, index uint64) ([]byte, error)
	Tile            func(ctx context.Context, level int, n, w uint64) ([]byte, error)
	Entries         func(ctx context.Context, n, w uint64) ([]byte, error)
	Files           any // see [role]
	TSA             signingrest.TSA
	TSARate         int
	Approvals       Approvals
	Drills          Drills
	Policies        policies.Book
	Officers        officers.Enrolments
	HSM             any // see [role]
	Backup          backups.Backups
	BackupCandidate func(ctx context.Context, name string) (admin.RecipientParameters, error)
	Candidate       func(ctx context.Context, name string) (admin.MemberParameters, error)
	Tokens          hsms.Tokens
	Find            func(ctx context.Context, below uint64, f audit.Filter, limit int) (audit.FoundPage, error)
	Bundle          func(ctx context.Context, index uint64) ([]byte, error)
	Ready           func(ctx context.Context) error
	Findings        func(ctx context.Context) []api.Finding
	Status          func(ctx context.Context) api.Status
	AdminToken      func(token string) bool
	TokenOver       func(ctx context.Context) (bool, error)
	Machines        Machines
	Workloads       Workloads
	Refused         func(audit.Refusal)
	TestNotice      func(ctx context.Context, target string) (known bool, err error)
	Settings        func() api.Settings
	Erase           func(ctx context.Context, which audit.Selection, reason, requester, client string) (erased int, err error)
	RevokeAlone     int
	CfsslAuth       bool
	PublicURL       string
	PublicHTTPURL   string
	Dev             bool
	Landing         landing.Page
	Log             *slog.Logger
	GetCertificate  func(*tls.ClientHelloInfo) (*tls.Certificate, error)
}

// One fake serves several faces.
type (
	Approvals interface {
		ra.Board
		signingrest.Board
		approvals.Board
		officers.Board
		web.Board
	}
	Machines interface {
		certificates.Machines
		serviceaccounts.Machines
		web.Machines
	}
	Drills interface {
		ra.Lists
		cas.Drills
		cas.Archive
	}
	Workloads interface {
		serviceaccounts.Workloads
		web.Workloads
	}
)

// role returns the part of a large fake that one face needs. If the fake lacks it, web.New refuses the face.
func role[Role any](fake any) Role {
	r, _ := fake.(Role)
	return r
}

// Budget has room for two files of one caller, and refuses at once.
var Budget = bodies.Limits{
	WithRole:    bodies.Size{Memory: 128 << 20, Disk: 1 << 20, Files: 4},
	WithoutRole: bodies.Size{Memory: 32 << 20, Disk: 1 << 20, Files: 4},
}

// NewServer wires the parts as the real server does.
func (p Parts) NewServer() (*web.Server, error) {
	terminals := fakelogins.New(func(ctx context.Context) (admin.History, error) { return p.Approvals.Rosters(ctx) }, time.Now)
	fakelogins.Fill(terminals, ApprovalID)
	credentials := &credential.Checker{Inventory: role[credential.Inventory](p.CA), Now: time.Now}
	cfg := web.Config{
		Registry:    role[web.Registry](p.CA),
		Credentials: credentials,
		Board:       p.Approvals, Machines: p.Machines, Workloads: p.Workloads, Logins: terminals,
		Bodies:     bodies.New(Budget),
		AdminToken: p.AdminToken, TokenOver: p.TokenOver, Ready: p.Ready, Findings: p.Findings, Refused: p.Refused,
		PublicURL: p.PublicURL, PublicHTTPURL: p.PublicHTTPURL, Dev: p.Dev, Log: p.Log, GetCertificate: p.GetCertificate,
	}

	authority := &ra.Service{
		Registry: role[ra.Registry](p.CA), Authority: role[ra.Authority](p.CA), Inventory: role[ra.Inventory](p.CA),
		Revoker: role[ra.Revoker](p.CA), Lists: p.Drills, Archive: p.Drills, Recalls: fakeprograms.Recalls{}, Board: p.Approvals,
		Credentials: credentials, RevokeAlone: p.RevokeAlone,
	}

	return web.New(cfg,
		&web.Mount{Prefix: "/acme/", Handler: p.ACME},
		&web.Mount{Prefix: "/console/", Handler: p.Console, Pages: true},
		&certificates.Issuance{RA: authority, Registry: role[certificates.Registry](p.CA), Machines: p.Machines, CfsslAuth: p.CfsslAuth},
		&certificates.Search{
			RA:        authority,
			Inventory: role[certificates.Inventory](p.CA),
			Sorted:    func(context.Context, ca.Query, catalog.Order) (ca.Page, error) { return ca.Page{}, catalog.ErrTooMany },
		},
		&certificates.Revocation{RA: authority},
		&certificates.BlockedKeys{
			Blocklist:    role[certificates.Blocklist](p.CA),
			OfOtherKinds: func(context.Context) ([]api.BlockedKey, error) { return nil, nil },
		},
		&certificates.EarlyRenewal{
			Registry: role[certificates.Registry](p.CA),
			RA:       authority,
			Office:   role[certificates.Office](p.Office),
		},
		&acmerest.Face{Records: role[acmerest.Records](p.Office), Office: role[acmerest.Office](p.Office)},
		&hsms.Face{
			Membership: role[hsms.Membership](p.HSM), Custody: role[hsms.Custody](p.HSM), Drift: role[hsms.Drift](p.HSM),
			Cluster: role[hsms.Cluster](p.HSM), Tokens: p.Tokens, Candidate: p.Candidate,
		},
		&keys.Face{
			Authority: role[keys.Authority](p.CA),
			Lifecycle: role[keys.Lifecycle](p.HSM),
			Imports:   role[keys.Imports](p.HSM),
			Cluster:   role[keys.Cluster](p.HSM),
			Life:      fakesealing.Life(func() []hsmstore.KeyInfo { return role[hsms.Cluster](p.HSM).Keys() }),
		},
		&cas.Face{Registry: role[cas.Registry](p.CA), Importer: role[cas.Importer](p.CA), Archive: p.Drills, Drills: p.Drills},
		&descendants.Face{Find: fakeDescendants},
		&algorithmsrest.Face{Report: algorithmsOf(p).Report},
		&backups.Face{Backups: p.Backup, BackupCandidate: p.BackupCandidate, WriteSets: writeSets},
		&signingrest.Signing{
			Board:    p.Approvals,
			Keys:     role[signingrest.Keys](p.Files),
			Signer:   role[signingrest.Signer](p.Files),
			Releases: role[signingrest.Releases](p.Files),
			Requests: signing.Requests{Board: p.Approvals, Signatures: role[signing.SignatureFinder](p.Files)},
			Refused:  p.Refused,
		},
		&signingrest.Verification{
			Spool:    role[signingrest.Spool](p.Files),
			Examiner: &examine.Examiner{CA: role[examine.Authority](p.CA), Signatures: role[examine.Signatures](p.Files), Log: p.Log},
		},
		&signingrest.Timestamps{TSA: p.TSA, TSARate: p.TSARate},
		&encryptionrest.Face{Service: fakesealing.Service{}, Tenants: fakesealing.Tenants{}, Objects: fakesealing.Objects{}},
		&contentkeys.Face{Service: fakesealing.Service{}},
		&gateway.Root{Handler: p.ACME}, &web.Mount{Prefix: "/v1/", Handler: p.ACME}, &web.Mount{Prefix: "/xks/", Handler: p.ACME},
		&policies.Face{
			Authority: role[policies.Authority](p.CA), Book: p.Policies, Plan: fakesealing.Service{}.Plan,
			Withheld: features.All().WithheldProfiles(feature.Set{}), DefaultProvisioner: acme.Names{}.ImpliedProvisioner,
		},
		&ledger.Face{
			Checkpoint: p.Checkpoint, Proof: p.Proof, LeafProof: p.LeafProof,
			Tile: p.Tile, Entries: p.Entries, Find: p.Find,
			PublicBundle: func(ctx context.Context, _ string) ([]byte, error) { return p.Bundle(ctx, 7) },
			Bundle:       p.Bundle, Erase: p.Erase, Why: noRecords{},
			UseBundle: func(ctx context.Context, done uint64, _ int) ([]byte, error) { return p.Bundle(ctx, done) },
		},
		&ledger.Feed{
			Records: func(_ context.Context, from, _ uint64) (ledger.Records, error) {
				return ledger.Records{Certificates: []ledger.Record{{Entry: from, Value: []byte("DER")}}}, nil
			},
			Authorities: func(context.Context) (ledger.Authorities, error) {
				return ledger.Authorities{Issuers: [][]byte{[]byte("DER")}}, nil
			},
		},
		&audittasks.Face{Tasks: faketasks.Queue{}},
		&approvals.Face{
			Board: p.Approvals, Key: fakesealing.AnyKey, Purposes: fakesealing.Life(nil).Purposes, Ceilings: fakeCeilings,
			Describer: fakeDescriber{},
		},
		&connect.Face{Service: fakesealing.Planner{}, Offers: features.All().Offers(), Request: fakesealing.Connection},
		&officers.Face{Board: p.Approvals, Enrolments: p.Officers},
		&auth.Face{Workloads: fakeprograms.Programs{}, Mounts: fakeprograms.Programs{}.Mounts},
		&restdevices.Face{Devices: fakeprograms.Devices{}},
		&ssh.Face{Issuer: fakeprograms.SSH{}, Inventory: fakeprograms.SSH{}, CAs: fakeprograms.SSH{}},
		&web.Mount{Prefix: devices.ESTPrefix, Handler: p.ACME}, &web.Mount{Prefix: devices.SCEPPrefix, Handler: p.ACME, Plain: true},
		&logins.Face{Logins: terminals},
		&serviceaccounts.Face{
			Inventory: role[serviceaccounts.Inventory](p.CA), Machines: p.Machines, Rotations: role[serviceaccounts.Rotations](p.Machines),
			Workloads: p.Workloads,
		},
		&settings.Face{TestNotice: p.TestNotice, Settings: p.Settings, Status: p.Status},
		&repository.Face{
			Registry:  role[repository.Registry](p.CA),
			Publisher: role[repository.Publisher](p.CA),
			Responder: role[repository.Responder](p.CA),
		},
		&landing.Face{Landing: p.Landing},
		&manual.Face{},
	)
}

// oneLeaf is a store with one valid certificate.
type oneLeaf struct{}

func (oneLeaf) Walk(_ context.Context, now time.Time, fn func(issuer, profile string, notAfter time.Time, der []byte)) error {
	fn("issuing", "tls-server", now, PKI().Leaf)
	return nil
}

func algorithmsOf(p Parts) *algorithms.Service {
	return &algorithms.Service{
		Certificates: oneLeaf{}, Now: time.Now,
		Issuers: func(ctx context.Context) ([]ca.IssuerInfo, error) { return role[cas.Registry](p.CA).Issuers(ctx) },
		Keys:    fakesealing.Life(func() []hsmstore.KeyInfo { return role[hsms.Cluster](p.HSM).Keys() }).List,
	}
}
