package server

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/api/rbac"
	"chancery/audit"
	"chancery/ca"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/ops/admintoken"
	"chancery/ops/requests"
)

// authorOfGenesis is the author of a CA's first policies.
const authorOfGenesis = "init"

// genesisSetting exists once genesis is finished: the keys and HSMs that it made may come and go afterwards.
const genesisSetting = "genesis-done"

// genesis makes, on an empty audit log, everything that the plan lists, and finishes what a crash interrupted. Afterwards every sensitive
// operation needs the officers.
func (s *storage) genesis(ctx context.Context, f Founding) (*openCA, error) {
	p, err := s.genesisPlan(ctx, f)
	if err != nil {
		return nil, err
	}

	err = s.checkSignerAwaitsGenesis(ctx)
	if errors.Is(err, errGenesisWasOver) && f.IsDraft { // only the first CRLs, the first backup or the report are missing
		if _, err := s.readOwnGenesis(ctx, p, f.UserList); err != nil {
			return nil, err
		}
		return s.buildCA(ctx)
	}
	if err != nil {
		return nil, err
	}

	start := s.resumeGenesis
	if s.ledger.Head().Size == 0 {
		start = s.beginGenesis
	}
	g, err := start(ctx, p, f.UserList)
	if err != nil {
		return nil, err
	}

	err = s.ledger.Write(ctx, admintoken.Create(f.TokenHash, 0, time.Now())...)
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return nil, fmt.Errorf("storing the hash of the admin token: %w", err)
	}
	err = s.ledger.Write(ctx, admin.PutUserList{Base: f.UserList})
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return nil, fmt.Errorf("storing the officers: %w", err)
	}

	if err := s.activateOfflineHSM(ctx, g, p); err != nil {
		return nil, err
	}

	missing := slices.DeleteFunc(slices.Clone(p.keys), func(k hsmstore.KeySpec) bool { return s.hsm.Bootstrap.ActDone(k.Act()) })
	if len(missing) > 0 {
		if _, err := s.hsm.Lifecycle.GenerateKeys(ctx, g, missing...); err != nil {
			return nil, fmt.Errorf("genesis: %w", err)
		}
	}

	if err := s.hsm.Bootstrap.BackUp(ctx, g, p.recipients, p.keys); err != nil {
		return nil, fmt.Errorf("genesis: %w", err)
	}

	opened, err := s.buildCA(ctx)
	if err != nil {
		return nil, err
	}
	if err := opened.makeFirstIssuers(ctx, g, p.issuers); err != nil {
		return nil, err
	}
	if err := opened.policies.Activate(ctx, g, p.policies, authorOfGenesis); err != nil {
		return nil, fmt.Errorf("genesis: %w", err)
	}

	// A server may not reach an offline HSM for years.
	s.storeHSMModels(ctx)

	if err := opened.handOverPINs(ctx, g, p); err != nil {
		return nil, err
	}

	// This ends the time in which ceremonies need no signed approval.
	if err := s.hsm.Bootstrap.SealGenesis(ctx); err != nil {
		return nil, err
	}

	if err := s.enforceFirstSigningLimits(ctx, f.UserList); err != nil {
		return nil, err
	}
	audit.Failpoint("genesis-ceilings")
	return opened, s.recordEndOfGenesis(ctx)
}

func (s *storage) recordEndOfGenesis(ctx context.Context) error {
	err := s.ledger.Write(ctx, ca.PutSetting{Name: genesisSetting, Value: []byte{1}})
	if err != nil && !errors.Is(err, audit.ErrExists) {
		return fmt.Errorf("recording the end of genesis: %w", err)
	}
	return nil
}

// beginGenesis writes entry 0, and returns the grant for the acts that it lists.
func (s *storage) beginGenesis(ctx context.Context, p *genesisPlan, userList quorum.UserList) (*admin.Grant, error) {
	designations, err := s.tryRecipients(ctx, p)
	if err != nil {
		return nil, err
	}

	signingLimits, err := s.storeFirstSigningLimits(ctx, p.stock())
	if err != nil {
		return nil, err
	}

	acts := slices.Concat(s.hsm.Bootstrap.GenesisActs(), p.acts(), designations, signingLimits)
	g, err := admin.Genesis(s.ledger.Head(), acts)
	if err != nil {
		return nil, err
	}

	leaf := audit.Genesis{Random: [32]byte(random(32)), Dev: s.dev, Domain: s.cfg.Domain(), UserList: userList.Digest(), Acts: acts}
	if err := s.hsm.Bootstrap.Genesis(ctx, g, leaf, p.onlineKeys()...); err != nil {
		return nil, fmt.Errorf("genesis: %w", err)
	}
	return g, nil
}

// readOwnGenesis returns entry 0, unless it was written for another plan.
func (s *storage) readOwnGenesis(ctx context.Context, p *genesisPlan, userList quorum.UserList) (audit.Leaf, error) {
	leaf0, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return leaf0, err
	}
	if err := cmp.Or(notRestored(leaf0), p.checkResumed(leaf0), p.checkResumedRecipients(leaf0)); err != nil {
		return leaf0, err
	}
	if was, _ := leaf0.Hash(audit.TagRoster); was != userList.Digest() {
		return leaf0, exit.Errorf(exit.Config, "the audit log was started with other users, roles or another quorum; continue with those")
	}
	return leaf0, nil
}

// resumeGenesis returns the grant for those acts of entry 0 that a crash has left undone.
func (s *storage) resumeGenesis(ctx context.Context, p *genesisPlan, userList quorum.UserList) (*admin.Grant, error) {
	leaf0, err := s.readOwnGenesis(ctx, p, userList)
	if err != nil {
		return nil, err
	}
	if err := s.checkResumedSigner(ctx); err != nil {
		return nil, err
	}

	done, err := s.actsDone(ctx, p)
	if err != nil {
		return nil, err
	}
	g, err := admin.ResumeGenesis(leaf0, done)
	if err != nil {
		return nil, err
	}

	if err := s.hsm.Bootstrap.ResumeGenesis(ctx, g); err != nil {
		return nil, fmt.Errorf("resuming genesis: %w", err)
	}
	return g, nil
}

// makeFirstIssuers makes the plan's issuers that do not exist yet.
func (s *openCA) makeFirstIssuers(ctx context.Context, g *admin.Grant, specs []ca.IssuerSpec) error {
	for _, i := range specs {
		if s.authority.Registry.HasIssuer(i.Name) {
			continue
		}

		prep, err := s.authority.Hierarchy.PrepareIssuer(ctx, g, i)
		if err != nil {
			return fmt.Errorf("genesis: issuer %s: %w", i.Name, err)
		}
		if _, err := s.authority.Issue(ctx, prep, ca.RowChanges{}); err != nil {
			return fmt.Errorf("genesis: issuer %s: %w", i.Name, err)
		}
	}

	return nil
}

// actsDone reports which acts the database shows as carried out.
func (s *storage) actsDone(ctx context.Context, p *genesisPlan) (func(act string) bool, error) {
	done := map[string]bool{}
	hsms, err := s.db.Cluster().HSMs(ctx)
	if err != nil {
		return nil, err
	}

	for _, m := range hsms {
		done[quorum.AddHSMAct(m.Name, m.Serial, string(m.Role))] = true
	}

	recipients, err := s.hsm.Backups.Recipients(ctx)
	if err != nil {
		return nil, err
	}

	for _, r := range recipients {
		done[quorum.BackupRecipientAct(r.Name, r.Serial)] = true
	}

	issuers, err := s.db.CA().Issuers(ctx)
	if err != nil {
		return nil, err
	}

	for _, i := range issuers {
		for _, spec := range p.issuers {
			if spec.Name == i.Name {
				done[requests.IssuerAct(spec)] = true
			}
		}
	}

	return func(act string) bool { return done[act] || s.hsm.Bootstrap.ActDone(act) }, nil
}

// notRestored refuses to finish what a restore began: revocations would be missing.
func notRestored(leaf0 audit.Leaf) error {
	if _, successor := leaf0.Get(audit.TagPrevious); !successor {
		return nil
	}
	return exit.Errorf(exit.Config,
		"a restore into this database was interrupted and cannot be finished: begin again with an empty database and an empty journal: "+
			"chancery recover from-manifest")
}

// GenesisFinished reports whether the genesis of a database ran to completion.
func GenesisFinished(ctx context.Context, db *tables.Store) (bool, error) {
	_, err := db.Setting(ctx, genesisSetting)
	if errors.Is(err, audit.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// Created describes a CA that [Init] or [Restore] has made.
type Created struct {
	Origin string // the origin of its audit log
	Ledger audit.LedgerID
	Root   []byte             // DER
	Links  []string           // enrolment links of the administrators, in their order
	Keys   []hsmstore.KeyInfo // of its issuers

	Recipients []hsmstore.RecipientStatus
	SameDisk   []string // the recipients that are software tokens on the CA's own disk
	Backups    []string // where its first backup was written
}

// ErrNoFirstBackup means that [Init] has created the CA, which its result describes, and then failed to back it up.
var ErrNoFirstBackup = errors.New("the CA has been created, but its first backup failed")

// Init carries out the genesis of a production CA, or finishes one that was interrupted, and writes its first backup.
//
// Init trusts the database until it has finished once on this machine. It must therefore never run with HSMs that hold the keys of a
// CA, as on a further node: an attacker who has prepared the database could have those keys sign.
func Init(ctx context.Context, cfg *config.Config, o Options, f Founding) (made Created, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return made, err
	}

	n.settings = []string{f.SettingsFile}
	n.founders = &f.UserList
	if err := n.checkDestinations(ctx); err != nil {
		return made, exit.Errorf(exit.Config, "config: %w", err)
	}

	s, err := n.open(ctx, func(s *storage) (*openCA, error) {
		whole, err := GenesisFinished(ctx, s.db)
		if err != nil {
			return nil, err
		}
		if whole && !f.IsDraft {
			return nil, exit.Errorf(exit.Config, "the database holds a finished CA; run chancery serve, or name another database")
		}
		return s.genesis(ctx, f)
	})
	if err != nil {
		return made, err
	}
	defer func() { err = errors.Join(err, s.close()) }()

	made.Origin, made.Root = s.ledger.Origin(), s.authority.Registry.Roots()[0]
	made.Ledger = s.ledger.ID()
	made.Keys = slices.DeleteFunc(s.hsm.Keys(), func(k hsmstore.KeyInfo) bool { return k.Purpose != audit.PurposeIssuer })
	for _, name := range f.Administrators {
		link, err := s.invite(ctx, name, []rbac.Assignment{{Role: rbac.Administrator}}, s.cfg.PublicURL)
		if err != nil {
			return made, err
		}
		made.Links = append(made.Links, link)
	}
	if err := s.crls.FreshCRLs(ctx); err != nil {
		return made, err
	}

	if err := s.firstBackup(ctx, &made); err != nil {
		return made, fmt.Errorf("%w; the server will try again: %w", ErrNoFirstBackup, err)
	}
	return made, nil
}

// LoadAdminToken reads the token, or creates it.
func LoadAdminToken(path string) (string, error) {
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		token := base64.RawURLEncoding.EncodeToString(random(32))
		if err := safefile.Write(path, []byte(token+"\n"), 0o600); err != nil {
			return "", fmt.Errorf("admin token: %w", err)
		}
		return token, nil
	}
	if err != nil {
		return "", fmt.Errorf("admin token: %w", err)
	}

	return strings.TrimSpace(string(b)), nil
}
