package rest

import (
	"slices"

	"chancery/admin/logins"
	"chancery/feature"
	"chancery/feature/connect"
	"chancery/feature/request"
	"chancery/internal/ratelimit"
	"chancery/ops/algorithms"
	"chancery/ops/keys"
	"chancery/ops/ra"
	"chancery/ops/setup"
	"chancery/web"
)

// API holds the services behind the routes. [web.New] refuses it if one of them is nil.
type API struct {
	// Certificates and CAs.
	RA             *ra.Service
	Authority      Authority
	Registry       Registry
	Inventory      Inventory
	Catalog        Catalog
	Revoker        Revoker
	SSHRevocations SSHRevocations
	Algorithms     *algorithms.Service
	ACMENames      ACMENames

	// HSMs, keys and backups.
	Cluster    Cluster
	Membership Membership
	Custody    Custody
	Drift      Drift
	Tokens     Tokens
	Keys       keys.Service
	Lifecycle  Lifecycle
	Imports    Imports
	Backups    Backups
	BackupSets BackupSets

	// Approvals, policies and accounts.
	Approvals       Approvals
	Describer       request.Describer
	Limits          Limits
	Policies        Policies
	PolicyPlanner   PolicyPlanner
	Connections     setup.Planner
	Enrolments      Enrolments
	Logins          *logins.Service
	ServiceAccounts ServiceAccounts
	Workloads       Workloads
	Lineage         Lineage

	// The audit log and the node.
	AuditLog   AuditLog
	AuditTasks AuditTasks
	Why        Why
	Node       Node
	Health     Health

	Features    feature.List // all that are declared, whether on or off
	ConnectSite connect.Site // the addresses in the snippets for clients
	CfsslAuth   bool         // clients of cfssl may authenticate with a key derived from their token

	site           web.Site
	withheld       map[string]error // the built-in profiles of the features that are off
	loginStarts    ratelimit.Budget
	tokenExchanges ratelimit.Budget
}

// Routes implements [web.Handlers].
func (s *API) Routes(site web.Site) []web.Route {
	s.site = site
	s.withheld = s.Features.WithheldProfiles(site.Features)

	return slices.Concat(
		s.issuanceRoutes(), s.searchRoutes(), s.revocationRoutes(), s.blockedKeyRoutes(), s.earlyRenewalRoutes(),
		s.hsmRoutes(), s.keyRoutes(), s.caRoutes(), s.algorithmRoutes(), s.backupRoutes(), s.policyRoutes(),
		s.auditLogRoutes(), s.feedRoutes(), s.auditTaskRoutes(),
		s.approvalRoutes(), s.connectionRoutes(), s.officerRoutes(), s.serviceAccountRoutes(), s.lineageRoutes(), s.loginRoutes(),
		s.settingsRoutes(),
	)
}
