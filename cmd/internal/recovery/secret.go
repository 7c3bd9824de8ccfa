package recovery

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"chancery/admin/quorum"
	"chancery/audit"
	"chancery/cmd/internal/config"
	"chancery/cmd/internal/server"
	"chancery/dbstore"
	"chancery/dbstore/protection"
)

// findSecret takes the database secret from this node, or else from a backup or from journals that the operator has named.
func (s *Site) findSecret() (err error) {
	var secret []byte
	if s.scope == nodeAndBackups {
		if secret, err = s.cfg.DatabaseSecret(); err != nil {
			return fmt.Errorf("%w. Without that setting and file, the secret comes from the backup", err)
		}
	}

	for _, found := range s.inputs.Journals {
		if secret != nil {
			break
		}
		if secret, err = config.DatabaseSecretIn(found.Intents + config.SecretSuffix); err != nil {
			return err
		}
		s.foundSecret = secret
	}

	if s.scope == backupsOnly {
		s.cfg.Ledger.Secret = ""
	}
	s.cfg.HoldDatabaseSecret(secret)
	return nil
}

// What the officers are told if a recovery must trust the database.
const (
	rowsUnchecked = "WARNING: the rows that grant access cannot be checked, and will be taken as they are, because "
	withoutSecret = rowsUnchecked + "this node lacks their database secret. Put it back if you can; chancery recover takes it from a " +
		"backup only for a node that has none. Without it, " + server.LostWithSecret
	notProtected = rowsUnchecked + "this database is not protected. Continue only if it is older than the database secret"
)

// protect has the recovery read only authentic rows, or notes why it cannot.
func (r *session) protect(ctx context.Context) error {
	secret, err := r.cfg.DatabaseSecret()
	if err != nil {
		return err
	}
	marked, err := protection.ReadMark(r.cfg.MarkFile())
	if err != nil {
		return err
	}

	// Protect would write to an empty database.
	head, err := r.db.Head(ctx)
	if err != nil {
		return err
	}
	if head.Size == 0 {
		return audit.ErrNoLedger
	}

	_, err = r.db.ProtectionBy(ctx, secret)
	lacksSecret := errors.Is(err, protection.ErrOtherSecret)
	if err != nil && !lacksSecret {
		return err
	}
	if err := r.db.Protect(ctx, dbstore.Protection{Secret: secret, AsItIs: lacksSecret}); err != nil {
		return err
	}

	// The warning follows from the head row that was loaded, as a writer of the database could have shown others before.
	expectsProtection := secret != nil || marked.Protected()
	switch {
	case lacksSecret:
		r.unchecked = withoutSecret
	case expectsProtection && !r.db.Protection().Protected():
		r.unchecked = notProtected
	}
	return nil
}

// checkToldOfRows refuses to trust the database unless the officers have agreed to that. Otherwise its writer could remove the
// protection after their vote.
func (a *approvedRecovery) checkToldOfRows() error {
	if a.recorded && a.unchecked == withoutSecret {
		return fmt.Errorf("%w; give it the secret of the other nodes", protection.ErrOtherSecret)
	}

	told := slices.Contains(a.decided.NotBack, withoutSecret) || slices.Contains(a.decided.NotBack, notProtected)
	if a.unchecked != "" && !told {
		return fmt.Errorf("%w: the request does not tell the officers %q. Or ask them again: --request", quorum.ErrNotGranted, a.unchecked)
	}
	return nil
}
