package server

import (
	"context"
	"errors"
	"slices"
	"strings"

	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/dbstore"
	"chancery/dbstore/protection"
	"chancery/internal/exit"
	"chancery/ops/health"
)

// Adoption is what the operator says for [AdoptRows].
type Adoption struct {
	Reason     string
	Previous   []byte // the previous secret, if it is different and not lost
	AcceptLoss bool   // accept the loss of what this node's secret cannot read, and of the revocations that damaged tables lack
}

// Adopted is the result of [AdoptRows].
type Adopted struct {
	ToReview    []string
	KeptSecrets bool // the secrets of rows could still be read
}

// LostWithSecret says what cannot be read without the database secret.
const LostWithSecret = "external account keys register no more accounts, archived personal data is lost, and a service account's keys " +
	"for AWS and cfssl work only after its token has been used once"

// AdoptRows takes the tables as they are, and protects them with the secret that the node has now.
func AdoptRows(ctx context.Context, cfg *config.Config, o Options, asked Adoption) (adopted Adopted, err error) {
	n, err := newNode(cfg, o)
	if err != nil {
		return adopted, err
	}

	s := &storage{node: n, adoption: &asked}
	err = s.onLedger(ctx, func() error {
		adopted = Adopted{ToReview: s.db.ToReview(), KeptSecrets: s.db.Salvaged()}
		return s.db.Adopt(ctx, s.ledger, audit.Text(asked.Reason, 500))
	})
	return adopted, err
}

// prepareAdoption disregards the database's protection, and makes every refusal before the audit log is opened or a secret is written. On a
// disk that is not mounted, a journal or secret that a refused command has left would make the next start trust the database.
func (s *storage) prepareAdoption(ctx context.Context, marked protection.Position) error {
	needsSecret := s.secret == nil
	if needsSecret {
		s.secret = newDatabaseSecret()
	}

	running, err := s.db.RunningNodes(ctx)
	if err != nil {
		return err
	}
	if running > 1 { // this command is one
		return exit.Errorf(exit.Failure, "other nodes are still running on the database; stop every node")
	}

	if err := s.db.Protect(ctx, dbstore.Protection{Secret: s.secret, AsItIs: true}); err != nil {
		return s.withProtectionRemedy(err)
	}

	if s.adoption.Previous != nil {
		err = s.salvageIntact(ctx, marked)
	} else {
		err = s.salvageReadable(ctx, marked)
	}
	if err != nil {
		return err
	}

	if needsSecret {
		return s.writeSecret()
	}
	return nil
}

// salvageIntact reads the secrets of the rows, unless the previous secret shows that somebody else has written to the database.
func (s *storage) salvageIntact(ctx context.Context, marked protection.Position) error {
	damaged, err := s.db.DamagedSnapshot(ctx, s.adoption.Previous, marked)
	if errors.Is(err, protection.ErrOtherSecret) {
		return exit.Errorf(exit.Config,
			"the previous secret is wrong, or has been replaced already; nothing was changed in the database: %w", err)
	}
	if err != nil {
		return err
	}
	if len(damaged) > 0 {
		return exit.Errorf(exit.Verify, "somebody else has written to these tables of the database: %s. Restore the previous secret, "+
			"and run chancery audit repair first; see %s", strings.Join(damaged, ", "), health.ProtectionPage)
	}
	return s.db.SalvageStrictly(ctx, s.adoption.Previous, marked)
}

// salvageReadable reads the secrets of the rows with this node's secret. If some cannot be read, the operator must accept their loss.
func (s *storage) salvageReadable(ctx context.Context, marked protection.Position) error {
	locked, err := s.db.HasLockedArchive(ctx)
	if err != nil {
		return err
	}

	if s.adoption.AcceptLoss {
		err = s.db.Salvage(ctx, s.secret, marked)
	} else {
		err = s.db.SalvageProtected(ctx, s.secret, marked)
	}
	otherSecret := errors.Is(err, protection.ErrOtherSecret)
	damaged := errors.Is(err, audit.ErrTampered)

	switch {
	case err != nil && !otherSecret && !damaged:
		return err
	case s.adoption.AcceptLoss:
		return nil
	case damaged:
		return exit.Errorf(exit.Verify, "%w. Nothing was changed. Restore the rows, or recover from a backup. If you cannot, "+
			"add --accept-loss: then %s", err, LostWithSecret)
	case otherSecret, locked:
		return exit.Errorf(exit.Usage, "the database holds data that is encrypted under another secret. Nothing was changed. Name that "+
			"secret with --previous-secret, or mount the journals' disk. If it is lost, add --accept-loss: then %s", LostWithSecret)
	}
	return s.checkRepaired(ctx, marked)
}

// checkRepaired refuses damaged tables of which the log has a true copy. Taking them as they are would undo revocations for good. The
// adoption compares most of them again, but could name only the first.
func (s *storage) checkRepaired(ctx context.Context, marked protection.Position) error {
	schema, err := s.db.ProtectedSchema()
	if err != nil {
		return err
	}
	damaged, err := s.db.DamagedSnapshot(ctx, s.secret, marked)
	if err != nil {
		return err
	}

	repairable := slices.DeleteFunc(damaged, func(table string) bool { return schema.Named(table) == nil })
	if len(repairable) == 0 {
		return nil
	}
	return exit.Errorf(exit.Verify, "somebody else has written to these tables of the database: %s. Nothing was changed. "+
		"Run chancery audit repair first, or access that was revoked there would be valid again; see %s",
		strings.Join(repairable, ", "), health.ProtectionPage)
}
