package server

import (
	"context"
	"net/http"
	"slices"
	"time"

	"chancery/ca/catalog"
	"chancery/ca/compromise"
	"chancery/ca/renewal"
	"chancery/cmd/features"
	"chancery/cmd/internal/provenance"
	"chancery/internal/clients"
	"chancery/ops/descendants"
	"chancery/ops/ra"
	"chancery/web"
	"chancery/web/downloads"
	"chancery/web/landing"
	"chancery/web/manual"
	"chancery/web/repository"
	"chancery/web/rest"
)

// buildEdge builds the HTTP server from the handlers that every CA has, and the handlers of the features.
func (s *servingCA) buildEdge(ctx context.Context, pages http.Handler, ofFeatures []web.Handlers) (err error) {
	cfg := web.Config{
		Features: s.on,
		Registry: s.authority.Registry, Credentials: s.credentials, Approvals: s.approvals, ServiceAccounts: s.serviceAccounts,
		Workloads: s.workloads,
		Logins:    s.logins, Lineage: s.authority.Registry, Bodies: s.bodies,
		AdminToken: s.adminToken.Matches, TokenOver: s.adminToken.Stopped, Ready: s.health.ready, Findings: s.health.public,
		Refused:   s.ledger.Refused,
		PublicURL: s.cfg.PublicURL, PublicHTTPURL: s.cfg.PublicHTTPURL, Dev: s.dev, Log: s.log, GetCertificate: s.own.get,
	}
	handlers := []web.Handlers{
		&web.Mount{Prefix: "/console/", Handler: pages, Pages: true},
		&repository.Handlers{Registry: s.authority.Registry, Publisher: s.crls, Responder: s.ocsp, Keyless: s.keyless},
		&landing.Handlers{Landing: s.landing},
		&manual.Handlers{},
		&downloads.Handlers{Clients: clients.BesideProgram()},
	}
	s.edge, err = web.New(cfg, slices.Concat(handlers, s.restHandlers(), ofFeatures)...)
	return err
}

// ra returns the registration authority, which has no state of its own.
func (s *servingCA) ra() *ra.Service {
	return &ra.Service{
		Registry: s.authority.Registry, Authority: s.authority, Inventory: s.authority.Inventory, Archive: s.authority.Archive,
		Revoker: s.revoker, Lists: s.revoker, Compromises: s.compromises(), Approvals: s.approvals, Credentials: s.credentials,
		Drills: s.drills, Importer: s.adoptions, CRLImporter: s.revoker, Renewals: s.acme.Office, RevokeAlone: s.cfg.RevokeAloneLimit(),
		Schedule: renewal.Schedule{Window: s.db.ACME().ACMEWindow, Entry: s.ledger.Leaf},
	}
}

func (s *servingCA) restHandlers() []web.Handlers {
	authority := s.ra()
	keys := s.keyService()
	tokens := s.tokens()

	return []web.Handlers{
		&rest.CertificateHandlers{
			RA: authority, Registry: s.authority.Registry, Inventory: s.authority.Inventory,
			Catalog: &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe}, Revoker: s.revoker,
			SSHRevocations: s.otherKinds.revoked, ServiceAccounts: s.serviceAccounts, CfsslAuth: s.cfg.CfsslAuth,
		},
		&rest.CAHandlers{RA: authority, Registry: s.authority.Registry, Algorithms: s.algorithms},
		&rest.HSMHandlers{Cluster: s.hsm, Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift, Tokens: tokens},
		&rest.KeyHandlers{
			Authority: s.authority, Cluster: s.hsm, Keys: keys, Lifecycle: s.encryption.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports,
			Features: features.All(),
		},
		&rest.BackupHandlers{Tokens: tokens, Backups: s.backups(), BackupSets: s.sets},
		&rest.PolicyHandlers{
			RA: authority, ACMENames: s.acmeNames(), Policies: s.policies, PolicyPlanner: s.policyActs(), Features: features.All(),
		},
		&rest.AuditLogHandlers{AuditLog: s.auditLog, AuditTasks: s.auditTasks, Why: provenance.In(s.db)},
		&rest.ApprovalHandlers{
			Keys: keys, Approvals: s.approvals, Describer: s.describer(), Limits: s.signingLimits(), Connections: s.connections,
			Enrolments: s.enrolments, AuditLog: s.auditLog, Features: features.All(), ConnectSite: s.shell(s.landing).Site(),
		},
		&rest.AccessHandlers{
			RA: authority, Logins: s.logins, ServiceAccounts: s.serviceAccounts, Workloads: s.workloads, Lineage: s.newDescendants(),
		},
		&rest.NodeHandlers{Node: s.service(), Health: s.health},
	}
}

// compromises returns the service that shows the impact of a compromise.
func (s *servingCA) compromises() *compromise.Service {
	return &compromise.Service{Revoker: s.revoker, HSM: s.hsm, Policies: s.policies, AuditLog: s.auditLog, FileName: s.uploadName}
}

// newDescendants returns the service that follows credential lineage to find a credential's descendants.
func (s *servingCA) newDescendants() *descendants.Service {
	return &descendants.Service{
		Accounts: s.db.ServiceAccounts(), Workloads: s.workloads, Approvals: s.approvals, Certificates: s.authority.Inventory,
		Credentials: s.credentials, Ledger: s.ledger, Now: time.Now, Features: s.allFeatures(), AdminToken: s.adminToken.State,
	}
}
