package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"os"
	"path/filepath"
	"time"

	"chancery/audit"
	"chancery/ca/catalog"
	"chancery/dbstore"
	"chancery/internal/exit"
	"chancery/ops/requests"
	"chancery/signing"
	"chancery/signing/examine"
	"chancery/web/console"
	"chancery/web/console/account"
	"chancery/web/console/acme"
	"chancery/web/console/algorithms"
	"chancery/web/console/approvals"
	"chancery/web/console/auth"
	"chancery/web/console/backups"
	"chancery/web/console/cas"
	"chancery/web/console/certificates"
	"chancery/web/console/connect"
	"chancery/web/console/devices"
	"chancery/web/console/devmode"
	encryptionpages "chancery/web/console/encryption"
	"chancery/web/console/endpoints"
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
	signingpages "chancery/web/console/signing"
	sshpages "chancery/web/console/ssh"
	"chancery/web/console/use"
	"chancery/web/landing"
)

func (s *server) newConsole(ctx context.Context, f *services) (*console.Console, error) {
	consoleSecret, err := s.setting(ctx, "console-secret", func() ([]byte, error) { return random(32), nil })
	if err != nil {
		return nil, err
	}
	provider, err := s.cfg.OIDCProvider(s.dev)
	if err != nil {
		return nil, exit.Errorf(exit.Config, "config: %w", err)
	}
	store := dbstore.Sessions{Store: s.db, Ledger: s.ledger}
	sessions := &kit.Sessions{Store: store, Rosters: f.board.Rosters, Lineage: s.authority.Registry}
	entrance := &signin.Pages{
		Sessions: sessions, Board: f.board, Enrolments: f.enrolments, Secret: consoleSecret,
		Record: s.ledger.Session, Refused: s.ledger.Refused, Now: time.Now,
	}
	if provider != nil { // a nil pointer in an interface would count as a provider
		sessions.Provider, entrance.Provider = provider, provider
		f.logins.Provider = provider
	}
	cfg := console.Config{
		Sessions: sessions, Bodies: f.bodies, PublicURL: s.cfg.PublicURL, Shell: s.shell(f.landing), Dev: s.dev, Log: s.log,
	}
	faces := append(s.consoleFaces(f, store), entrance)
	if s.shortcuts != nil {
		entrance.Admit = s.shortcuts.admit
		faces = append(faces, &devmode.Pages{Approve: s.shortcuts.Approve})
	}
	return console.New(cfg, faces...)
}

// shell says where the lines that pages offer for pasting find programs and files.
func (s *server) shell(page landing.Page) kit.Shell {
	shell := kit.Shell{
		URL: s.cfg.PublicURL, HTTPURL: s.cfg.PublicHTTPURL, RootSHA256: page.RootFingerprint,
		CertbotLine: page.CertbotLine, HTTP01Port: s.cfg.ACME.Validation.HTTPPort,
	}
	if s.dev {
		shell.DevDir = filepath.Dir(s.settings[0])
		if program, err := os.Executable(); err == nil { // else the PATH is the best guess
			shell.BinDir = filepath.Dir(program)
		}
	}
	return shell
}

// consoleFaces lists the parts of the console.
func (s *server) consoleFaces(f *services, views certificates.SavedViews) []console.Face {
	drafts := &approvals.Drafts{Board: f.board, Acts: requests.Derive}
	catalog := &catalog.Catalog{Storage: s.db.Inventory(), Describe: s.authority.Inventory.Describe, Write: s.ledger.Write}
	activity := &hsms.Activity{}
	entries := &ledger.Reader{
		Head: s.ledger.Head, Entries: s.db.Leaves, Checkpoint: s.checkpoint.Latest, Proof: s.checkpoint.ProofText,
		Find: s.ledgerView().findQuickly, Keys: s.hsm.Keys,
		Rosters: f.board.Rosters, Request: f.board.Show, RequestOfGrant: s.db.Admin().ProposalOfGrant, Enrolments: f.enrolments.List,
	}
	return []console.Face{
		&overview.Pages{
			Cluster: s.hsm, Certificates: s.authority.Inventory, Board: f.board,
			Orders: s.db.ACME().ACMESearchOrders, Health: s.health, Catalog: catalog, Enrolments: f.enrolments.List,
			ACMEDirectory: s.cfg.PublicURL + "/acme/directory", First: firstUses(s),
		},
		&certificates.Pages{
			Inventory: s.authority.Inventory, Revoker: s.authority.Revoker, Report: s.authority.Archive.Report, SavedViews: views,
			Ledger: entries, Drafts: drafts, Catalog: catalog, RevokeAlone: s.cfg.RevokeAloneLimit(),
		},
		&issue.Pages{
			Registry: s.authority.Registry, Authority: s.authority, Certificate: s.authority.Inventory.Certificate,
			Revoke: s.authority.Revoker.Revoke, Request: f.board.Show, Catalog: catalog, Drafts: drafts,
		},
		&endpoints.Pages{Watcher: s.outbound.watcher, Append: s.ledger.Append},
		&algorithms.Pages{Report: f.algorithms.Report},
		&acme.Pages{Records: s.db.ACME(), Office: f.acmeServer.Office, Policies: s.policies.InForce},
		&hsms.Pages{
			Cluster: s.hsm, Membership: s.hsm.Membership, Custody: s.hsm.Custody, Drift: s.hsm.Drift, Tokens: s.tokens(),
			Activity: activity, Ledger: entries, Drafts: drafts,
		},
		&keys.Pages{
			Life: keyLife(s), Cluster: s.hsm, Lifecycle: s.sealer.Switch(s.hsm.Lifecycle), Imports: s.hsm.Imports,
			Encryption: s.sealer.Show, InUse: s.keyInUse, OpenPGPKey: s.files.OpenPGPKey, Machines: f.machines.List,
			Backups: s.db.Cluster().BackupHolders, ExportCAKeys: s.cfg.HSM.ExportCAKeys,
			Issuers: s.authority.Registry.Issuers, Ledger: entries, Drafts: drafts, Purposes: requests.KeyPurposes,
		},
		&cas.Pages{
			Issuers: s.authority.Registry.Issuers, CRL: s.authority.Publisher.CRL, Rotation: f.planner.Rotation,
			Drills: f.drills, Report: s.authority.Archive.Report, Renewals: f.acmeServer.Office,
			Profiles: s.authority.Registry.Profiles, Keys: s.hsm.Keys, Members: s.hsm.Members, Ledger: entries, Drafts: drafts,
		},
		&backups.Pages{
			Backups: s.hsm.Backups, Health: s.health.Report, Manifest: s.backups().Manifest, Ledger: entries, Drafts: drafts,
			Configured: s.tokens().backupNames, Candidate: s.tokens().recipientParameters,
		},
		&signingpages.Pages{
			Signer: s.files, Examine: s.examineUpload(), Life: keyLife(s), Requests: f.board.List, Ledger: entries,
			FileName: uploadNames(s),
		},
		&encryptionpages.Pages{
			Life: keyLife(s), Service: s.sealer, Tenants: s.sealer.Tenants, Proof: s.ledgerView().freshUseBundle,
			NewToken: f.machines.NewToken,
		},
		&policies.Pages{
			Policies: s.policies, Preview: s.authority.Preview, Plan: policyActs(s).Plan, Drafts: drafts,
			Issuers: s.authority.Registry.Issuers, Keys: s.hsm.Keys, Machines: f.machines.List,
		},
		&ledger.Pages{Ledger: entries, Keys: keyLife(s).List, Members: s.hsm.Members, Replacement: s.ledgerView().replacement},
		&approvals.Pages{Board: f.board, Expiring: s.db.Admin().ProposalsExpiring, Drafts: drafts, Ledger: entries},
		&officers.Pages{Ledger: entries, Rosters: f.board.Rosters, Enrolments: f.enrolments, Drafts: drafts},
		&serviceaccounts.Pages{Machines: f.machines, Keys: s.hsm.Keys, Drafts: drafts},
		&connect.Pages{Planner: s.connections, Keys: s.hsm.Keys, Request: f.board.Show, Drafts: drafts},
		&use.Pages{Signer: s.files, Cipher: s.sealer, Keys: s.hsm.Keys},
		&settings.Pages{Service: s.service(), Health: s.health.Report, Targets: s.cfg.NoticeSummaries()},
		&auth.Pages{Workloads: f.workloads, Mounts: f.mounts.Mounts},
		&devices.Pages{Devices: f.devices, Planner: s.connections, Drafts: drafts},
		&sshpages.Pages{SSH: f.ssh, Planner: s.connections, Drafts: drafts},
		&logins.Pages{Logins: f.logins, Refused: s.ledger.Refused},
		&account.Pages{Board: f.board, Enrolments: f.enrolments, Drafts: drafts},
	}
}

// examineUpload spools an uploaded file to disk and reports on its signatures.
func (s *server) examineUpload() signingpages.Examine {
	examiner := s.examiner()
	return func(ctx context.Context, requester string, u signing.Upload, detached signingpages.Detached) (*examine.Report, error) {
		file, err := s.files.Keep(u)
		if err != nil {
			return nil, err
		}
		defer file.Close()
		signature, err := detached()
		if err != nil {
			return nil, err
		}
		return examiner.File(ctx, requester, file.File, "", signature)
	}
}

// firstUses answers the overview's checklist.
func firstUses(s *server) *overview.FirstUses {
	signed := func(ctx context.Context) (bool, error) {
		found, _, err := s.files.Newest(ctx, 0, 1, func(string) bool { return true })
		return len(found) > 0, err
	}
	encrypted := func(ctx context.Context) (bool, error) {
		for _, k := range s.hsm.Keys() {
			if k.Purpose != audit.PurposeSealing {
				continue
			}
			_, err := s.db.Uses().LastCreating(ctx, sha256.Sum256(k.SPKI), audit.AllEntries)
			if !errors.Is(err, audit.ErrNotFound) {
				return err == nil, err
			}
		}
		return false, nil
	}
	return &overview.FirstUses{Signed: signed, Encrypted: encrypted}
}

// uploadNames finds the name of the file that an entry signed, until it is erased.
func uploadNames(s *server) func(context.Context, uint64) (string, error) {
	return func(ctx context.Context, done uint64) (name string, err error) {
		var intent uint64
		err = s.db.Leaves(ctx, done, done+1, func(_ uint64, raw []byte) error {
			leaf, err := audit.DecodeLeaf(raw)
			intent = leaf.Closes
			return err
		})
		if err != nil {
			return "", err
		}
		err = s.db.Openings(ctx, audit.OpeningsAt(intent), func(stored audit.StoredOpenings) error {
			name = signing.FileName(stored.Openings)
			return nil
		})
		return name, err
	}
}
