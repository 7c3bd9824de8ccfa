package server

import (
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"time"

	"chancery/admin"
	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/cmd/internal/config"
	"chancery/dbstore/tables"
	"chancery/hsmstore"
	"chancery/hsmstore/protocol"
	"chancery/hsmstore/protocol/statelog"
	"chancery/internal/exit"
)

// A signer trusts the first audit log that an operator's command delivers to it. The database is the server's to write, so a command
// delivers its audit log only if it has begun that itself, or if the operator has named it. This file decides that.

// Decisions are what the officers of an audit log have decided, as a database has it. Their chain from entry 0 is verified. But only people
// can tell whether this is their audit log, and whether the chain is complete.
//
// A new signer trusts the database about the decisions so far, and follows the audit log from then on. Moving an installation behind a
// signer, and a recovery on a new machine, also trust the HSMs' files about the purposes of adopted keys, the sets of shares, the roles
// of the tokens, and earlier recoveries and retirements.
type Decisions struct {
	trust            hsmstore.Trust
	chain            protocol.UserListChain
	hasSigningLimits bool
}

// ReadDecisions reads and verifies the decisions in a database.
func ReadDecisions(ctx context.Context, db *tables.Store) (Decisions, error) {
	var t hsmstore.Trust
	err := db.Leaves(ctx, 0, 1, func(_ uint64, b []byte) (err error) {
		t.Genesis, _, _, err = audit.OpenGenesis(slices.Clone(b))
		return err
	})
	if err != nil {
		return Decisions{}, fmt.Errorf("reading entry 0: %w", err)
	}
	t.Ledger = t.Genesis.Ledger

	// The start is read first, so the decisions reach at least as far.
	if t.Start, err = readStart(ctx, db); err != nil {
		return Decisions{}, err
	}

	if t.UserLists, err = db.Users().UserLists(ctx); err != nil {
		return Decisions{}, fmt.Errorf("reading the officers: %w", err)
	}
	first, _ := t.Genesis.Hash(audit.TagRoster)
	changes, err := t.UserLists.CheckChain(first)
	if err != nil {
		return Decisions{}, err
	}
	chain := protocol.NewUserListChain(t.Ledger, first, changes)

	// An empty state log also checks that each change was approved in this audit log, and not in another log of the same officers.
	if _, err := new(statelog.Account).NewUserLists(chain); err != nil {
		return Decisions{}, fmt.Errorf("%w: %w", audit.ErrTampered, err)
	}

	resolutions, err := resolutionsIn(db)(ctx, t.UserLists)
	if err != nil {
		return Decisions{}, err
	}
	t.Resolutions = func(context.Context, admin.History) ([]quorum.Resolution, error) { return resolutions, nil }

	if t.Start.FirstSigningLimits, err = readFirstSigningLimits(ctx, db, t.Genesis); err != nil {
		return Decisions{}, err
	}
	setsSigningLimits := func(r quorum.Resolution) bool {
		p, _ := quorum.DecodeProposal(r.SignedApproval.Proposal) // the signer verifies it
		return p.Action == admin.SetSigningLimits
	}

	hasSigningLimits := t.Start.FirstSigningLimits != nil || slices.ContainsFunc(resolutions, setsSigningLimits)
	return Decisions{trust: t, chain: chain, hasSigningLimits: hasSigningLimits}, nil
}

// readStart returns the point from which a signer follows the audit log of a database, and what the roots have revoked.
func readStart(ctx context.Context, db *tables.Store) (s protocol.Start, err error) {
	head, err := db.Head(ctx)
	if err != nil {
		return s, fmt.Errorf("reading the head of the audit log: %w", err)
	}
	s.Size = head.Size

	archived, err := db.History().Size(ctx)
	if err != nil {
		return s, err
	}
	from, err := db.Users().FirstEntryInUse(ctx, head.Size, time.Now().Add(-admin.PermitGrace))
	if err != nil {
		return s, fmt.Errorf("looking for requests that can still be used: %w", err)
	}
	if s.Tree, err = audit.TreeAt(ctx, db, head.Size, max(from, archived)); err != nil {
		return s, err
	}

	issuers, err := db.CA().Issuers(ctx)
	if err != nil {
		return s, fmt.Errorf("reading the CAs: %w", err)
	}
	for _, i := range issuers {
		if i.Parent == i.Name && i.Adoption == nil {
			s.Roots = append(s.Roots, i.SPKI)
		}
	}

	err = db.CA().RevocationsOf(ctx, s.Roots, func(row integrity.RevocationRow) error {
		s.Revocations = append(s.Revocations, protocol.Revocation{
			Issuer: row.Issuer, Serial: row.Serial, Shard: row.Shard, Reason: row.Reason,
			Until: max(row.NotAfter.Unix(), row.ListedUntil.Unix()),
		})
		return nil
	})
	if err != nil {
		return s, fmt.Errorf("reading the revocations of the roots: %w", err)
	}
	return s, nil
}

// AfterRecovery returns the decisions for a signer that must give up the history that it has read from an entry on.
func (d Decisions) AfterRecovery(lost uint64) Decisions {
	d.trust.Start.Lost = lost
	return d
}

// HasSigningLimits reports whether the audit log began with signing limits, or its officers have approved any.
func (d Decisions) HasSigningLimits() bool { return d.hasSigningLimits }

// resolutionsIn returns the reader of the approved requests that a signer keeps.
func resolutionsIn(db *tables.Store) hsmstore.ResolutionReader {
	requests := &admin.Resolutions{Storage: db.Users()}
	return func(ctx context.Context, h admin.History) ([]quorum.Resolution, error) {
		all, err := requests.All(ctx, h)
		if err != nil {
			return nil, err
		}

		recoveries, err := admin.RecoveryResolutions(ctx, db, h)
		return append(all, recoveries...), err
	}
}

// Ledger returns the ID of the audit log, in hex. Entry 0 has this hash.
func (d Decisions) Ledger() string { return hex.EncodeToString(d.trust.Ledger[:]) }

// Officers returns the user list in force.
func (d Decisions) Officers() quorum.UserList { return d.trust.UserLists.Current() }

// Found makes the signer serve this audit log, and verify the decisions that it does not know. ledger and officers are what people have
// confirmed without the server. The server's child needs no confirmation, so for it ledger may be "".
func (d Decisions) Found(ctx context.Context, cfg *config.Config, ledger string, officers [32]byte) error {
	if ledger == "" && cfg.HasChildSigner() {
		ledger = d.Ledger()
	}
	if d.Ledger() != ledger || d.Officers().Digest() != officers {
		return exit.Errorf(exit.Verify, "the database holds another audit log or other officers than those that the signer is to trust")
	}

	if err := CheckServes(cfg, ledger); err != nil {
		return err
	}

	if cfg.HasChildSigner() {
		return d.takeOver(ctx, cfg)
	}
	return hsmstore.FoundSigner(ctx, cfg.Signer(), d.trust)
}

// Deliver brings a signer that serves this audit log up to date, and leaves any other as it is. It comes before an operator's ceremony:
// that would teach the signer the newest user list, after which the decisions of earlier user lists no longer count.
func (d Decisions) Deliver(ctx context.Context, cfg *config.Config) error {
	served, err := ServedLedger(cfg)
	if err != nil {
		return err
	}
	if served != d.Ledger() {
		return nil
	}
	return hsmstore.FoundSigner(ctx, cfg.Signer(), d.trust)
}

// ServedLedger returns the ID of the audit log that the signer serves, in hex. It is "" if it serves none.
func ServedLedger(cfg *config.Config) (string, error) {
	a, err := statelog.Read(cfg.SignerFolder().Authority())
	if err != nil {
		return "", err
	}
	return a.Ledger, nil
}

// CheckServes refuses a signer that serves another audit log than this one.
func CheckServes(cfg *config.Config, ledger string) error {
	served, err := ServedLedger(cfg)
	if err != nil {
		return err
	}
	if served != "" && served != ledger {
		return errServesAnother(cfg, served)
	}
	return nil
}

func errServesAnother(cfg *config.Config, served string) error {
	return exit.Errorf(exit.Config, "the signer serves audit log %s, which is not in this database. If that CA is lost, "+
		"use chancery recover. To give it up, stop the signer and move all files out of %s", served, cfg.WorkerFolder())
}

// admitLedger keeps an operator's command from teaching the signer an audit log that nobody has named. It runs before any worker starts.
func (s *storage) admitLedger(ctx context.Context) error {
	if s.cfg.HasChildSigner() {
		return s.admitLedgerToChild(ctx)
	}

	signer := s.cfg.Signer()
	if signer.IsRemote() {
		return nil
	}

	a, err := statelog.Read(signer.Folder.Authority())
	if err != nil {
		return err
	}

	id := s.ledger.ID()
	isEmpty := s.ledger.Head().Size == 0
	switch {
	case a.Ledger == hex.EncodeToString(id[:]):
		return nil
	case a.Ledger != "":
		return errServesAnother(s.cfg, a.Ledger)
	case isEmpty: // this command begins the audit log
		return nil
	}

	resumes, err := s.resumesOwnGenesis(ctx, a.UserList)
	if err != nil {
		return err
	}
	if !resumes {
		return exit.Errorf(exit.Config, "the database holds a CA that the signer does not serve. If it is yours, name it with "+
			"chancery hsm trust; otherwise name another database")
	}
	return nil
}

// resumesOwnGenesis reports whether init was interrupted between entry 0 and telling the signer of it. The ceremonies of that attempt
// have left its officers in the signer's account, where the server cannot put any.
func (s *storage) resumesOwnGenesis(ctx context.Context, knownUserList string) (bool, error) {
	if s.founders == nil || quorum.HexHash(s.founders.Digest()) != knownUserList {
		return false, nil
	}

	genesis, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return false, err
	}
	finished, err := GenesisFinished(ctx, s.db)
	if err != nil {
		return false, err
	}

	first, _ := genesis.Hash(audit.TagRoster)
	return first == s.founders.Digest() && !finished, nil
}
