// Package services declares what the pages of the console need from the rest of the server. The pages embed [Core], so a new page
// can use any of these services without a change of wiring. The package depends on no feature: a service whose types belong to
// a feature is a field of the pages that use it.
package services

import (
	"context"

	"chancery/admin/logins"
	"chancery/ca/catalog"
	"chancery/ca/endpoint"
	"chancery/feature"
	"chancery/ops/keys"
	"chancery/ops/notifications"
	"chancery/ops/ra"
	"chancery/ops/requests"
	"chancery/ops/setup"
)

// Core holds the services that every CA has. The console refuses to start if one of them is nil.
type Core struct {
	// Certificates and CAs.
	RA         *ra.Service
	Registry   Registry
	Inventory  Inventory
	Catalog    *catalog.Catalog
	SavedViews SavedViews
	CRLs       CRLs
	Rotations  Rotations
	Drills     Drills
	Orders     Orders
	SSHNames   SSHNames
	Watcher    *endpoint.Watcher
	Algorithms Algorithms

	// HSMs, keys and backups.
	Cluster    Cluster
	Membership Membership
	Custody    Custody
	Drift      DriftChecker
	Tokens     Tokens
	Keys       keys.Service
	Lifecycle  Lifecycle
	Imports    Imports
	OpenPGP    OpenPGP
	Usage      Usage
	Backups    Backups
	KeyBackups KeyBackups
	Manifests  Manifests

	// Approvals, policies and accounts.
	Approvals       Approvals
	Acts            Acts
	RequestIndex    RequestIndex
	ReleaseReviews  ReleaseReviews
	Describer       *requests.Describer
	Policies        Policies
	PolicyPlanner   PolicyPlanner
	Connections     setup.Planner
	Enrolments      Enrolments
	Logins          *logins.Service
	ServiceAccounts ServiceAccounts

	// The audit log and the node.
	Recorder   Recorder
	Entries    Entries
	Intents    Intents
	AuditLog   AuditLog
	AuditTasks AuditTasks
	Health     Health
	Node       Node
	// FileName returns the name of the upload that an entry signed, or "".
	FileName func(ctx context.Context, done uint64) (string, error)

	Features            feature.List // all that are declared, whether on or off
	On                  feature.Set
	ACMEDirectory       string // URL
	NotificationTargets []notifications.TargetSummary
	ExportCAKeys        bool // the setting hsm.export_ca_keys
}
