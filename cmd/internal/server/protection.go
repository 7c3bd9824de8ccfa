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

	if s.secret == nil && (isFirstSecret || asItIs) {
		if err := s.createSecret(ctx); err != nil {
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

// createSecret creates the secret of a database that has none. All nodes need the same, so no other node may be running.
func (s *storage) createSecret(ctx context.Context) error {
	running, err := s.db.RunningNodes(ctx)
	if err != nil {
		return err
	}
	if running > 1 { // this process is one
		return exit.Errorf(exit.Config, "this node has no database secret, and other nodes are running. Copy %s from one of them. "+
			"If they have none, stop them, and this node creates it; see %s", s.cfg.SecretFile(), health.ProtectionPage)
	}

	s.secret = newDatabaseSecret()
	return s.writeSecret()
}

func newDatabaseSecret() []byte { return fmt.Appendf(nil, "%x", random(32)) }

func (s *storage) writeSecret() error {
	if err := safefile.Write(s.cfg.SecretFile(), fmt.Appendf(nil, "%s\n", s.secret), 0o600); err != nil {
		return fmt.Errorf("writing the database secret: %w", err)
	}
	return nil
}

// mayBeUpgrade reports whether a database without protection may be from an earlier version. It is not if this node has no journal, which
// an upgraded node has. Somebody may then have removed the protection, for a new node or while the journals' disk was not mounted.
func (s *storage) mayBeUpgrade() bool {
	return s.afterDisaster || s.dev || s.journal.Base() > 0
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
	case errors.Is(err, protection.ErrOtherSecret) && s.db.Shared():
		return exit.Errorf(exit.Config, "%w. Copy the file %s from another node to the same path here, or mount the journals' disk. "+
			"If the other nodes set ledger.secret, set it here too. If the secret is lost, see %s",
			err, s.cfg.SecretFile(), health.ProtectionPage)
	case errors.Is(err, protection.ErrOtherSecret):
		return exit.Errorf(exit.Config, "%w. Mount the journals' disk, name the database secret in ledger.secret, or put it into %s. "+
			"If it is lost, see %s", err, s.cfg.SecretFile(), health.ProtectionPage)
	case errors.Is(err, audit.ErrTampered):
		return fmt.Errorf("%w. Restore the newer database, or run chancery recover; see %s", err, health.ProtectionPage)
	}
	return err
}

// adoptionAttempts bounds the attempts to adopt a database whose rows other nodes keep changing.
const adoptionAttempts = 10

// adoptOldDatabase protects the database of an earlier version that has had no protection. No node serves before that has happened.
func (s *storage) adoptOldDatabase(ctx context.Context) error {
	for attempt := 1; !s.db.Protection().Protected(); attempt++ {
		err := s.db.Adopt(ctx, s.ledger, "the first start with this database secret")
		switch {
		case err == nil:
			s.log.Warn("the database's rows were accepted as they are, and are protected from now on; review them",
				"rows", strings.Join(s.db.ToReview(), ", "), "see", health.ProtectionPage)
			return nil
		case errors.Is(err, dbstore.ErrNodesLackSecret):
			return exit.Errorf(exit.Config, "the database cannot be protected: %w. Stop them, or restart them with a copy of %s; see %s",
				err, cmp.Or(s.cfg.Ledger.Secret, s.cfg.SecretFile()), health.ProtectionPage)
		case !errors.Is(err, audit.ErrConflict) || attempt == adoptionAttempts:
			return fmt.Errorf("protecting the database: %w", err)
		}
	}
	return nil
}

// protectionFacts returns what health reports of the protection.
func (s *servingCA) protectionFacts() health.Protection {
	state := s.db.Protection()
	facts := health.Protection{ToReview: s.db.ToReview(), UnverifiedHost: s.unverifiedHost}
	if state.Adopted > 0 {
		facts.Adopted = time.Unix(state.Adopted, 0)
	}

	facts.Damaged, facts.Unchecked = s.tables.findings()
	return facts
}
