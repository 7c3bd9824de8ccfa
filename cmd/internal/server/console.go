package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"chancery/acme"
	"chancery/audit"
	"chancery/ca/catalog"
	"chancery/cmd/features"
	"chancery/feature"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/web/console"
	"chancery/web/console/account"
	"chancery/web/console/algorithms"
	"chancery/web/console/approvals"
	"chancery/web/console/backups"
	"chancery/web/console/cas"
	"chancery/web/console/certificates"
	"chancery/web/console/connect"
	"chancery/web/console/devmode"
	"chancery/web/console/endpoints"
	"chancery/web/console/evidence"
	"chancery/web/console/hsms"
	"chancery/web/console/issue"
	"chancery/web/console/keys"
	"chancery/web/console/kit"
	"chancery/web/console/ledger"
	"chancery/web/console/logins"
	"chancery/web/console/officers"
	"chancery/web/console/overview"
	"chancery/web/console/policies"
	"chancery/web/console/serviceaccounts"
	"chancery/web/console/settings"
	"chancery/web/console/signin"
	"chancery/web/console/use"
	"chancery/web/landing"
)

// newConsole builds the console from the pages that every CA has, and those of the features.
func (s *servingCA) newConsole(ctx context.Context, ofFeatures []console.Face) (*console.Console, error) {
	consoleSecret, err := s.setting(ctx, "console-secret", func() ([]byte, error) { return random(32), nil })
	if err != nil {
		return nil, err
	}

	provider, err := s.cfg.OIDCProvider(s.network, s.dev)
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}

	store := s.db.Sessions(s.ledger)
	sessions := &kit.Sessions{Store: store, Rosters: s.board.Rosters, Lineage: s.authority.Registry}
	entrance := &signin.Pages{
		Sessions: sessions, Board: s.board, Enrolments: s.enrolments, Secret: consoleSecret,
		Record: s.ledger.Session, Refused: s.ledger.Refused, Now: time.Now,
	}
	if provider != nil { // a nil pointer in an interface would count as a provider
		sessions.Provider, entrance.Provider = provider, provider
		s.logins.Provider = provider
	}

	cfg := console.Config{
		Sessions: sessions, Bodies: s.bodies, PublicURL: s.cfg.PublicURL, Shell: s.shell(s.landing), Dev: s.dev, Log: s.log,
		Features: s.on, Describer: s.describer(),
	}
	faces := slices.Concat(s.consoleFaces(store), ofFeatures, []console.Face{entrance})
	if s.shortcuts != nil {
		entrance.Admit = s.shortcuts.admit
		faces = append(faces, &devmode.Pages{Approve: s.shortcuts.Approve})
	}

	return console.New(cfg, faces...)
}

// shell says where the lines that pages offer for pasting find programs and files.
func (s *storage) shell(page landing.Page) kit.Shell {
	shell := kit.Shell{
		URL: s.cfg.PublicURL, HTTPURL: s.cfg.PublicHTTPURL, RootSHA256: page.RootFingerprint, RootPEM: page.RootPEM,
		CertbotLine: page.CertbotLine, HTTP01Port: s.cfg.ACME.Validation.HTTPPort, WithoutVault: !s.on.Has(feature.Vault),
	}
	if s.dev {
		shell.DevDir = filepath.Dir(s.settings[0])
		if program, err := os.Executable(); err == nil { // else the PATH is the best guess
			shell.BinDir = filepath.Dir(program)
		}
	}

	return shell
}

// consoleParts are what many pages share.
type consoleParts struct {
	drafts  *approvals.Drafts
	entries *ledger.Reader
}

func (s *servingCA) consoleParts() *consoleParts {
	entries := &ledger.Reader{
		Head: s.ledger.Head, Entries: s.db.Leaves, Checkpoint: s.auditLog.Checkpoint, Proof: s.auditLog.CosignedProof,
		Find: s.auditLog.FindQuickly, Closing: s.db.Uses().Closing, Accounts: s.machines.List, Keys: s.hsm.Keys,
		Certificate: s.authority.Inventory.Certificate, SSHCertificate: s.db.SSHCertificates().BySerial,
		Rosters: s.board.Rosters, Request: s.board.Show, RequestOfGrant: s.db.People().ProposalOfGrant, Enrolments: s.enrolments.List,
	}
	return &consoleParts{drafts: &approvals.Drafts{Board: s.board, Acts: requests.Declared(features.All()).Derive}, entries: entries}
}

// consoleFaces lists the parts of the console that belong to no feature.
func (s *servingCA) consoleFaces(views certificates.SavedViews) []console.Face {
	parts := s.consoleParts()
	drafts := parts.drafts
	entries := parts.entries
	catalog := &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe, Write: s.ledger.Write}
	activity := &hsms.Activity{}
	scopes := &officers.Scopes{Issuers: s.authority.Registry.Issuers, Profiles: s.authority.Registry.Profiles, Keys: s.hsm.Keys}

	return []console.Face{
		&overview.Pages{
			Cluster: s.hsm, Certificates: s.authority.Inventory, Board: s.board,
			FailedOrders: acme.OrderSearch(s.db.ACME().ACMESearchOrders).FailedLately,
			Health:       s.health, Catalog: catalog, Enrolments: s.enrolments.List,
			ACMEDirectory: s.cfg.PublicURL + "/acme/directory", First: s.firstUses(),
		},
		&certificates.Pages{
			RA: s.ra(), Inventory: s.authority.Inventory, SavedViews: views,
			Ledger: entries, Drafts: drafts, Catalog: catalog,
		},
		&issue.Pages{RA: s.ra(), Registry: s.authority.Registry, Catalog: catalog, Drafts: drafts},
		&endpoints.Pages{Watcher: s.endpoints, Append: s.ledger.Append},
		&algorithms.Pages{Report: s.algorithms.Report},
		&hsms.Pages{
			Cluster: s.hsm, Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift, Tokens: s.tokens(),
			Activity: activity, Ledger: entries, Drafts: drafts,
		},
		&keys.Pages{
			Life: s.keyLife(), Cluster: s.hsm, Lifecycle: s.sealer.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports,
			Encryption: s.sealer.Inventory().Show, InUse: s.keyInUse, OpenPGPKey: s.files.OpenPGPKey, Machines: s.machines.List,
			Backups: s.db.Cluster().BackupHolders, ExportCAKeys: s.cfg.HSM.ExportCAKeys,
			Issuers: s.authority.Registry.Issuers, Ledger: entries, Drafts: drafts,
		},
		&cas.Pages{
			Issuers: s.authority.Registry.Issuers, CRL: s.crls.CRL, Rotation: s.planner.Rotation,
			Drills: s.drills, Report: s.authority.Archive.Report, Renewals: s.acme.Office,
			Profiles: s.authority.Registry.Profiles, Keys: s.hsm.Keys, Members: s.hsm.Members, Ledger: entries, Drafts: drafts,
		},
		&backups.Pages{
			Backups: s.hsm.Backups, Health: s.health.Report, Manifest: s.backups().Manifest, Ledger: entries, Drafts: drafts,
			Configured: s.tokens().backupNames, Candidate: s.tokens().BackupCandidate,
		},
		&policies.Pages{
			Policies: s.policies, Preview: s.authority.Preview, Plan: s.policyActs().Plan, Signers: s.describer(), Drafts: drafts,
			Issuers: s.authority.Registry.Issuers, Keys: s.hsm.Keys, Machines: s.machines.List,
			Kinds: policyKinds(), Withheld: features.All().WithheldProfiles(s.on),
		},
		&ledger.Pages{Ledger: entries, Keys: s.keyLife().List, Members: s.hsm.Members, Replacement: s.auditLog.Replacement},
		&evidence.Pages{Tasks: s.auditTasks},
		&approvals.Pages{
			Board: s.board, Expiring: s.db.People().ProposalsExpiring, Drafts: drafts, Ledger: entries,
			HasChecked: s.releases.HasReviewedAll, Mismatches: s.releases.Mismatches,
		},
		&officers.Pages{Ledger: entries, Rosters: s.board.Rosters, Enrolments: s.enrolments, Scopes: scopes, Drafts: drafts},
		&serviceaccounts.Pages{Offers: features.All().Offers(), Machines: s.machines, Keys: s.hsm.Keys, Scopes: scopes, Drafts: drafts},
		&connect.Pages{Features: features.All(), On: s.on, Planner: s.connections, Keys: s.hsm.Keys, Request: s.board.Show, Drafts: drafts},
		&use.Pages{Signer: s.files, Cipher: s.sealer, Keys: s.hsm.Keys},
		&settings.Pages{Service: s.service(), Targets: s.cfg.NoticeSummaries()},
		&logins.Pages{Logins: s.logins, Refused: s.ledger.Refused},
		&account.Pages{Board: s.board, Enrolments: s.enrolments, Drafts: drafts},
	}
}

// firstUses answers the overview's checklist.
func (s *servingCA) firstUses() *overview.FirstUses {
	signed := func(ctx context.Context) (bool, error) {
		found, _, err := s.files.Newest(ctx, 0, 1, func(string) bool { return true })
		return len(found) > 0, err
	}

	encrypted := func(ctx context.Context) (bool, error) {
		for _, k := range s.hsm.Keys() {
			if k.Purpose != audit.PurposeSealing {
				continue
			}
			_, err := s.db.Encryption().LastCreating(ctx, sha256.Sum256(k.SPKI), audit.AllEntries)
			if !errors.Is(err, audit.ErrNotFound) {
				return err == nil, err
			}
		}
		return false, nil
	}

	return &overview.FirstUses{Signed: signed, Encrypted: encrypted}
}
