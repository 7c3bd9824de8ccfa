package server

import (
	"context"
	"math"
	"net/http"
	"time"

	"chancery/admin"
	"chancery/ca/adopt"
	"chancery/ca/catalog"
	"chancery/ca/recall"
	"chancery/ca/revocation"
	"chancery/cmd/features"
	"chancery/cmd/internal/why"
	"chancery/ops/descent"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/landing"
	"chancery/web/manual"
	"chancery/web/repository"
	"chancery/web/rest/algorithms"
	"chancery/web/rest/approvals"
	"chancery/web/rest/audittasks"
	"chancery/web/rest/backups"
	"chancery/web/rest/cas"
	"chancery/web/rest/certificates"
	"chancery/web/rest/connect"
	"chancery/web/rest/descendants"
	"chancery/web/rest/hsms"
	"chancery/web/rest/keys"
	"chancery/web/rest/ledger"
	"chancery/web/rest/logins"
	"chancery/web/rest/officers"
	"chancery/web/rest/policies"
	"chancery/web/rest/serviceaccounts"
	"chancery/web/rest/settings"
)

// buildEdge builds the HTTP edge from the faces that every CA has, and those of the features.
func (s *servingCA) buildEdge(ctx context.Context, pages http.Handler, ofFeatures []web.Face) error {
	tokenOK, err := s.isAdminToken(ctx)
	if err != nil {
		return err
	}

	cfg := web.Config{
		Features: s.on,
		Registry: s.authority.Registry, Credentials: s.credentials, Board: s.board, Machines: s.machines, Workloads: s.workloads,
		Logins: s.logins, Lineage: s.authority.Registry, Bodies: s.bodies,
		AdminToken: tokenOK, TokenOver: s.adminTokenRefused, Ready: s.health.ready, Findings: s.health.public,
		Refused:   s.ledger.Refused,
		PublicURL: s.cfg.PublicURL, PublicHTTPURL: s.cfg.PublicHTTPURL, Dev: s.dev, Log: s.log, GetCertificate: s.own.get,
	}
	s.edge, err = web.New(cfg, append(s.apiFaces(pages), ofFeatures...)...)
	return err
}

// ra returns the registration authority, which has no state of its own.
func (s *servingCA) ra() *ra.Service {
	return &ra.Service{
		Registry: s.authority.Registry, Authority: s.authority, Inventory: s.authority.Inventory, Archive: s.authority.Archive,
		Revoker: s.revoker, Lists: s.revoker, Recalls: s.recalls(), Board: s.board, Credentials: s.credentials,
		RevokeAlone: s.cfg.RevokeAloneLimit(),
	}
}

// apiFaces lists the parts of the edge that belong to no feature.
func (s *servingCA) apiFaces(pages http.Handler) []web.Face {
	sorted := &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe}
	tokens := s.tokens()
	view := s.ledgerView()

	return []web.Face{
		&web.Mount{Prefix: "/console/", Handler: pages, Pages: true},
		&certificates.Issuance{RA: s.ra(), Registry: s.authority.Registry, Machines: s.machines, CfsslAuth: s.cfg.CfsslAuth},
		&certificates.Search{RA: s.ra(), Inventory: s.authority.Inventory, Sorted: sorted.Sorted},
		&certificates.Revocation{RA: s.ra()},
		&certificates.BlockedKeys{Blocklist: s.revoker, OfOtherKinds: s.otherKinds.blockedKeys},
		&hsms.Face{
			Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift,
			Cluster: s.hsm, Tokens: tokens, Candidate: tokens.Candidate,
		},
		&keys.Face{
			Purposes:  features.All().Purposes(),
			Authority: s.authority, Lifecycle: s.sealer.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports, Cluster: s.hsm, Life: s.keyLife(),
		},
		&cas.Face{
			Registry: s.authority.Registry, Importer: importer{s.adoptions, s.revoker}, Archive: s.authority.Archive,
			Drills: s.drills,
		},
		&algorithms.Face{Report: s.algorithms.Report},
		&backups.Face{Backups: s.backups(), BackupCandidate: tokens.recipientParameters, WriteSets: s.writeSets},
		&policies.Face{
			Authority: s.authority, Book: s.policies, Plan: s.policyActs().Plan,
			Withheld: features.All().WithheldProfiles(s.on), DefaultProvisioner: s.impliedProvisioner,
		},
		&ledger.Face{
			Checkpoint: s.cosigned.latest, Proof: view.proof, LeafProof: view.leafProof,
			Tile: s.checkpoint.PublishedTile, Entries: s.checkpoint.PublishedEntries, Find: view.find,
			Bundle: view.bundle, PublicBundle: view.publicBundle, UseBundle: view.useBundle, Erase: s.ledger.Erase,
			Why: why.In(s.db),
		},
		s.feed(),
		&audittasks.Face{Tasks: s.auditTasks},
		&approvals.Face{
			Board: s.board, Describer: s.describer(), Key: s.keyLife().Find, Purposes: s.keyLife().Purposes, Ceilings: s.ceilings().Report,
		},
		&connect.Face{Service: s.connections, Offers: features.All().Offers(), Site: s.shell(s.landing).Site(), Request: s.board.Show},
		&officers.Face{Board: s.board, Enrolments: s.enrolments},
		&serviceaccounts.Face{Inventory: s.authority.Inventory, Machines: s.machines, Rotations: s.machines, Workloads: s.workloads},
		&descendants.Face{Find: s.newDescent().Find},
		&logins.Face{Logins: s.logins},
		&settings.Face{TestNotice: s.outbound.notices.Try, Settings: s.service().Settings, Status: s.health.status},
		&repository.Face{Registry: s.authority.Registry, Publisher: s.crls, Responder: s.ocsp, Keyless: s.keyless},
		&landing.Face{Landing: s.landing},
		&manual.Face{},
	}
}

// recalls returns what shows the reach of a compromise.
func (s *servingCA) recalls() *recall.Service {
	return &recall.Service{
		Exposed: s.revoker.Exposed, PurposeOf: s.hsm.PurposeOf, Keys: s.hsm.Keys, Policies: s.policies.InForce,
		Find: s.ledgerView().find, FileName: s.uploadName,
	}
}

// newDescent returns what finds the descendants of a credential.
func (s *servingCA) newDescent() *descent.Service {
	return &descent.Service{
		Accounts: func(ctx context.Context) ([]admin.Machine, error) {
			return s.db.ServiceAccounts().Machines(ctx, math.MaxInt32)
		},
		Logins:       s.workloads.Logins,
		Requests:     s.board.List,
		Rosters:      s.board.Rosters,
		Certificates: s.authority.Inventory,
		Origin:       s.credentials.OriginOf,
		Entry:        s.ledger.Leaf,
		Now:          time.Now,
		Features:     s.allFeatures(),
	}
}

// importer takes the certificates of other CAs to one part, and lost CRLs to another.
type importer struct {
	*adopt.Service
	*revocation.Revoker
}
