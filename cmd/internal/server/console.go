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
	"chancery/internal/clients"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/web/console"
	"chancery/web/console/devmode"
	"chancery/web/console/kit"
	"chancery/web/console/services"
	"chancery/web/console/signin"
	sshpages "chancery/web/console/ssh"
	"chancery/web/console/wiring"
	"chancery/web/landing"
)

// newConsole builds the console from the pages that every CA has, and the pages of the features.
func (s *servingCA) newConsole(ctx context.Context, shared *wiring.Services, ofFeatures []console.Handlers) (*console.Console, error) {
	consoleSecret, err := s.setting(ctx, "console-secret", func() ([]byte, error) { return random(32), nil })
	if err != nil {
		return nil, err
	}

	provider, err := s.cfg.OIDCProvider(s.network, s.dev)
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}

	sessions := &kit.Sessions{Store: s.db.Sessions(s.ledger), UserLists: s.approvals.UserLists, Lineage: s.authority.Registry}
	entrance := &signin.Handlers{Core: shared.Core, Sessions: sessions, Secret: consoleSecret, Now: time.Now}
	if provider != nil { // a nil pointer in an interface would count as a provider
		sessions.Provider, entrance.Provider = provider, provider
		s.logins.Provider = provider
	}

	cfg := console.Config{
		Sessions: sessions, Bodies: s.bodies, PublicURL: s.cfg.PublicURL, Shell: s.shell(s.landing), Dev: s.dev, Log: s.log,
		Features: s.on, Describer: shared.Describer,
	}
	handlers := slices.Concat(shared.Parts(), ofFeatures, []console.Handlers{entrance})
	if s.shortcuts != nil {
		entrance.Admit = s.shortcuts.admit
		handlers = append(handlers, &devmode.Handlers{Approve: s.shortcuts.Approve})
	}

	return console.New(cfg, handlers...)
}

// shell says where the lines that pages offer for pasting find programs and files.
func (s *storage) shell(page landing.Page) kit.Shell {
	shell := kit.Shell{
		URL: s.cfg.PublicURL, HTTPURL: s.cfg.PublicHTTPURL, RootSHA256: page.RootFingerprint, RootPEM: page.RootPEM,
		CertbotLine: page.CertbotLine, HTTP01Port: s.cfg.ACME.Validation.HTTPPort, WithoutVault: !s.on.Has(feature.Vault),
		Clients: clients.BesideProgram(),
	}
	if s.dev {
		shell.DevDir = filepath.Dir(s.settings[0])
		if program, err := os.Executable(); err == nil { // else the PATH is the best guess
			shell.BinDir = filepath.Dir(program)
		}
	}

	return shell
}

// consoleServices returns the services behind the pages of the console.
func (s *servingCA) consoleServices() *wiring.Services {
	core := &services.Core{
		RA: s.ra(), Registry: s.authority.Registry, Inventory: s.authority.Inventory,
		Catalog:    &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe, Write: s.ledger.Write},
		SavedViews: s.db.Sessions(s.ledger), CRLs: s.crls, Rotations: s.planner, Drills: s.drills,
		Orders:   acme.OrderSearch(s.db.ACME().ACMESearchOrders),
		SSHNames: sshpages.Names{Certificates: s.db.SSHCertificates()}, Watcher: s.endpoints, Algorithms: s.algorithms,

		Cluster: s.hsm, Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift, Tokens: s.tokens(),
		Keys: s.keyService(), Lifecycle: s.encryption.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports, OpenPGP: s.files, Usage: keyUsage{s},
		Backups: s.hsm.Backups, KeyBackups: s.db.Cluster(), Manifests: s.backups(),

		Approvals: s.approvals, Acts: requests.Declared(features.All()), RequestIndex: s.db.Users(), ReleaseReviews: s.releases,
		Describer: s.describer(), Policies: s.policies, PolicyPlanner: s.policyActs(), Connections: s.connections,
		Enrolments: s.enrolments, Logins: s.logins, ServiceAccounts: s.serviceAccounts,

		Recorder: s.ledger, Entries: s.db, Intents: s.db.Uses(), AuditLog: s.auditLog, AuditTasks: s.auditTasks,
		Health: s.health, Node: s.service(),

		Features: features.All(), On: s.on, ACMEDirectory: s.cfg.PublicURL + "/acme/directory",
		NotificationTargets: s.cfg.NotificationSummaries(), ExportCAKeys: s.cfg.HSM.ExportCAKeys, FileName: s.uploadName,
	}
	return &wiring.Services{Core: core, Signer: s.files, Cipher: s.encryption, Encryption: s.encryption.Inventory()}
}

// keyUsage implements [services.Usage].
type keyUsage struct{ *servingCA }

func (u keyUsage) KeyInUse(name string) string { return u.keyInUse(name) }

func (u keyUsage) HasSigned(ctx context.Context) (bool, error) {
	found, _, err := u.files.Newest(ctx, 0, 1, func(string) bool { return true })
	return len(found) > 0, err
}

func (u keyUsage) HasEncrypted(ctx context.Context) (bool, error) {
	for _, k := range u.hsm.Keys() {
		if k.Purpose != audit.PurposeEncryption {
			continue
		}
		_, err := u.db.Encryption().LastCreating(ctx, sha256.Sum256(k.SPKI), audit.AllEntries)
		if !errors.Is(err, audit.ErrNotFound) {
			return err == nil, err
		}
	}
	return false, nil
}
