package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"chancery/audit"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/internal/exit"
	"chancery/internal/safefile"
	"chancery/ops/health"
)

// protectDatabase gives the database this node's secret. From then on it trusts no row that grants access.
func (s *storage) protectDatabase(ctx context.Context) (err error) {
	marked, err := protection.ReadMark(s.cfg.MarkFile())
	if err != nil {
		return err
	}
	if s.secret, err = s.cfg.DatabaseSecret(); err != nil {
		return err
	}
	if s.adoption != nil {
		return s.prepareAdoption(ctx, marked)
	}

	// A node without its secret stops, because the journals' disk may only not be mounted.
	state, err := s.db.ProtectionBy(ctx, s.secret)
	lacksSecret := s.secret == nil && errors.Is(err, protection.ErrOtherSecret)
	asItIs := lacksSecret && s.afterDisaster && !marked.Protected()
	isFirstSecret := !lacksSecret && (!marked.Protected() || s.journal.Base() == 0)

	// This early refusal only keeps a new secret off a disk that is not mounted. Protect decides, on the head row that it loads.
	required := !asItIs && !marked.Protected() && !s.mayBeUpgrade()
	if required && err == nil && !state.Protected() {
		if err := s.checkLedgerIsEmpty(ctx); err != nil {
			return s.withProtectionRemedy(err)
		}
	}

	// Only a single node can make up its own.
	if s.secret == nil && !s.db.Shared() && (isFirstSecret || asItIs) {
		s.secret = newDatabaseSecret()
		if err := s.writeSecret(); err != nil {
			return err
		}
	}

	err = s.db.Protect(ctx, dbstore.Protection{Secret: s.secret, AsItIs: asItIs, Required: required})

	// Entries without a MAC must not reach the journals.
	wasStripped := marked.Protected() && !asItIs && !s.db.Protection().Protected() && s.journal.Base() > 0
	if err == nil && wasStripped {
		err = protection.ErrRolledBack
	}
	return s.withProtectionRemedy(err)
}

func newDatabaseSecret() []byte { return fmt.Appendf(nil, "%x", random(32)) }

func (s *storage) writeSecret() error {
	if err := safefile.Write(s.cfg.SecretFile(), fmt.Appendf(nil, "%s\n", s.secret), 0o600); err != nil {
		return fmt.Errorf("writing the database secret: %w", err)
	}
	return nil
}

// mayBeUpgrade reports whether a database without protection may be from an earlier version. It is not if the only node has no journal,
// which an upgraded node has. Somebody may then have removed the protection while the journals' disk was not mounted.
func (s *storage) mayBeUpgrade() bool {
	mayBeNewNode := s.db.Shared() || s.afterDisaster || s.dev
	return mayBeNewNode || s.journal.Base() > 0
}

func (s *storage) checkLedgerIsEmpty(ctx context.Context) error {
	head, err := s.db.Head(ctx)
	if err != nil {
		return err
	}
	if head.Size > 0 {
		return dbstore.ErrUnprotected
	}
	return nil
}

func (s *storage) withProtectionRemedy(err error) error {
	switch {
	case errors.Is(err, dbstore.ErrUnprotected):
		return exit.Errorf(exit.Config, "%w, and the journal %s is empty. Mount the journals' disk. If they are lost, and you trust "+
			"the database as it is, run chancery audit adopt; see %s", err, s.cfg.Ledger.Journal, health.ProtectionPage)
	case errors.Is(err, protection.ErrOtherSecret) && s.secret != nil:
		return exit.Errorf(exit.Config, "%w: %s holds another one. See %s",
			err, cmp.Or(s.cfg.Ledger.Secret, s.cfg.SecretFile()), health.ProtectionPage)
	case errors.Is(err, protection.ErrOtherSecret):
		return exit.Errorf(exit.Config, "%w. Mount the journals' disk, name the database secret in ledger.secret, or put it into %s. "+
			"If it is lost, see %s", err, s.cfg.SecretFile(), health.ProtectionPage)
	case errors.Is(err, audit.ErrTampered):
		return fmt.Errorf("%w. Restore the newer database, or run chancery recover; see %s", err, health.ProtectionPage)
	}
	return err
}

// adoptRows protects a database that has had no protection, and reports whether nothing is left to do.
func (s *storage) adoptRows(ctx context.Context) (done bool) {
	if s.secret == nil || s.db.Protection().Protected() {
		return true
	}

	err := s.db.Adopt(ctx, s.ledger, "the first start with this database secret")
	switch {
	case err == nil:
		s.log.Warn("the database's rows were accepted as they are, and are protected from now on; review them",
			"rows", strings.Join(s.db.ToReview(), ", "), "see", health.ProtectionPage)
	case errors.Is(err, dbstore.ErrNodesLackSecret), errors.Is(err, audit.ErrConflict), ctx.Err() != nil:
	default:
		s.log.Error("the database is not protected yet", "err", err)
	}
	return err == nil
}

// awaitAdoption waits until all running nodes have been upgraded and given the secret.
func (s *storage) awaitAdoption(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(s.cfg.SweepInterval()):
		}

		if s.adoptRows(ctx) {
			return nil
		}
	}
}

// protectionFacts returns what health reports of the protection.
func (s *servingCA) protectionFacts() health.Protection {
	state := s.db.Protection()
	facts := health.Protection{
		LacksSecret: s.secret == nil && !s.dev,
		Waits:       s.secret != nil && !state.Protected(),
		ToReview:    s.db.ToReview(),
	}
	if state.Adopted > 0 {
		facts.Adopted = time.Unix(state.Adopted, 0)
	}

	facts.Damaged, facts.Unchecked = s.tables.findings()
	return facts
}
