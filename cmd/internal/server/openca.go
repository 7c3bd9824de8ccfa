package server

import (
	"context"
	"crypto"
	"strings"
	"time"

	"chancery/acme"
	"chancery/admin/policy"
	"chancery/audit"
	"chancery/audit/integrity"
	"chancery/audit/witness"
	"chancery/ca"
	"chancery/ca/adopt"
	"chancery/ca/credential"
	"chancery/ca/firedrill"
	"chancery/ca/lostissuer"
	"chancery/ca/revocation"
	"chancery/cmd/features"
	"chancery/cmd/internal/config"
	"chancery/feature"
	"chancery/kms"
	"chancery/ops/archiver"
	"chancery/ops/auditlog"
	"chancery/ops/backup/sets"
	"chancery/ops/cas"
	"chancery/ops/requests"
)

// openCA is the second stage: a CA that can sign and record, but answers nobody and runs no background work. The commands init, restore
// and replace stop here.
type openCA struct {
	*storage
	started time.Time

	checkpoint *audit.Checkpointer
	witnesses  *witness.Submitter
	auditLog   *auditlog.Service
	sweeper    *integrity.Sweeper
	tables     *tableWatch
	archiver   *archiver.Archiver
	sets       *sets.Keeper
	clock      *clockWatch
	outbound   *outbound
	softTokens softTokens

	policies    *policy.Book
	authority   *ca.Authority
	crls        *revocation.Publisher
	revoker     *revocation.Revoker
	drill       *firedrill.Service
	keyless     lostissuer.Issuers
	adoptions   *adopt.Service
	credentials *credential.Checker
	planner     cas.Planner

	// These hold data of features that the CA itself must respect, whether the features are on or not.
	encryption *kms.Service
	otherKinds *otherKinds
}

// openCA builds the CA on a cluster whose genesis is over.
func (s *storage) openCA(ctx context.Context) (*openCA, error) {
	if err := s.hsm.Bootstrap.SealGenesis(ctx); err != nil {
		return nil, err
	}
	return s.buildCA(ctx)
}

// buildCA builds the CA on a cluster whose genesis has generated its keys.
func (s *storage) buildCA(ctx context.Context) (*openCA, error) {
	opened := &openCA{storage: s, started: time.Now(), clock: newClockWatch(s.db, s.log)}
	opened.tables = &tableWatch{db: s.db.Store, every: s.cfg.SweepInterval(), log: s.log}
	steps := []func(context.Context) error{
		opened.buildOutbound, opened.readPolicies, opened.buildAuthority, opened.buildLedgerCare, opened.buildSets,
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}

	s.dependsOnKey = opened.needsKey
	return opened, nil
}

// policyKinds returns all that officers can put into force, whether its feature is on or not.
func policyKinds() feature.PolicyKinds { return requests.PolicyKinds(features.All()) }

func (s *openCA) readPolicies(ctx context.Context) (err error) {
	kinds := policyKinds().Checks()
	kinds[ca.IssuerPolicy] = ca.CheckSettingsWith(s.hsm)
	if s.policies, err = policy.NewBook(ctx, s.ledger, s.db.Policies(), kinds); err != nil {
		return err
	}

	s.encryption = s.newEncryption()
	s.otherKinds = s.followOtherKinds()
	return nil
}

func (s *openCA) buildAuthority(ctx context.Context) error {
	leaf0, err := s.ledger.Leaf(ctx, 0)
	if err != nil {
		return err
	}
	previous, _ := leaf0.Get(audit.TagPrevious)
	origin, _, _ := strings.Cut(string(previous), "\n")

	if s.keyless, err = loadKeyless(ctx, s.db, s.log); err != nil {
		return err
	}

	caConfig := ca.Config{
		CommitWith:       s.jobsForRow,
		Withheld:         features.All().WithheldProfiles(s.on),
		Policies:         s.policies,
		Keys:             s.hsm,
		HasSigningLimits: s.hsm.HasSigningLimits,
		Ledger:           s.ledger,
		Storage:          s.db.CAStorage(),
		URL:              s.cfg.PublicHTTPURL,
		API:              s.cfg.PublicURL,
		Issuer:           config.IssuingName,
		Predecessor:      origin,
		Keyless:          s.keyless,
		Nodes:            s.db,
		Log:              s.log,
		HasAccount: func(ctx context.Context, key crypto.PublicKey) (bool, error) {
			return acme.HasAccount(ctx, s.db.ACME(), key)
		},
		BlockedByOtherKinds: s.otherKinds.revoked.BlockedKey,
		RevokeOtherKinds:    s.otherKinds.revokeWithKeys,
	}
	s.authority, err = ca.New(ctx, caConfig)
	if err != nil {
		return err
	}
	if _, err := s.authority.Registry.Refresh(ctx); err != nil {
		return err
	}

	s.crls = revocation.NewPublisher(s.authority.Registry, caConfig)
	s.revoker = revocation.NewRevoker(s.authority, s.crls, caConfig)
	s.drill = firedrill.New(s.authority, caConfig)
	s.credentials = &credential.Checker{Inventory: s.authority.Inventory, Revocations: s.db.CA().AccessRevocations, Now: time.Now}
	s.planner = cas.Planner{Authority: s.authority, HSM: s.hsm, Policies: s.policies, Requests: s.db.Users()}
	s.adoptions = adopt.New(s.authority.Registry, caConfig)

	// The server finishes what a command of root's leaves open, behind workers that check the signed approval themselves.
	if !s.hsm.MayCertify() {
		return nil
	}

	pending, err := s.db.CA().PendingIssuers(ctx)
	if err != nil {
		return err
	}
	s.authority.Hierarchy.FinishIssuers(ctx, pending)
	return nil
}

// buildLedgerCare builds the component that signs the audit log's checkpoints and has them cosigned, verifies it while it grows, and
// archives it.
func (s *openCA) buildLedgerCare(context.Context) error {
	anchor, logs, err := s.cfg.Anchors()
	if err != nil {
		return err
	}
	s.checkpoint = audit.NewCheckpointer(s.ledger, s.db, s.hsm.CheckpointSigner(), anchor, logs...)
	if err := s.buildWitnesses(); err != nil {
		return err
	}

	s.sweeper = integrity.NewSweeper(s.ledger, s.db, integrity.SweepOptions{
		Every: s.cfg.SweepInterval(), CRLs: s.crls, Counts: s.countsReader(), OnlyRows: s.db.OnlyRowsDamaged, Log: s.log,
		UnchangedSince: s.db.UnchangedSince,
	})

	s.archiver, err = s.newArchiver()
	return err
}

// needsKey says what still depends on a key, or returns "".
func (s *openCA) needsKey(name string) string {
	if s.authority.Registry.UsesKey(name) {
		return "an issuer signs with it; its CRLs would expire"
	}
	return s.protectsData(name)
}

// close shuts the CA and its storage down. A last checkpoint covers the last entries.
func (s *openCA) close() error {
	return s.closeAfter(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Second)
		defer cancel()
		if err := s.checkpoint.Sign(ctx); err != nil {
			s.log.Warn("last checkpoint not signed", "err", err)
		}
	})
}
