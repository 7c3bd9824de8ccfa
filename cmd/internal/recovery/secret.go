package local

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
	"chancery/internal/safefile"
)

// findSecret takes the database secret from this node, or else from a backup or from journals that the operator has named.
func (d *disaster) findSecret() (err error) {
	var secret []byte
	if !d.rehearse {
		if secret, err = d.cfg.DatabaseSecret(); err != nil {
			return fmt.Errorf("%w. Without that setting and file, the secret comes from the backup", err)
		}
	}

	for _, found := range d.left.Journals {
		if secret != nil {
			break
		}
		if secret, err = config.DatabaseSecretIn(found.Intents + config.SecretSuffix); err != nil {
			return err
		}
		d.foundSecret = secret
	}

	if d.rehearse {
		d.cfg.Ledger.Secret = ""
	}
	d.cfg.HoldDatabaseSecret(secret)
	return nil
}

// installSecret gives the secret to a node that has lost it.
func (d *disaster) installSecret() error {
	if d.foundSecret == nil {
		return nil
	}
	return safefile.Write(d.cfg.SecretFile(), fmt.Appendf(nil, "%s\n", d.foundSecret), 0o600)
}

// What the officers are told if a recovery must believe the database.
const (
	rowsUnchecked = "WARNING: the rows that grant access cannot be checked, and will be taken as they are, because "
	withoutSecret = rowsUnchecked + "this node lacks their database secret. Put it back if you can; chancery recover takes it from a " +
		"backup only for a node that has none. Without it, " + server.LostWithSecret
	notProtected = rowsUnchecked + "this database is not protected. Continue only if it is older than the database secret"
)

// protect has the recovery read only authentic rows, or notes why it cannot.
func (r *recoverer) protect(ctx context.Context) error {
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

// checkToldOfRows refuses to believe the database unless the officers have agreed to that. Otherwise its writer could remove the
// protection after their vote.
func (a *approved) checkToldOfRows() error {
	if a.recorded && a.unchecked == withoutSecret {
		return fmt.Errorf("%w; give it the secret of the other nodes", protection.ErrOtherSecret)
	}

	told := slices.Contains(a.decided.NotBack, withoutSecret) || slices.Contains(a.decided.NotBack, notProtected)
	if a.unchecked != "" && !told {
		return fmt.Errorf("%w: the request does not tell the officers %q. Or ask them again: --request", quorum.ErrNotGranted, a.unchecked)
	}
	return nil
}
