package server

import (
	"context"
	"math"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/catalog"
	"chancery/dbstore"
	"chancery/enrol/devices"
	"chancery/enrol/est"
	"chancery/kms"
	"chancery/ops/descent"
	"chancery/web"
	"chancery/web/compat/aws"
	"chancery/web/compat/gateway"
	"chancery/web/compat/vault"
	"chancery/web/compat/xks"
	"chancery/web/landing"
	"chancery/web/repository"
	acmerest "chancery/web/rest/acme"
	"chancery/web/rest/algorithms"
	"chancery/web/rest/approvals"
	"chancery/web/rest/auth"
	"chancery/web/rest/backups"
	"chancery/web/rest/cas"
	"chancery/web/rest/certificates"
	"chancery/web/rest/connect"
	"chancery/web/rest/contentkeys"
	"chancery/web/rest/descendants"
	devicesrest "chancery/web/rest/devices"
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
	sshrest "chancery/web/rest/ssh"
)

// newEdge builds the HTTP edge from the list of its faces.
func (s *server) newEdge(ctx context.Context, f *services, pages http.Handler) (*web.Server, error) {
	tokenOK, err := isAdminToken(ctx, s)
	if err != nil {
		return nil, err
	}
	cfg := web.Config{
		Registry: s.authority.Registry, Credentials: s.credentials, Board: f.board, Machines: f.machines, Workloads: f.workloads,
		Logins: f.logins, Lineage: s.authority.Registry, Bodies: f.bodies,
		AdminToken: tokenOK, TokenOver: s.adminTokenRefused(f.board), Ready: s.health.ready, Findings: s.health.public,
		Refused:   s.ledger.Refused,
		PublicURL: s.cfg.PublicURL, PublicHTTPURL: s.cfg.PublicHTTPURL, Dev: s.dev, Log: s.log, GetCertificate: f.own.get,
	}
	sorted := &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe}
	tokens, view := s.tokens(), s.ledgerView()
	backend := &gateway.Backend{Sealing: s.sealer, Signer: s.files, Machines: f.machines, Refused: s.ledger.Refused,
		Tokens: f.workloads, Mounts: f.mounts, SSH: f.ssh, Bodies: f.bodies, Timeout: s.cfg.Sealing.RequestTime(), Log: s.log}
	edge, err := web.New(cfg,
		&web.Mount{Prefix: "/acme/", Handler: f.acmeServer.Handler()},
		&web.Mount{Prefix: "/console/", Handler: pages, Pages: true},
		&web.Mount{Prefix: devices.ESTPrefix, Handler: &est.Server{Devices: f.devices, Registry: s.authority.Registry}},
		&web.Mount{Prefix: devices.SCEPPrefix, Plain: true, Handler: f.scep},
		&devicesrest.Face{Devices: f.devices},
		&sshrest.Face{Issuer: f.ssh, Inventory: f.ssh, CAs: f.ssh},
		&certificates.Issuance{
			Registry: s.authority.Registry, Inventory: s.authority.Inventory, Authority: s.authority,
			Renewals: s.credentials, Board: f.board, Machines: f.machines, CfsslAuth: s.cfg.CfsslAuth,
		},
		&certificates.Search{Inventory: s.authority.Inventory, Sorted: sorted.Sorted},
		&certificates.Revocation{
			Inventory: s.authority.Inventory, Revoker: s.authority.Revoker, Selections: s.authority.Revoker,
			Board: f.board, RevokeAlone: s.cfg.RevokeAloneLimit(),
		},
		&certificates.BlockedKeys{Blocklist: s.authority.Revoker, SSHRevocations: s.sshRevoked.All},
		&certificates.EarlyRenewal{Registry: s.authority.Registry, Inventory: s.authority.Inventory, Office: f.acmeServer.Office},
		&acmerest.Face{Records: s.db.ACME(), Office: f.acmeServer.Office},
		&hsms.Face{
			Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift,
			Cluster: s.hsm, Tokens: tokens, Candidate: tokens.Candidate,
		},
		&keys.Face{
			Authority: s.authority, Lifecycle: s.sealer.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports, Cluster: s.hsm, Life: keyLife(s),
		},
		&cas.Face{
			Registry: s.authority.Registry, Importer: importer{s.adoptions, s.authority.Revoker}, Archive: s.authority.Archive,
			Drills: f.drills,
		},
		&algorithms.Face{Report: f.algorithms.Report},
		&backups.Face{Backups: s.backups(), BackupCandidate: tokens.recipientParameters},
		&signingrest.Signing{Board: f.board, Keys: s.files, Signer: s.files, Refused: s.ledger.Refused},
		&signingrest.Verification{Spool: s.files, Examiner: s.examiner()},
		&signingrest.Timestamps{
			TSA: f.tsa, Earlier: earlierStampPolicies(s.cfg.Signing.TSAPolicy, s.ledger.ID()), TSARate: s.cfg.Signing.StampsPerSecond(),
		},
		&encryptionrest.Face{Service: s.sealer, Tenants: s.sealer.Tenants, Objects: s.sealer.Objects},
		&contentkeys.Face{Service: kms.Media{Service: s.sealer}},
		&gateway.Root{Handler: aws.Handler(backend)},
		&web.Mount{Prefix: vault.Prefix, Handler: vault.Handler(backend), Methods: []string{vault.MethodList}},
		&web.Mount{Prefix: xks.Prefix, Handler: xks.Handler(backend, s.hsm.Members)},
		&policies.Face{Authority: s.authority, Book: s.policies, ACMENames: acmeNames(s), Plan: policyActs(s).Plan},
		&ledger.Face{
			Checkpoint: s.checkpoint.Latest, Proof: view.proof, LeafProof: view.leafProof,
			Tile: s.checkpoint.PublishedTile, Entries: s.checkpoint.PublishedEntries, Find: view.find,
			Bundle: view.bundle, PublicBundle: view.publicBundle, UseBundle: view.useBundle, Erase: s.ledger.Erase,
		},
		&approvals.Face{Board: f.board, Key: keyLife(s).Find},
		&connect.Face{Service: s.connections, Site: s.shell(f.landing).Site(), Request: f.board.Show},
		&officers.Face{Board: f.board, Enrolments: f.enrolments},
		&serviceaccounts.Face{Inventory: s.authority.Inventory, Machines: f.machines, Rotations: f.machines, Workloads: f.workloads},
		&auth.Face{Workloads: f.workloads, Mounts: f.mounts.Mounts},
		&descendants.Face{Find: newDescent(s, f).Find},
		&logins.Face{Logins: f.logins},
		&settings.Face{TestNotice: s.outbound.notices.Try, Settings: s.service().Settings, Status: s.health.status},
		&repository.Face{Registry: s.authority.Registry, Publisher: s.authority.Publisher, Responder: f.ocsp, Keyless: s.keyless},
		&landing.Face{Landing: f.landing},
	)
	if err != nil {
		return nil, err
	}
	backend.Ready = edge.Ready
	backend.ByCertificate = edge.ByCertificate
	return edge, nil
}

// newDescent returns what finds the descendants of a credential.
func newDescent(s *server, f *services) *descent.Service {
	return &descent.Service{
		Accounts:     func(ctx context.Context) ([]admin.Machine, error) { return s.db.Admin().Machines(ctx, math.MaxInt32) },
		Logins:       f.workloads.Logins,
		Requests:     f.board.List,
		Rosters:      f.board.Rosters,
		Invitations:  dbstore.Invitations(s.db),
		ACME:         s.db.ACME(),
		Certificates: s.authority.Inventory,
		Origin:       s.credentials.OriginOf,
		SSH:          f.ssh,
		SSHRows:      dbstore.SSHCertificates(s.db),
		Entry:        s.ledger.Leaf,
		Now:          time.Now,
	}
}

// importer takes the certificates of other CAs to one part, and lost CRLs to another.
type importer struct {
	*adopt.Service
	*ca.Revoker
}
